// All commands of an EXEC judge expiry by the time at which it started. Each test lets its key expire in the
// middle of the batch, by moving the clock while a PING runs.

import { expect, onTestFinished, test, vi } from 'vitest'
import { clock } from '../../dist/client/testing/testing.js'
import { CommandStats } from '../../dist/server/commands/command-stats.js'
import { Connection } from '../cli/helpers.js'
import { openSmall } from '../client/helpers.js'
import { Client, request, startServer, words } from './harness.js'

const minute = 60_000

async function start(properties = {}) {
  const cluster = await openSmall({ timeout: 120_000 })
  await cluster.setBucket('default', properties)
  const { server } = await startServer({ cluster })
  const { run } = CommandStats.prototype
  const spy = vi.spyOn(CommandStats.prototype, 'run').mockImplementation(function (...call) {
    if (call[0].name !== 'ping') return run.apply(this, call)
    clock.advance(2 * minute)
    return 'later'
  })
  onTestFinished(() => spy.mockRestore())
  const connection = await Connection.open(server.port)
  const say = (line: string) => connection.say(...words(line))
  const exec = async (...lines: string[]) => {
    for (const line of ['MULTI', ...lines]) await say(line)
    return say('EXEC')
  }
  return { server, say, exec }
}

/** Each row creates the key, and has the commands that follow its expiry, with their replies. */
const rows: [string, Record<string, unknown>][] = [
  ['SET k 5', { 'SET k 0 PX 9 NX': null, 'INCR k': 6, 'PTTL k': minute, 'GET k': '6', 'TTL k': 60 }],
  ['INCR k', { 'INCRBY k 2': 3, 'RS.INCRBY default k 1': 4, 'PTTL k': minute, 'DEL k': 1, 'EXISTS k': 0 }],
  ['SET k a', { 'APPEND k b': 2, 'SET k c XX KEEPTTL GET': 'ab', 'MGET k k': ['c', 'c'], 'PTTL k': minute }],
  ['SET k a', { 'GET k': 'a', 'EXISTS k': 1, 'TYPE k': 'string', 'SETNX k b': 0, 'DEL k other': 1 }],
  ['SET k a', { 'PEXPIRE k 70000 GT': 1, 'PTTL k': 70_000, 'GETEX k PX 5': 'a', 'GETDEL k': 'a' }],
  ['HSET k a 1', { 'HSET k b 2': 1, 'HINCRBY k a 1': 2, 'HLEN k': 2, 'PEXPIRE k 5': 1, 'HGET k a': '2' }],
  ['SADD k a', { 'SADD k a b': 1, 'SCARD k': 2, 'PTTL k': minute }],
]

test.each([
  ['the default bucket', {}],
  ['an exact bucket', { exact: true }],
  ['a bucket with siblings', { conflicts: 'siblings' }],
])('no key expires between the commands of an EXEC in %s', async (_, properties) => {
  const { say, exec } = await start(properties)
  for (const [create, steps] of rows) {
    // In a bucket with siblings, a second SET adds a value.
    if ('conflicts' in properties && 'APPEND k b' in steps) continue
    const replies = await exec(create, `PEXPIRE k ${minute}`, 'PING', ...Object.keys(steps))
    expect([create, replies.slice(3)]).toEqual([create, Object.values(steps)])
    expect(await say('PTTL k')).toBe(-2)
  }
})

test('TIME stands still inside EXEC, agrees with relative expiries, and advances afterwards', async () => {
  const { say, exec } = await start()
  const millisOf = ([seconds, micros]: string[]) => Number(seconds) * 1000 + Number(micros) / 1000
  const [before, , after, , expiresAt] = await exec('TIME', 'PING', 'TIME', 'SET k a PX 500', 'PEXPIRETIME k')
  expect(after).toEqual(before)
  expect(expiresAt).toBe(millisOf(after) + 500)
  expect(millisOf(await say('TIME'))).toBeGreaterThanOrEqual(millisOf(after) + 2 * minute)
})

test('a key that expired before EXEC is absent, and one that the batch persists survives', async () => {
  const { say, exec } = await start()
  await say(`SET k 5 PX ${minute}`)
  await say('PING')
  expect(await exec('GET k', 'DEL k', 'INCR k', 'PTTL k')).toEqual([null, 0, 1, -1])
  expect(await exec('SELECT 1', 'SET k a PX 1', 'PING', 'PERSIST k')).toEqual(['OK', 'OK', 'later', 1])
  expect([await say('GET k'), await say('PTTL k')]).toEqual(['a', -1])
})

test('a client-side cache is told to drop a value that a batch has read after its expiry', async () => {
  const { server, say } = await start()
  await say(`SET k 5 PX ${minute}`)
  const client = await Client.open(server)
  await client.command('HELLO', '3')
  await client.command('CLIENT', 'TRACKING', 'ON')
  // The write gives the expiry event time to pass before the read.
  const lines = ['MULTI', 'PING', 'SET other 1', 'DBSIZE', 'GET k', 'EXEC']
  client.send(Buffer.concat(lines.map((line) => request(...words(line)))))
  let received = ''
  await expect.poll(() => (received += client.taken())).toMatch(/\$1\r\n5\r\n>2\r\n\$10\r\ninvalidate/)
})
