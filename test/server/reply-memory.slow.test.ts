// The memory used by replies is bounded across all connections, and clients that read always get their
// replies.

import fc from 'fast-check'
import { afterAll, expect, test } from 'vitest'
import { ReplyBudget } from '../../dist/server/reply-budget.js'
import { runs } from '../support/runs.js'
import { Client, request, startServer } from './harness.js'

const KiB = 1024
const MiB = 1024 * KiB
const times = <T>(count: number, item: T): T[] => Array.from({ length: count }, () => item)
const bulk = (value: string) => `$${value.length}\r\n${value}\r\n`

const { charge } = ReplyBudget.prototype
afterAll(() => {
  ReplyBudget.prototype.charge = charge
})

/** Records the bytes that each connection holds, and the highest total. */
function watchBudget() {
  const held = new Map<object, number>()
  const seen = { peak: 0, total: () => [...held.values()].reduce((sum, bytes) => sum + bytes, 0) }
  ReplyBudget.prototype.charge = function (account, bytes) {
    held.set(account, bytes)
    seen.peak = Math.max(seen.peak, seen.total())
    charge.call(this, account, bytes)
  }
  return seen
}

test.each([
  ['MGET', [request('MGET', ...times(40, 'big'))]],
  ['a pipeline of GET', times(100, request('GET', 'big'))],
  ['EXEC', [request('MULTI'), ...times(40, request('GET', 'big')), request('EXEC')]],
])('clients that do not read the reply to %s share one limit', async (_, requests) => {
  const budget = watchBudget()
  const limits = { replyBytesTotalMax: 16 * MiB, outputStallSecondsMaxTight: 1 }
  const { server, lines } = await startServer({ limits })
  const reader = await Client.open(server)
  await reader.command('SET', 'big', Buffer.alloc(MiB, 'x'))
  const idle = await Promise.all(times(20, server).map(Client.open))
  for (const client of idle) {
    client.socket.pause()
    client.send(Buffer.concat(requests))
  }
  await expect.poll(() => lines.join()).toMatch(/has not read \d+ bytes of replies/)
  expect(await reader.command('STRLEN', 'big')).toBe(`:${MiB}\r\n`)
  // The clients requested at least 800 MiB. One reply may exceed the budget, and reads in flight still
  // finish.
  expect(budget.peak).toBeLessThan((16 + 44 + 2 * idle.length) * MiB)
  for (const client of idle) client.socket.destroy()
  await expect.poll(budget.total).toBe(0)
})

const key = fc.constantFrom('a', 'b', 'c')
const read = fc.oneof(
  key.map((name) => ['GET', name]),
  fc.array(key, { minLength: 1, maxLength: 6 }).map((names) => ['MGET', ...names]),
)
const write = fc.tuple(key, fc.constantFrom(3, 70 * KiB, 300 * KiB)).map((each) => ['SET', ...each])
const step = fc.oneof(read, read, write)
const pipeline = fc.array(fc.oneof(step, step, fc.record({ exec: fc.array(step, { maxLength: 4 }) })))

/** Returns the requests of one client, and the replies that it must get. */
function modelOf(client: number, steps) {
  const values = new Map<string, string>()
  const requests: Buffer[] = []
  const replyOf = (name: string) => (values.has(name) ? bulk(values.get(name)) : '$-1\r\n')
  const run = ([command, ...rest]) => {
    if (command === 'SET') {
      values.set(rest[0], String(requests.length % 10).repeat(rest[1]))
      requests.push(request('SET', `${client}${rest[0]}`, values.get(rest[0])))
      return '+OK\r\n'
    }
    requests.push(request(command, ...rest.map((name) => `${client}${name}`)))
    return `${command === 'MGET' ? `*${rest.length}\r\n` : ''}${rest.map(replyOf).join('')}`
  }
  const replies = [['SET', 'a', 200 * KiB], ...steps].map((each) => {
    if (Array.isArray(each)) return run(each)
    requests.push(request('MULTI'))
    const results = each.exec.map(run)
    requests.push(request('EXEC'))
    return `+OK\r\n${'+QUEUED\r\n'.repeat(results.length)}*${results.length}\r\n${results.join('')}`
  })
  return { requests: Buffer.concat(requests), replies: replies.join('') }
}

test('with a budget smaller than one reply, every pipeline gets the right replies in order', async () => {
  const scenario = fc.record({
    budgetBytes: fc.constantFrom(1, 100 * KiB, MiB),
    pipelines: fc.array(pipeline, { minLength: 2, maxLength: 5 }),
    delays: fc.infiniteStream(fc.nat(3)),
  })
  const property = fc.asyncProperty(scenario, async ({ budgetBytes, pipelines, delays }) => {
    const budget = watchBudget()
    const { server, cluster } = await startServer({ limits: { replyBytesTotalMax: budgetBytes } })
    cluster.before = async () => {
      for (let turns = delays.next().value; turns > 0; turns--) await new Promise(setImmediate)
    }
    const checks = pipelines.map(async (steps, at) => {
      const { requests, replies } = modelOf(at, steps)
      const client = await Client.open(server)
      const received = await client.ask(requests)
      client.socket.destroy()
      return received === replies
    })
    expect(await Promise.all(checks)).not.toContain(false)
    await server.close()
    expect(budget.total()).toBe(0)
  })
  await fc.assert(property, { numRuns: runs(300) })
}, 300_000)

test('a client that half-closes its connection still gets a reply that it reads late', async () => {
  const { server } = await startServer({ limits: { lingerMsMax: 0 } })
  const client = await Client.open(server)
  await client.command('SET', 'big', Buffer.alloc(MiB, 'x'))
  client.socket.pause().end(request('MGET', ...times(30, 'big')))
  // The server checks its connections once a second.
  await new Promise((resolve) => setTimeout(resolve, 1_200))
  client.socket.resume()
  expect((await client.receiveAll()).length).toBe(5 + 30 * (MiB + 12))
})
