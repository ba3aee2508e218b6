// Without a directory, only caches and buckets that ask for it evict. The others refuse writes when memory
// is full, and work that has begun still finishes.

import { withBackend } from 'bullmq'
import { describe, expect, onTestFinished, test } from 'vitest'
import { bullmq } from '../../dist/adapters/bullmq.js'
import { type Bucket, Cluster, type ClusterOptions, type PutOptions } from '../../dist/index.js'

const MiB = 2 ** 20
const memory = 8 * MiB
const page = Buffer.alloc(20_000, 1)
const full = { code: 'memory-full', outcome: 'refused' }
const patiently = { timeout: 20_000 }
const modes = {
  exact: { exact: true },
  siblings: { conflicts: 'siblings' },
  latest: { conflicts: 'last-write-wins' },
} as const

async function open(options: ClusterOptions = {}): Promise<Cluster> {
  const log = () => {}
  const cluster = await Cluster.open({
    nodes: 3,
    threads: 0,
    partitions: 8,
    memory,
    timeout: 30_000,
    log,
    ...options,
  })
  onTestFinished(() => cluster.close())
  return cluster
}

/** Writes until the bucket refuses, and returns the acknowledged keys. No refused key may have a value. */
async function fill(
  bucket: Bucket<Buffer>,
  prefix = 'k',
  options: PutOptions = {},
  value = page,
): Promise<string[]> {
  const written: string[] = []
  for (let at = 0; at < 2_000; at += 10) {
    const keys = Array.from({ length: 10 }, (_, more) => `${prefix}${at + more}`)
    const results = await Promise.allSettled(keys.map((key) => bucket.put(key, value, options)))
    for (const [index, result] of results.entries()) {
      const key = keys[index] as string
      if (result.status === 'fulfilled') written.push(key)
      else {
        expect(result.reason).toMatchObject(full)
        expect(await bucket.has(key)).toBe(false)
      }
    }
    if (results.every(({ status }) => status === 'rejected')) return written
  }
  throw new Error('the bucket has no limit')
}

/** Leaves no room even for a small value. */
async function fillCompletely(bucket: Bucket<Buffer>): Promise<string[]> {
  const keys = await fill(bucket)
  await fill(bucket, 'small', {}, Buffer.alloc(1))
  return keys
}

async function flood(write: (key: string) => Promise<unknown>): Promise<void> {
  for (let at = 0; at < 800; at += 20)
    await Promise.all(Array.from({ length: 20 }, (_, more) => write(`page${at + more}`)))
}

async function present(bucket: Bucket<Buffer>, keys: readonly string[]): Promise<number> {
  return (await bucket.getMany(keys)).filter(({ values }) => values.length > 0).length
}

describe.each(Object.entries(modes))('a bucket without a directory (%s)', (_name, mode) => {
  test('displaces a cache, keeps every value, and refuses writes until keys are deleted', async () => {
    const cluster = await open()
    const cache = cluster.cache('pages')
    const bucket = cluster.bucket<Buffer>('orders', mode)
    await flood((key) => cache.set(key, page))
    const keys = await fill(bucket)
    expect(keys.length * page.length).toBeGreaterThan(0.6 * memory)
    expect(keys.length * page.length).toBeLessThan(0.8 * memory)
    await flood((key) => cache.set(key, page))
    expect(await cache.get('page799')).toEqual(page)
    const cached = await Promise.all(Array.from({ length: 800 }, (_, at) => cache.get(`page${at}`)))
    expect(cached.filter(Boolean).length * page.length).toBeLessThan(0.4 * 3 * memory)
    expect(keys.filter((key) => bucket.getSync(key)).length).toBeGreaterThan(0.9 * keys.length)
    expect(await present(bucket, keys)).toBe(keys.length)
    await expect(bucket.update('new', () => page)).rejects.toMatchObject(full)
    await expect(bucket.update('k0', () => Buffer.concat([page, page, page]))).rejects.toMatchObject(full)
    await bucket.update('k0', () => Buffer.alloc(page.length, 2))
    await bucket.expire('k1', Date.now() + 3_600_000)
    for (const key of keys.slice(0, 50))
      await bucket.delete(key, { context: (await bucket.get(key)).context })
    expect((await fill(bucket, 'again')).length).toBeGreaterThanOrEqual(40)
  })

  test('gets its room back from an expiry and from a clear', async () => {
    const bucket = (await open()).bucket<Buffer>('orders', mode)
    const keys = await fill(bucket)
    await Promise.all(keys.map((key) => bucket.expire(key, Date.now() + 300)))
    await expect.poll(() => bucket.count(), patiently).toBe(0)
    expect((await fill(bucket, 'second')).length).toBeGreaterThan(0.9 * keys.length)
    await bucket.clear()
    expect((await fill(bucket, 'third')).length).toBeGreaterThan(0.9 * keys.length)
  })
})

test.each([
  ['a budget', {}, { memory: 2 * MiB }],
  ['its durability', {}, { durability: 'memory' }],
  ["the cluster's durability", { durability: 'memory' }, {}],
] as const)('a bucket that is not exact evicts if %s says so', async (_name, defaults, options) => {
  const bucket = (await open(defaults)).bucket<Buffer>('pages', { ...modes.latest, ...options })
  await flood((key) => bucket.put(key, page))
  expect(await bucket.has('page0')).toBe(false)
  expect(await bucket.has('page799')).toBe(true)
})

test("an exact bucket's budget limits its writes, and no other bucket takes that room", async () => {
  const cluster = await open()
  const limited = cluster.bucket<Buffer>('limited', { exact: true, memory: 6 * MiB })
  const others = await fill(cluster.bucket<Buffer>('others'))
  expect(others.length * page.length).toBeLessThan(0.8 * (memory - 2 * MiB))
  const keys = await fill(limited)
  expect(3 * keys.length * page.length).toBeGreaterThan(5.5 * MiB)
  expect(3 * keys.length * page.length).toBeLessThan(6.7 * MiB)
  await expect(limited.put('more', page)).rejects.toThrow('bucket limited has used up its `memory` budget')
  expect(await present(limited, keys)).toBe(keys.length)
})

test('an exact bucket whose quorums have changed still refuses writes', async () => {
  const cluster = await open()
  const bucket = cluster.bucket<Buffer>('orders')
  await bucket.put('first', page)
  await cluster.setBucket('orders', { w: 3 })
  expect((await fill(bucket)).length * page.length).toBeLessThan(0.8 * memory)
})

test('restarted nodes know how full they are', async () => {
  const cluster = await open()
  const bucket = cluster.bucket<Buffer>('orders', modes.exact)
  const keys = await fill(bucket)
  // A brief budget moves most keys out of the object buffers.
  await cluster.admin.flush()
  await cluster.setBucket('orders', { memory: 2 ** 20 })
  await expect
    .poll(() => keys.some((key) => bucket.getSync(key) === undefined), { timeout: 30_000 })
    .toBe(true)
  await cluster.setBucket('orders', { memory: 0 })
  for (const { node, generation } of cluster.status().nodes) {
    cluster.faults.kill(node)
    const isBack = () =>
      cluster
        .status()
        .nodes.some((each) => each.node === node && each.generation > generation && each.state === 'up')
    await expect.poll(isBack, patiently).toBe(true)
  }
  expect(await present(bucket, keys)).toBe(keys.length)
  await expect(bucket.put('more', page)).rejects.toMatchObject(full)
  await bucket.deleteMany(keys)
  expect((await fill(bucket, 'again')).length).toBeGreaterThan(0.9 * keys.length)
})

test('when memory is full, locks work, members can be removed, and a transaction is all or nothing', async () => {
  const cluster = await open()
  const bucket = cluster.bucket<Buffer>('orders', modes.exact)
  await bucket.set('tags').add(['a', 'b'])
  await cluster.lock('held', () => fillCompletely(bucket))
  expect(await cluster.lock('held', () => 'free', { timeout: 5_000 })).toBe('free')
  await expect(bucket.set('tags').add(['c'.repeat(1_000)])).rejects.toMatchObject(full)
  await bucket.set('tags').delete(['a'])
  const keys = [
    [bucket, 'k0'],
    [bucket, 'moved'],
  ] as const
  await expect(cluster.update(keys, () => [Buffer.alloc(page.length, 2), page])).rejects.toMatchObject({
    ...full,
    details: { bucket: 'orders' },
  })
  expect((await cluster.update(keys, () => undefined)).values).toEqual([page, undefined])
  await cluster.update(keys, (_values, { remove }) => [remove(), page.subarray(100)])
  await cluster.update(keys, (_values, { remove }) => [undefined, remove()], { id: 'once' })
  expect(await present(bucket, ['k0', 'moved'])).toBe(0)
})

test('when memory is full, a queue refuses new jobs and finishes those that it has', async () => {
  const cluster = await open()
  const jobs = withBackend(await bullmq(cluster))
  const queue = new jobs.Queue('mail', { connection: {} })
  onTestFinished(() => queue.close())
  await queue.addBulk(
    [1, 2, 3].map((data) => ({ name: 'send', data, opts: { removeOnComplete: data === 3 } })),
  )
  await queue.upsertJobScheduler('tick', { every: 50, limit: 3 })
  await fillCompletely(cluster.bucket<Buffer>('orders'))
  await expect(queue.add('send', 'x'.repeat(5_000))).rejects.toMatchObject(full)
  const worker = new jobs.Worker(
    'mail',
    async (job) => {
      for (let row = 0; row < 5; row++) await job.log('x'.repeat(20_000))
      return 'y'.repeat(5_000)
    },
    { connection: {} },
  )
  onTestFinished(() => worker.close())
  const counts = () => queue.getJobCounts('completed', 'failed', 'active', 'waiting')
  await expect.poll(counts, patiently).toMatchObject({ completed: 5, failed: 0, active: 0, waiting: 0 })
})
