// Creating an adapter fails for anything that is not a bucket, and for a bucket that keeps siblings.

import { expect, test } from 'vitest'
import { bentocacheDriver } from '../../dist/adapters/bentocache.js'
import { keyvStore } from '../../dist/adapters/keyv.js'
import { nextCacheHandler, nextIncrementalCacheHandler } from '../../dist/adapters/next.js'
import {
  expressRateLimitStore,
  fastifyRateLimitStore,
  rateLimiterClient,
} from '../../dist/adapters/rate-limit.js'
import { sessionStore } from '../../dist/adapters/session.js'
import { undiciStore } from '../../dist/adapters/undici.js'
import { unstorageDriver } from '../../dist/adapters/unstorage.js'
import { expectRefused, openSmall } from '../client/helpers.js'

const adapters = {
  bentocacheDriver,
  keyvStore,
  nextCacheHandler,
  nextIncrementalCacheHandler,
  sessionStore,
  undiciStore,
  unstorageDriver,
}

test('every adapter requires a last-write-wins bucket', async () => {
  const cluster = await openSmall()
  for (const adapter of Object.values(adapters))
    for (const wrong of [undefined, 'users', cluster, cluster.cache('users'), cluster.bucket('siblings')])
      await expectRefused(() => adapter(wrong as never), 'option-invalid')
})

test('rate limiters refuse a cache, and a promise of one, with the reason', async () => {
  const cache = (await openSmall()).cache('limits')
  const refusal = {
    code: 'option-invalid',
    message: expect.stringContaining('not a cache, because a cache has no atomic counters'),
    remedy: expect.stringContaining('cluster.bucket'),
  }
  for (const adapter of [expressRateLimitStore, fastifyRateLimitStore, rateLimiterClient])
    expect(() => adapter(cache as never)).toThrow(expect.objectContaining(refusal))
  await expect(expressRateLimitStore(Promise.resolve(cache) as never).increment('ann')).rejects.toMatchObject(
    refusal,
  )
})
