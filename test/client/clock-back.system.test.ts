// After the wall clock has moved backwards, no stored deadline lasts longer than the period for which it was
// set. Each test writes with a `Date` that is a day ahead, and then continues with the real one.

import { type Job, withBackend } from 'bullmq'
import { expect, onTestFinished, test, vi } from 'vitest'
import { bullmq, connection } from '../../dist/adapters/bullmq.js'
import { expressRateLimitStore } from '../../dist/adapters/rate-limit.js'
import { openShared } from './helpers.js'

const cluster = await openShared()
const { Queue, Worker } = withBackend(await bullmq(cluster))
const patient = { timeout: 30_000 }
const hourMs = 3_600_000

async function tomorrow<R>(act: () => Promise<R>): Promise<R> {
  const { now } = Date
  const spy = vi.spyOn(Date, 'now').mockImplementation(() => now() + 24 * hourMs)
  return act().finally(() => spy.mockRestore())
}

function openQueue(name: string, options: object = {}) {
  const queue = new Queue(name, { connection })
  const worker = new Worker(name, null, { connection, stalledInterval: 50, ...options })
  onTestFinished(async () => void (await Promise.all([worker.close(true), queue.close()])))
  return { queue, worker, take: () => worker.getNextJob('token', { block: false }) as Promise<Job> }
}

test('a cache loads again in place of a value or a failure from the future', async () => {
  const cache = cluster.cache<string>('prices', { ttl: hourMs, retryAfter: 60_000 })
  await tomorrow(async () => {
    await cache.set('tea', 'old')
    for (let hit = 0; hit < 5; hit++) expect(await cache.get('tea')).toBe('old')
    await expect(cache.getOrSet('jam', () => Promise.reject(new Error('down')))).rejects.toThrow('down')
  })
  for (const key of ['tea', 'jam']) expect(await cache.getOrSet(key, () => 'new')).toBe('new')
})

test('a run of hits does not reuse the reading of a fake clock that has been removed', async () => {
  const cache = cluster.cache<string>('runs', { ttl: hourMs })
  await tomorrow(async () => {
    await cache.set('tea', 'old')
    for (let hit = 0; hit < 100; hit++) cache.peek('tea')
  })
  expect(cache.peek('tea')).toBeUndefined()
})

test('a rate limit keeps its count, and ends within one window', async () => {
  const store = expressRateLimitStore(cluster.bucket('limits', { conflicts: 'last-write-wins' }))
  store.init({ windowMs: hourMs })
  await tomorrow(() => store.increment('ann'))
  expect((await store.increment('ann')).totalHits).toBe(2)
  expect(Number((await store.get('ann'))?.resetTime)).toBeLessThanOrEqual(Date.now() + hourMs)
})

test('the job of a dead worker stalls, while a job with a longer lock stays active', async () => {
  const { queue, worker, take } = openQueue('stalls', { lockDuration: 100 })
  const [dead, alive] = [await queue.add('dead', {}), await queue.add('alive', {})]
  await tomorrow(async () => {
    await take()
    await (await take()).extendLock('token', hourMs)
  })
  await worker.startStalledCheckTimer()
  await expect.poll(() => dead.getState(), patient).toBe('waiting')
  expect(await alive.getState()).toBe('active')
})

test('the rate limit of a queue ends within its duration, and a manual one within its own', async () => {
  const { queue, take } = openQueue('limited', { limiter: { max: 1, duration: hourMs } })
  await queue.add('job', {})
  await tomorrow(take)
  await take()
  expect(Math.ceil((await queue.getRateLimitTtl()) / hourMs)).toBe(1)
  await tomorrow(() => queue.rateLimit(3 * hourMs))
  expect(Math.ceil((await queue.getRateLimitTtl(1)) / hourMs)).toBe(3)
})

test('a deduplication id is free after its ttl', async () => {
  const { queue } = openQueue('once')
  await tomorrow(() => queue.add('job', {}, { deduplication: { id: 'once', ttl: 100 } }))
  await expect.poll(() => queue.getDeduplicationJobId('once'), patient).toBeNull()
})
