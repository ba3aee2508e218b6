// No command of one connection runs inside another connection's EXEC, or between the steps of one command.
// Each scenario holds the first client's command at one step, and sends the second client's command then.

import { expect, test, vi } from 'vitest'
import type { RedisServerOptions } from '../../dist/server/redis-server.js'
import { Client, request, startServer, words } from './harness.js'

const encode = (lines: string) => Buffer.concat(lines.split(';').map((line) => request(...words(line))))

/** Holds `first` at its operation `step`, and returns whether `second` got its reply in the meantime. */
async function overtakes(first: string, step: string, second: string): Promise<boolean> {
  const { server, cluster } = await startServer()
  const [one, other, probe] = [
    await Client.open(server),
    await Client.open(server),
    await Client.open(server),
  ]
  await one.ask(encode('SET a 1 EX 1000;SET b 2;SADD s x;SADD t x'))
  let resume: (() => void) | undefined
  cluster.before = (operation, key) => {
    if (resume !== undefined || `${operation} ${key}` !== step) return undefined
    return new Promise((resolve) => {
      resume = resolve
    })
  }
  const held = one.ask(encode(first))
  await vi.waitFor(() => expect(resume).toBeDefined(), { interval: 1 })
  const received = server.statistics.bytesIn + encode(second).length
  let hasReplied = false
  const late = other.ask(encode(second)).then(() => {
    hasReplied = true
  })
  await vi.waitFor(() => expect(server.statistics.bytesIn).toBeGreaterThan(received), { interval: 1 })
  // A reply that needs no lock arrives within these round trips.
  for (let trip = 0; trip < 10; trip++) await probe.command('PING')
  const hasOvertaken = hasReplied
  resume?.()
  await Promise.all([held, late])
  return hasOvertaken
}

const transfer = 'MULTI;SET a 0;SET b 3;EXEC'

test.each([
  ...['GET a', 'SET a 9', 'INCR a', 'MGET n a', 'TTL a', 'OBJECT ENCODING a', 'RS.GET default a'].map(
    (second) => [transfer, 'put b', second],
  ),
  ...['DBSIZE', 'KEYS *', 'SCAN 0', 'FLUSHDB', 'SELECT 1;FLUSHALL', 'MULTI;GET a;EXEC'].map((second) => [
    transfer,
    'put b',
    second,
  ]),
  ['MULTI;GET a;SET b 3;EXEC', 'put b', 'DEL a'],
  ['MULTI;DBSIZE;SET b 3;EXEC', 'put b', 'SET n 1'],
  ['MULTI;SELECT 1;SET a 0;SET b 3;EXEC', 'put b', 'SELECT 1;GET a'],
  ['MULTI;SELECT 99;SET a 0;SET b 3;EXEC', 'put b', 'GET a'],
  ['MULTI;PUBLISH c 1;SET b 3;PUBLISH c 2;EXEC', 'put b', 'PUBLISH c 3'],
  ['MSET a 0 b 3', 'put b', 'GET a'],
  ['DEL a b', 'delete b', 'EXISTS a'],
  ['MGET a b', 'get b', 'SET a 9'],
  ['SINTER s t', 'get t', 'SREM s x'],
  ['SINTERCARD 2 s t', 'get t', 'SREM s x'],
  ['EXPIRE a 2000 GT', 'expire a', 'EXPIRE a 3000'],
  ['PERSIST a', 'expire a', 'SET a 9 EX 5'],
  ['GETDEL a', 'delete a', 'GET a'],
  ['SET a 5 EX 9 GET', 'put a', 'SET a 9'],
  ['EXPIRE a 2000', 'expire a', 'DEL a'],
  ['SET a 5', 'put a', 'MULTI;GET a;EXEC'],
  ['GET a', 'get a', transfer],
])('while %s is at "%s", %s waits', async (first, step, second) => {
  expect(await overtakes(first as string, step as string, second as string)).toBe(false)
})

test.each([
  [transfer, 'put b', 'SET n 1;GET n;MULTI;INCR m;INCR n;EXEC'],
  [transfer, 'put b', 'SELECT 1;SET a 1;DBSIZE;FLUSHDB'],
  [transfer, 'put b', 'RS.PUT other a 1;PUBLISH c 1'],
  ['MULTI;GET a;SET b 3;EXEC', 'put b', 'MULTI;GET a;SET n 3;EXEC'],
  ['SET a 5', 'put a', 'SET a 6 EX 5;GET a;DBSIZE;SCAN 0'],
  ['INCR a', 'operate a', 'INCR a;EXPIRE a 50'],
  ['MGET a b', 'get b', 'MGET b a;GET a'],
])('while %s is at "%s", %s runs', async (first, step, second) => {
  expect(await overtakes(first, step, second)).toBe(true)
})

test('a command that fails releases its keys', async () => {
  const { server, cluster } = await startServer()
  const [one, other] = [await Client.open(server), await Client.open(server)]
  cluster.before = () => Promise.reject(new Error('planted'))
  expect(await one.ask(encode('MSET a 1 b;MSET a 1 b 2;GETDEL a;SINTERCARD x a'))).toMatch(
    /^(-ERR.*\r\n){4}$/,
  )
  cluster.before = undefined
  expect(await other.ask(encode('MSET a 1 b 2;FLUSHALL'))).toBe('+OK\r\n+OK\r\n')
})

test('a client whose reply waits for memory is disconnected rather than keep its keys from others', async () => {
  const limits: RedisServerOptions['limits'] = { replyBytesTotalMax: 1024 * 1024, deniedSecondsMaxAwaited: 1 }
  const { server, cluster, lines } = await startServer({ limits })
  const [hog, reader, writer] = [
    await Client.open(server),
    await Client.open(server),
    await Client.open(server),
  ]
  await writer.ask(request('MSET', 'a', 'x'.repeat(900_000), 'b', 'x'.repeat(900_000)))
  // The first MGET gets the only right to overdraw the budget, and keeps it.
  let resume: (() => void) | undefined
  cluster.before = (_, key) => (key === 'held' ? new Promise((resolve) => (resume = resolve)) : undefined)
  hog.send(encode('MGET b held'))
  await vi.waitFor(() => expect(resume).toBeDefined())
  const commands = server.statistics.commands
  reader.send(encode('MGET a a'))
  await vi.waitFor(() => expect(server.statistics.commands).toBeGreaterThan(commands))
  expect(await writer.command('SET', 'a', '1')).toBe('+OK\r\n')
  expect(lines).toEqual([expect.stringContaining('for memory that other clients hold')])
  resume?.()
})
