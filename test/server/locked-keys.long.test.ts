// The Redis port and the export, beside transactions that are running or whose client has died.

import { expect, onTestFinished, test, vi } from 'vitest'
import { BucketReads } from '../../dist/client/bucket/reads.js'
import { Cluster } from '../../dist/index.js'
import { Connection, ringspun, serve, temporary } from '../cli/helpers.js'
import { abandon } from '../client/abandoned-transaction.js'
import { openSmall } from '../client/helpers.js'
import { startServer } from './harness.js'

test.each([
  { commits: true, expected: { changed: 'new', created: 'new' } },
  { commits: false, expected: { changed: 'old', deleted: 'old' } },
])('only committed values are served (committed: $commits)', async ({ commits, expected }) => {
  const dir = temporary()
  const cluster = await Cluster.open({ conflicts: 'siblings', dir, nodes: 3, partitions: 16, log: () => {} })
  await cluster.setBucket('default', { exact: true })
  for (const key of ['changed', 'deleted']) await cluster.bucket('default').put(key, Buffer.from('old'))
  const changes = { changed: Buffer.from('new'), created: Buffer.from('new'), deleted: undefined }
  await abandon(cluster, 'default', changes, commits)
  await cluster.close()

  const serving = await serve('--dir', dir)
  const connection = await Connection.open(serving.port)
  const keys = Object.keys(changes)
  const values = keys.map((key) => expected[key] ?? null)
  const exported = ringspun('export', '--bucket', 'default', '--dir', dir).stdout.trim().split('\n')
  expect(exported.map((line) => JSON.parse(line).key).sort()).toEqual(Object.keys(expected))
  expect(await connection.say('DBSIZE')).toBe(2)
  expect((await connection.say('KEYS', '*')).sort()).toEqual(Object.keys(expected))
  expect(await connection.say('EXISTS', ...keys)).toBe(2)
  expect(await connection.say('MGET', ...keys)).toEqual(values)
  expect(await Promise.all(keys.map((key) => connection.say('GET', key)))).toEqual(values)
  expect(await connection.say('APPEND', 'changed', '!')).toBe(4)
  expect(await connection.say('GET', 'changed')).toBe(`${expected.changed}!`)
  expect((await serving.end('SIGTERM')).status).toBe(0)
})

test('MGET and EXISTS of many keys see a transaction whole, although one runs after each batch', async () => {
  const cluster = await openSmall()
  await cluster.setBucket('default', { exact: true })
  const bucket = cluster.bucket('default')
  const keys = Array.from({ length: 700 }, (_, at) => `key ${at}`)
  const ends = [keys[0], keys[300]].map((key) => [bucket, key])
  const token = Buffer.from('token')
  const move = () =>
    cluster.update(ends, ([first], { remove }) => (first ? [remove(), token] : [token, remove()]), {
      timeout: 60_000,
    })
  await move()
  // A bucket without locks would be read from shared memory, without batches.
  await abandon(cluster, 'default', { locked: token }, false)
  const { getInView } = BucketReads.prototype
  const spy = vi.spyOn(BucketReads.prototype, 'getInView').mockImplementation(function (...given) {
    return getInView.apply(this, given).finally(move)
  })
  onTestFinished(() => spy.mockRestore())
  const { server } = await startServer({ cluster })
  const connection = await Connection.open(server.port)
  const values = await connection.say('MGET', ...keys)
  expect(values).toHaveLength(keys.length)
  expect(values.filter((value) => value !== null)).toEqual(['token'])
  expect(await connection.say('EXISTS', ...keys)).toBe(1)
  expect(spy.mock.calls.length).toBeGreaterThan(6)

  await connection.say('HSET', 'hash', 'field', '1')
  await connection.say('SADD', 'emptied', 'member')
  await connection.say('SREM', 'emptied', 'member')
  const ofType = async (type) => (await connection.say('SCAN', '0', 'COUNT', '5000', 'TYPE', type))[1]
  expect([await ofType('hash'), await ofType('set')]).toEqual([['hash'], []])
  expect(await ofType('string')).toHaveLength(1)
  expect(await connection.say('DBSIZE')).toBe(2)
})
