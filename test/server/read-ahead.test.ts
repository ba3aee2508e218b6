// Tests clients that send a whole pipeline before they read any reply, as redis-py does.

import { expect, onTestFinished, test, vi } from 'vitest'
import { ReadAhead, ReadAheadBudget } from '../../dist/server/read-ahead.js'
import { Client, request, startServer } from './harness.js'

const MiB = 1024 * 1024
/** Together, these exceed the buffers of the kernel in both directions. */
const values = Array.from({ length: 320 }, (_, at) => `${at}`.padEnd(100_000))
const pipeline = Buffer.concat(values.map((value) => request('ECHO', value)))
const replies = values.map((value) => `$${value.length}\r\n${value}\r\n`).join('')
const quickly = { interval: 5, timeout: 20_000 }

/** The test runs the server's checks of its connections, which are otherwise a second apart. */
async function start(limits = {}) {
  vi.useFakeTimers({ toFake: ['setInterval', 'clearInterval'] })
  onTestFinished(() => void vi.useRealTimers())
  const started = await startServer({ limits })
  const client = await Client.open(started.server)
  client.socket.pause()
  const received = async (bytes: number) => {
    while (started.server.statistics.bytesIn < bytes) await new Promise((resolve) => setTimeout(resolve, 5))
  }
  return { ...started, client, received, check: (seconds: number) => vi.advanceTimersByTime(1_000 * seconds) }
}

test('a client that reads only after it has sent everything gets all replies in order', async () => {
  const { client, received, check, lines } = await start()
  client.socket.end(pipeline)
  await received(pipeline.length)
  check(60)
  client.socket.resume()
  expect((await client.receiveAll()) === replies).toBe(true)
  expect(lines).toEqual([])
})

test('a pipeline beyond the budget is disconnected with a reason, and its memory is returned', async () => {
  const push = vi.spyOn(ReadAhead.prototype, 'push')
  onTestFinished(() => push.mockRestore())
  const { server, client, check, lines } = await start({ readAheadBytesMax: MiB })
  client.send(pipeline)
  await expect.poll(() => push.mock.contexts[0]?.isOverBudget, quickly).toBe(true)
  const [{ budget }] = push.mock.contexts
  expect(await (await Client.open(server)).command('PING')).toBe('+PONG\r\n')
  expect(budget.bytes).toBeLessThan(1.1 * MiB)
  check(5)
  expect(lines).toEqual([])
  await expect.poll(() => check(1) && lines.join(), quickly).toMatch(/disconnected .* Send shorter pipelines/)
  expect(budget).toMatchObject({ bytes: 0, holders: 0 })
})

test('only a client that has stopped reading is read ahead, and only the largest are over budget', async () => {
  const budget = new ReadAheadBudget(MiB)
  const [small, large] = [new ReadAhead(budget, () => {}), new ReadAhead(budget, () => {})]
  small.watch(1)
  expect(small.wantsInput).toBe(false)
  await expect.poll(() => small.wantsInput, quickly).toBe(true)
  small.push(Buffer.alloc(1_000))
  large.push(Buffer.alloc(MiB))
  expect([small.wantsInput, small.isOverBudget, large.isOverBudget]).toEqual([false, false, true])
  large.shift()
  expect(small.wantsInput).toBe(true)
  small.watch(2)
  expect(small.wantsInput).toBe(false)
})
