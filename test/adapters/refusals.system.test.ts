// Creating an adapter fails for a bucket that keeps siblings, and for anything that is not a bucket, unless
// it is a cache and the adapter accepts one.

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

test('every adapter refuses a bucket that keeps siblings, and arguments of other types', async () => {
  const cluster = await openSmall()
  for (const adapter of Object.values(adapters))
    for (const wrong of [undefined, 'users', cluster, cluster.bucket('siblings')])
      await expectRefused(() => adapter(wrong as never), 'option-invalid')
})

test('the adapters for Next.js, sessions and undici refuse a cache', async () => {
  const cache = (await openSmall()).cache('users')
  for (const adapter of [nextCacheHandler, nextIncrementalCacheHandler, sessionStore, undiciStore])
    await expectRefused(() => adapter(cache as never), 'option-invalid')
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
