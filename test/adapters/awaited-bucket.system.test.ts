// Every adapter accepts a promise of a bucket, for applications that create their stores before the cluster
// is open.

import { promisify } from 'node:util'
import { expect, test } from 'vitest'
import { bentocacheDriver } from '../../dist/adapters/bentocache.js'
import { keyvStore } from '../../dist/adapters/keyv.js'
import { nextIncrementalCacheHandler } from '../../dist/adapters/next.js'
import { expressRateLimitStore, rateLimiterClient } from '../../dist/adapters/rate-limit.js'
import { sessionStore } from '../../dist/adapters/session.js'
import { undiciStore } from '../../dist/adapters/undici.js'
import { unstorageDriver } from '../../dist/adapters/unstorage.js'
import type { Bucket, BucketOptions } from '../../dist/index.js'
import { expectRefused, openShared } from '../client/helpers.js'
import { all } from '../runtime/threads/cluster-helpers.js'

const cluster = await openShared({ conflicts: 'last-write-wins' })

/** Resolves in a later turn of the event loop, so the first calls of each test find it pending. */
function later(name: string, options: BucketOptions<unknown> = {}): Promise<Bucket<unknown>> {
  return new Promise((resolve) => setImmediate(() => resolve(cluster.bucket(name, options))))
}

test('calls made before the bucket is open take effect in order', async () => {
  const store = keyvStore(later('keyv'))
  await Promise.all(Array.from({ length: 100 }, (_, index) => store.set('k', index)))
  expect(await all(keyvStore(later('keyv')).iterator())).toEqual([['k', 99]])
})

test('the cache adapters wait for the bucket', async () => {
  await bentocacheDriver(later('bento')).factory({}).set('k', 'v')
  expect(await unstorageDriver(later('bento')).getKeys(undefined)).toEqual(['k'])
  const Handler = nextIncrementalCacheHandler(later('next'))
  await new Handler().set('k', { kind: 'FETCH' }, { fetchCache: true })
  expect(await cluster.bucket('next').count()).toBe(1)
  const request = { origin: 'http://shop.test', method: 'GET', path: '/' }
  expect(await undiciStore(later('undici')).get(request)).toBeUndefined()
})

test('sessions and rate limits handle the default ttl of a bucket that resolves later', async () => {
  const sessions = sessionStore(later('sessions', { ttl: 600_000 }))
  await promisify(sessions.set)('id', { cookie: {} })
  expect((await cluster.bucket('sessions').get('id')).expiresAt).toBeLessThanOrEqual(Date.now() + 600_000)

  const limiter = rateLimiterClient(later('endless', { ttl: 600_000 }))
  expect((await limiter.rlflxIncr(['k', '1', '0']))[1]).not.toBeLessThan(-1)
  expect((await cluster.bucket('endless').get('k')).expiresAt).not.toBeCloseTo(Date.now() + 600_000, -6)

  const limits = expressRateLimitStore(later('limits'))
  const hits = await Promise.all([limits.increment('k'), limits.increment('k')])
  expect(hits.map(({ totalHits }) => totalHits)).toEqual([1, 2])
  expect(limits.prefix).toBe('limits:')
})

test('a rejected promise or an unsuitable bucket fails every call, without an unhandled rejection', async () => {
  const failure = new Error('the cluster did not open')
  const rejected = keyvStore(Promise.reject(failure))
  const wrong = keyvStore(later('siblings', { conflicts: 'siblings' }))
  await later('pause')
  await expect(rejected.get('k')).rejects.toBe(failure)
  await expect(all(rejected.iterator())).rejects.toBe(failure)
  await expectRefused(() => wrong.set('k', 1), 'option-invalid')
})
