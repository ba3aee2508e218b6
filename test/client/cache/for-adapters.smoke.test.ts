// Tests two answers of a cache on which the adapters rely: its given `ttl`, and the result of `delete`.

import { expect, test } from 'vitest'
import { clock } from '../../../dist/client/testing/testing.js'
import { adapters, libraries } from '../../adapters/cache-stores.js'
import { openShared } from '../helpers.js'

const cluster = await openShared({ threads: 0 })

test('a cache reports a ttl only once one has been given, even if it equals the default', () => {
  const cache = cluster.cache('given')
  expect(cache.ttl).toBeUndefined()
  cluster.cache('given', { ttl: 60_000 })
  expect([cache.ttl, cache.namespace('part').ttl]).toEqual([60_000, 60_000])
})

test.each(libraries)(
  "through %s, the cache's ttl applies only to entries without a lifetime",
  async (library) => {
    const store = adapters[library](cluster.cache(library, { ttl: 60_000, stale: 600_000 }))
    await store.set('default', 'value')
    await store.set('own', 'value', 3_600_000)
    expect(await store.get('default')).toBe('value')
    clock.advance(60_000)
    expect([await store.get('default'), await store.get('own')]).toEqual([undefined, 'value'])
  },
)

test('delete reports no value after a clear or an expiry, but does report one within grace', async () => {
  const cache = cluster.cache('deletes').namespace('part')
  await cache.set('cleared', 1)
  await cache.clear()
  await cache.set('expired', 1, { ttl: 1_000 })
  await cache.set('in grace', 1, { ttl: 1_000, grace: 600_000 })
  await cache.set('fresh', 1, { ttl: 600_000 })
  clock.advance(1_000)
  const existed = ['cleared', 'expired', 'in grace', 'fresh'].map((key) => cache.delete(key))
  expect(await Promise.all(existed)).toEqual([false, false, true, true])
})
