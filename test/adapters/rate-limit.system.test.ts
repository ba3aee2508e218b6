// Tests ringspun/rate-limit. Every request is counted once, whichever thread counts it, and a count expires
// with its window. The tests call the stores as their libraries do.

import { afterAll, expect, test } from 'vitest'
import {
  expressRateLimitStore,
  fastifyRateLimitStore,
  rateLimiterClient,
} from '../../dist/adapters/rate-limit.js'
import { clock } from '../../dist/client/testing/testing.js'
import { Cluster } from '../../dist/index.js'
import { small } from '../client/helpers.js'

const cluster = await Cluster.open({ ...small, conflicts: 'last-write-wins' })
afterAll(() => cluster.close())
const bucket = cluster.bucket('limits')

test('express-rate-limit: every hit in a window is counted', async () => {
  const store = expressRateLimitStore(bucket, { prefix: 'express:' })
  store.init({ windowMs: 60_000 })
  const hits = await Promise.all(Array.from({ length: 50 }, () => store.increment('ann')))
  expect(hits.map(({ totalHits }) => totalHits).sort((a, b) => a - b)).toEqual(
    Array.from({ length: 50 }, (_, i) => i + 1),
  )
  const last = await store.get('ann')
  expect(last?.totalHits).toBe(50)
  expect((last?.resetTime?.getTime() ?? 0) - Date.now()).toBeLessThanOrEqual(60_000)
  await store.decrement('ann')
  expect((await store.increment('ann')).totalHits).toBe(50)
  await store.decrement('bob')
  expect(await store.get('bob')).toBeUndefined()
  // Decrementing a hit does not move the window.
  const { resetTime } = await store.increment('carl')
  await store.decrement('carl')
  clock.advance(30_000)
  expect(await store.increment('carl')).toEqual({ totalHits: 1, resetTime })
  clock.advance(30_001)
  expect((await store.increment('ann')).totalHits).toBe(1)
  await store.resetKey('ann')
  expect(await store.get('ann')).toBeUndefined()
  await store.increment('ann')
  await store.resetAll()
  expect(await store.get('ann')).toBeUndefined()
})

test('@fastify/rate-limit: routes are counted separately, and requests over the limit can extend the window', async () => {
  const Store = fastifyRateLimitStore(bucket, { prefix: 'fastify:' })
  const count = (store: InstanceType<typeof Store>, max = 2): Promise<{ current: number; ttl: number }> =>
    new Promise((resolve, reject) => {
      store.incr('ann', (error, result) => (result ? resolve(result) : reject(error)), 60_000, max)
    })
  const all = new Store({})
  const route = all.child({ exponentialBackoff: true, routeInfo: { method: 'GET', url: '/' } })
  await count(all)
  expect((await count(all)).current).toBe(2)
  const { current, ttl } = await count(route)
  expect([current, ttl > 0 && ttl <= 60_000]).toEqual([1, true])
  await count(route)
  await count(route)
  expect((await count(route)).ttl).toBeGreaterThan(90_000)
  clock.advance(60_001)
  expect((await count(all)).current).toBe(1)
  expect((await count(route)).current).toBe(5)
  // Two limits without a route, as createRateLimit makes them.
  const [one, two] = [all.child({ routeInfo: {} }), all.child({ routeInfo: {} })]
  expect([(await count(one)).current, (await count(two)).current, (await count(one)).current]).toEqual([
    1, 1, 2,
  ])
})

test('a zero-length window has expired by the next request', async () => {
  const express = expressRateLimitStore(bucket, { prefix: 'none:' })
  express.init({ windowMs: 0 })
  const fastify = new (fastifyRateLimitStore(bucket, { prefix: 'none:' }))({})
  for (let i = 0; i < 2; i++) {
    expect((await express.increment('ann')).totalHits).toBe(1)
    const result = new Promise((resolve) => fastify.incr('ann', (_, counted) => resolve(counted), 0, 1))
    expect(await result).toEqual({ current: 1, ttl: 0 })
  }
})

test('rate-limiter-flexible: points, blocks and keys without an expiry work', async () => {
  const client = rateLimiterClient(bucket)
  expect(await client.rlflxIncr(['ann', '2', '60'])).toEqual([2, expect.any(Number)])
  expect((await client.rlflxIncr(['ann', '3', '60']))[0]).toBe(5)
  const read = (key: string) => client.multi().get(key).pttl(key).exec()
  expect(await client.multi().set('ann', 9, 'EX', 10).pttl('ann').exec()).toEqual([
    [null, 9],
    [null, expect.any(Number)],
  ])
  expect((await read('ann'))[1]?.[1]).toBeLessThanOrEqual(10_000)
  await client.multi().incrby('bob', 1).pttl('bob').exec()
  expect(await read('bob')).toEqual([
    [null, 1],
    [null, -1],
  ])
  expect([await client.del('bob'), await client.del('bob')]).toEqual([1, 0])
  expect((await read('bob'))[0]).toEqual([null, null])
})
