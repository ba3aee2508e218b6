// Internal buckets inherit none of the application's defaults, and older directories are repaired.

import { expect, test } from 'vitest'
import { bullmq } from '../../dist/adapters/bullmq.js'
import { readPacked, unpack } from '../fixtures/packed-directory.js'
import { all, openCluster, temporary } from '../runtime/threads/cluster-helpers.js'
import { expectRefused } from './helpers.js'
import { openQueue, patient, pay, untilQuorums, wipe } from './internal-buckets.js'

test('internal buckets ignore weak defaults, even if the application reads them first', async () => {
  const cluster = await openCluster({ dir: temporary(), n: 1, ttl: 3_600_000, durability: 'memory' })
  for (const name of ['ringspun.locks', 'bullmq']) expect(await cluster.bucket(name).count(patient)).toBe(0)
  await cluster.lock('report', () => {}, patient)
  await (await openQueue(cluster)).add('job', {})
  cluster.bucket('accounts', { exact: true, durability: 'os' })
  await pay(cluster, 1)
  cluster.cache('pages')
  const strong = { exact: true, n: 3, r: 2, w: 2, dw: 2, durability: 'disk', ttl: 0 }
  for (const name of ['ringspun.locks', 'bullmq', '@commits', '@receipts', '@snapshots'])
    expect(cluster.inspectBucket(name), name).toMatchObject(strong)
  for (const name of ['@cache:pages', '@loads']) expect(cluster.inspectBucket(name).ttl).toBe(0)

  cluster.bucket('ledger', { exact: true, n: 3, w: 3, durability: 'disk' })
  expect(await pay(cluster, 2, 'ledger')).toBe(1)
  expect(cluster.inspectBucket('@commits').w).toBe(3)

  await cluster.bucket('taken').put('a', 1, patient)
  await expectRefused(() => bullmq(cluster, { bucket: 'taken' }), 'option-invalid')
}, 120_000)

test('a directory whose internal buckets inherited defaults survives the loss of a store', async () => {
  const dir = temporary()
  unpack(readPacked('inherited-defaults.json.gz'), dir)
  const cluster = await openCluster({ dir, partitions: 8, n: 1, ttl: 86_400_000 })
  await untilQuorums(cluster, ['@commits', '@receipts', 'bullmq'], 3, 2, 2)
  await wipe(cluster, 2)
  expect(await pay(cluster, 31)).toBe(31)
  expect(await cluster.lock('report', () => 'done', patient)).toBe('done')
  const queue = await openQueue(cluster)
  await queue.add('job', {})
  expect(await queue.getWaitingCount()).toBe(11)
  const jobs = cluster.bucket('bullmq')
  const records = await jobs.getMany(await all(jobs.keys(patient)), patient)
  expect(new Set(records.map(({ expiresAt }) => expiresAt))).toEqual(new Set([0]))
}, 180_000)

test("queues refuse a default bucket with the application's data, and take one that was only read", async () => {
  const cluster = await openCluster({ conflicts: undefined })
  await cluster.bucket('orders', { ttl: 600_000 }).put('o-1', 1)
  await expect(bullmq(cluster, { bucket: 'orders' })).rejects.toThrow(/has other data/)
  expect((await cluster.bucket('orders').get('o-1')).expiresAt).toBeGreaterThan(0)
  await cluster.bucket('jobs').get('none')
  await bullmq(cluster, { bucket: 'jobs' })
  expect(cluster.bucket('jobs').properties.indexes).toHaveProperty('places')
})
