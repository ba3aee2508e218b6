// The Redis port and the export, for keys that a dead client's transaction has left locked.

import { expect, test } from 'vitest'
import { Cluster } from '../../src/index.js'
import { Connection, ringspun, serve, temporary } from '../cli/helpers.js'
import { abandon } from '../client/abandoned-transaction.js'

test.each([
  { commits: true, expected: { changed: 'new', created: 'new' } },
  { commits: false, expected: { changed: 'old', deleted: 'old' } },
])('only committed values are served (committed: $commits)', async ({ commits, expected }) => {
  const dir = temporary()
  const cluster = await Cluster.open({ dir, nodes: 3, partitions: 16, log: () => {} })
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
