// One end-to-end test of each main feature, with real threads, processes, sockets and stores. These are the
// first tests that a newcomer runs, so they must be quick, and need nothing but Node.js on any platform.

import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { Cluster } from '../../dist/index.js'
import { runLoad } from '../../dist/lab/load/index.js'
import { Connection, ringspun, serve } from '../cli/helpers.js'
import { startMock } from '../lab/load/mock-server.js'
import { openMembers } from '../processes/members.js'
import { openCluster, temporary } from '../runtime/threads/cluster-helpers.js'
import { attachedWorkers } from '../scenarios/application/attached-workers.js'

const patient = { timeout: 60_000 }
const keys = Array.from({ length: 200 }, (_, index) => `key ${index}`)

test('a cluster with default options keeps concurrent writes, and commits a transaction', async () => {
  const cluster = await Cluster.open()
  onTestFinished(() => cluster.close())
  const carts = cluster.bucket('carts', { conflicts: 'siblings' })
  await carts.put('ann', 'bread', patient)
  const { context } = await carts.get('ann', patient)
  for (const item of ['jam', 'tea']) await carts.put('ann', item, { ...patient, context })
  expect((await carts.get('ann', patient)).values.toSorted()).toEqual(['jam', 'tea'])

  const accounts = cluster.bucket('accounts')
  const both = ['ann', 'bob'].map((key) => [accounts, key])
  const transfer = () => cluster.update(both, ([from = 0, to = 0]) => [from - 5, to + 5], patient)
  await Promise.all([transfer(), transfer(), cluster.lock('till', transfer, { ...patient, ttl: 60_000 })])
  expect((await accounts.getMany(['ann', 'bob'], patient)).map(({ value }) => value)).toEqual([-15, 15])
})

test("a worker thread's write is seen by another thread, and survives the death of a node", async () => {
  const { cluster, hands } = await attachedWorkers(1)
  await hands[0].do('put', { key: 'ann', value: 'Oslo', options: patient })
  await cluster.faults.kill(1)
  const fromAllReplicas = () => cluster.bucket('default').get('ann', { r: 3, pr: 3 })
  await expect.poll(fromAllReplicas, patient).toMatchObject({ values: ['Oslo'] })
})

test('writes over the Redis port survive kill -9, and are then read from RocksDB', async () => {
  const dir = temporary()
  const server = await serve('--dir', dir, '--nodes', '3', '--partitions', '16', '--memory', '32')
  const redis = await Connection.open(server.port)
  await Promise.all([...keys, 'deleted'].map((key) => redis.say('SET', key, `value of ${key}`)))
  expect(await redis.say('GET', 'deleted')).toBe('value of deleted')
  expect(await redis.say('DEL', 'deleted')).toBe(1)
  await server.end('SIGKILL')

  // The first start replays the redo log, so the second finds the data in the store.
  for (const start of ['after the kill', 'after a graceful shutdown']) {
    const cluster = await openCluster({ dir, threads: 0 })
    const bucket = cluster.bucket('default')
    const found = await bucket.getMany(keys, { ...patient, r: 3 })
    expect(
      found.map(({ value }) => String(value)),
      start,
    ).toEqual(keys.map((key) => `value of ${key}`))
    expect((await bucket.get('deleted', { ...patient, r: 3 })).values, start).toEqual([])
    await cluster.close()
  }
  expect(readdirSync(join(dir, 'node-1/objects'))).toContain('CURRENT')
})

test('two processes share a bucket and a cache, whose loader runs once for both', async () => {
  const { members } = await openMembers(2)
  const loaded = await Promise.all(members.map((member) => member.do('load', { key: 'page', calls: 10 })))
  expect(loaded.map(({ loads }) => loads).sort()).toEqual([0, 1])
  expect(new Set(loaded.flatMap(({ values }) => values)).size).toBe(1)
  await members[0].do('put', { key: 'ann', value: 'Oslo', options: patient })
  await members[0].kill()
  expect(await members[1].do('get', { key: 'ann', options: patient })).toEqual(['Oslo'])
})

test('the load command verifies a run against a new cluster', () => {
  const options =
    '--target cluster:?nodes=3 --workload cart --keys 50 --requests 300 --in-flight 4 --warm-up 0'
  const { status, stdout, stderr } = ringspun('load', '--json', ...options.split(' '))
  expect(status, stdout + stderr).toBe(0)
  expect(JSON.parse(stdout)).toMatchObject({ verdict: 'passed', reports: [{ operations: 300 }] })
})

test('the load generator fails a server that acknowledges writes and drops them', async () => {
  const { target } = await startMock({ SET: ({ data, key, value }) => data.has(key) || data.set(key, value) })
  const { problems } = await runLoad({ target, keys: 50, requests: 300, inFlight: 4 })
  expect(problems.join()).toContain('older than')
})
