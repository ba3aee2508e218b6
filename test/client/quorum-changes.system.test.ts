// Every route by which n can change leaves all readers right from the first moment.

import { rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { type Bucket, Cluster } from '../../dist/index.js'
import { salvageDirectory } from '../../dist/owner/operator/salvage/salvage.js'
import { openCluster, quick, temporary, until } from '../runtime/threads/cluster-helpers.js'
import { conflicts, overwrite } from '../support/conflict-modes.js'

/** An exact bucket does not follow the cluster's default n, and changes its own in another way. */
const options = { threads: 0, nodes: 4, conflicts: conflicts ?? 'siblings', timeout: 30_000 } as const
const keys = Array.from({ length: 200 }, (_, at) => `k${at}`).sort()
const one = { n: 1, r: 1, w: 1 }
const three = { n: 3, r: 2, w: 2 }

const fill = (bucket: Bucket<unknown>, value: string, some = keys) =>
  bucket.putMany(some.map((key) => [key, value]))

async function keysOf(entries: AsyncIterable<{ key: unknown }>): Promise<unknown[]> {
  const found = []
  for await (const { key } of entries) found.push(key)
  return found.sort()
}

/** Starts all kinds of reads at once. */
async function expectValues(bucket: Bucket<unknown>, value: string, live = keys): Promise<void> {
  const [single, many, count, listed, ranged] = await Promise.all([
    Promise.all(keys.map((key) => bucket.get(key))),
    bucket.getMany(keys),
    bucket.count(),
    keysOf(bucket.entries({ keyType: 'text' })),
    keysOf(bucket.range({ keyType: 'text' })),
  ])
  const values = keys.map((key) => (live.includes(key) ? value : undefined))
  for (const results of [single, many]) expect(results.map((result) => result.value)).toEqual(values)
  expect([count, listed, ranged]).toEqual([live.length, live, live])
}

test.each(['owning', 'attached'])(
  'reads are right before the %s thread has stored a new n',
  async (thread) => {
    const shared = thread === 'attached' && { lingerMs: 0 }
    const cluster = await Cluster.open({
      ...quick,
      ...options,
      threads: shared ? 1 : 0,
      dir: temporary(),
      shared,
    })
    onTestFinished(() => cluster.close())
    const bucket = cluster.bucket('users', one)
    await fill(bucket, 'old')
    await Promise.all([cluster.setBucket('users', three), expectValues(bucket, 'old')])
    await cluster.setBucket('users', one)
    await cluster.admin.repair()
    expect(cluster.status().partitionsToCopy).toBe(0)
    await bucket.deleteMany(keys.slice(100))
    await Promise.all(keys.slice(0, 100).map((key) => overwrite(bucket, key, 'new')))
    await expectValues(cluster.bucket('users', three), 'new', keys.slice(0, 100))
    await cluster.admin.repair()
    expect(await cluster.verify()).toMatchObject({ equal: true })
  },
)

test.each(['intact', 'corrupt'])('a change continues after a restart if its record is %s', async (record) => {
  const dir = temporary()
  const first = await openCluster({ ...options, dir })
  await fill(first.bucket('users', one), 'value')
  first.bucket('users', three)
  expect(first.status().partitionsToCopy).toBe(16)
  await first.close()
  if (record === 'corrupt') writeFileSync(join(dir, 'quorums.state'), '{')
  const second = await openCluster({ ...options, dir })
  await expectValues(second.bucket('users'), 'value')
  await until('the copy has ended', () => second.status().partitionsToCopy === 0)
  await second.close()
  expect((await openCluster({ ...options, dir })).status().partitionsToCopy).toBe(0)
})

test('a new default n copies only the buckets that follow it, even without options.json', async () => {
  const dir = temporary()
  const first = await openCluster({ ...options, dir, n: 1 })
  await fill(first.bucket('users'), 'value')
  await fill(first.bucket('fixed', one), 'value')
  await first.close()
  rmSync(join(dir, 'options.json'))
  const second = await openCluster({ ...options, dir, n: 3 })
  expect(second.status().partitionsToCopy).toBeLessThanOrEqual(16)
  await expectValues(second.bucket('users'), 'value')
})

async function expectSomeLost(bucket: Bucket<unknown>): Promise<void> {
  const outcomeOf = (key: string) =>
    bucket.get(key).then(
      ({ value }) => value,
      ({ code }) => code,
    )
  expect(new Set(await Promise.all(keys.map(outcomeOf)))).toEqual(new Set(['value', 'data-lost']))
}

const verdictOf = async (dir: string) => (await salvageDirectory(dir, {})).report.verdict

/** Writes with the first default n, begins a change to each other one, and then deletes a store. */
async function directoryWithoutStore([first, ...later]: number[]) {
  const dir = temporary()
  const writer = await openCluster({ ...options, dir, n: first })
  await fill(writer.bucket('users'), 'value')
  await writer.close()
  for (const n of later) {
    const cluster = await openCluster({ ...options, dir, n })
    expect(cluster.status().partitionsToCopy).toBeGreaterThan(0)
    await cluster.close()
  }
  rmSync(join(dir, 'node-2'), { recursive: true })
  return dir
}

test.each([
  { before: [3], n: 1 },
  { before: [2], n: 3 },
  { before: [3, 1], n: 1 },
  { before: [3, 1], n: 3 },
])('a missing store loses nothing if n was $before and is now $n', async ({ before, n }) => {
  const dir = await directoryWithoutStore(before)
  expect(await verdictOf(dir)).toBe('repairable')
  const cluster = await openCluster({ ...options, dir, n })
  const bucket = cluster.bucket('users')
  await bucket.deleteMany(keys.slice(100))
  await expectValues(bucket, 'value', keys.slice(0, 100))
  await until('the copy has ended', () => cluster.status().partitionsToCopy === 0)
  await expectValues(bucket, 'value', keys.slice(0, 100))
})

test.each([
  { before: [1], n: 3 },
  { before: [1, 3], n: 3 },
  { before: [1, 3, 1], n: 3 },
])('the keys of a missing store are reported lost if n was $before and is now $n', async ({ before, n }) => {
  const dir = await directoryWithoutStore(before)
  expect(await verdictOf(dir)).toBe('lost')
  await expectSomeLost((await openCluster({ ...options, dir, n })).bucket('users'))
})

test('a new bucket does not rely on the replicas of a dropped one whose n was falling', async () => {
  const dir = temporary()
  const first = await openCluster({ ...options, dir })
  await fill(first.bucket('users', three), 'old')
  first.bucket('users', one)
  await first.admin.dropBucket('users')
  await fill(first.bucket('users', one), 'value')
  await first.close()
  rmSync(join(dir, 'node-2'), { recursive: true })
  expect(await verdictOf(dir)).toBe('lost')
  await expectSomeLost((await openCluster({ ...options, dir })).bucket('users'))
})

test('counters keep their sums, and a bucket can become exact or be dropped during a change', async () => {
  const cluster = await openCluster({ ...options, dir: temporary(), n: 1 })
  const increment = () => Promise.all(keys.map((key) => cluster.bucket('sums').counter(key).add(1)))
  await increment()
  cluster.bucket('exact', { conflicts: 'last-write-wins' })
  for (const name of ['exact', 'dropped']) await fill(cluster.bucket(name), 'value')
  for (const name of ['sums', 'exact', 'dropped']) cluster.bucket(name, three)
  const [sums] = await Promise.all([
    increment(),
    cluster.admin.makeExact('exact'),
    cluster.admin.dropBucket('dropped'),
  ])
  expect(new Set(sums)).toEqual(new Set([2]))
  await expectValues(cluster.bucket('exact'), 'value')
  await until('the copy has ended', () => cluster.status().partitionsToCopy === 0)
})

test('nodes can leave right after n has been lowered', async () => {
  const cluster = await openCluster({ ...options, nodes: 3, dir: temporary(), n: 1 })
  await fill(cluster.bucket('users', three), 'value')
  const bucket = cluster.bucket('users', one)
  cluster.admin.plan({ leave: [2, 3] })
  await cluster.admin.commit()
  await until('one node is left', () => cluster.status().nodes.length === 1)
  await expectValues(bucket, 'value')
})
