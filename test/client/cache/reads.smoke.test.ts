// Tests `cache.has` and `cache.getMany`, which must agree with `get`.

import { expect, test } from 'vitest'
import { expectRefused, openShared, openSmall } from '../helpers.js'

const cluster = await openShared({ timeout: 60_000 })

test('has and getMany find fresh and stale values, but no others', async () => {
  const cache = cluster.cache('states').namespace('part')
  await cache.set('null', null)
  await cache.set('stale', 1, { ttl: 0, stale: 600_000 })
  await cache.set('grace', 2, { ttl: 0, grace: 600_000 })
  await cache.set('invalidated', 3, { tags: ['old'] })
  await cache.invalidate('old')
  const keys = ['null', Buffer.from('stale'), 'grace', 'invalidated', 'missing', 'null']
  expect(await Promise.all(keys.map((key) => cache.has(key)))).toEqual([
    true,
    true,
    false,
    false,
    false,
    true,
  ])
  expect(cache.stats()).toMatchObject({ hits: 0, staleHits: 0, misses: 0 })
  expect(await cache.getMany(keys)).toEqual([null, 1, undefined, undefined, undefined, null])
  expect(cache.stats()).toMatchObject({ hits: 2, staleHits: 1, misses: 3 })
  expect(await cluster.cache('states').has('null')).toBe(false)
})

test('has and getMany read the tier on a miss', async () => {
  const tier = { get: async (key: string) => (key.startsWith('far') ? { value: key } : undefined) }
  const cache = cluster.cache('tiered', { tier })
  expect([await cache.has('far 1'), await cache.has('missing')]).toEqual([true, false])
  expect(await cache.getMany(['far 2', 'missing'])).toEqual(['far 2', undefined])
})

test('has and getMany refuse invalid keys and batches', async () => {
  const cache = cluster.cache('refusals')
  await expectRefused(() => cache.has(5 as never), 'key-invalid')
  await expectRefused(() => cache.getMany(['a', 5 as never]), 'key-invalid')
  await expectRefused(() => cache.getMany('a' as never), 'option-invalid')
  await expectRefused(() => cache.getMany(new Array(100_001).fill('a')), 'batch-too-large')
  expect(await cache.getMany([])).toEqual([])
})

test('a getMany of several windows keeps its order, and finishes although the cluster closes', async () => {
  const own = await openSmall({ timeout: 60_000 })
  const cache = own.cache('large')
  const keys = Array.from({ length: 3_000 }, (_, at) => String(at))
  const isStored = (key: string) => key.endsWith('07')
  await Promise.all(keys.filter(isStored).map((key) => cache.set(key, key)))
  const expected = keys.map((key) => (isStored(key) ? key : undefined))
  const values = cache.getMany(keys)
  keys.fill('changed')
  await own.close()
  expect(await values).toEqual(expected)
  await expectRefused(() => cache.getMany([]), 'closed')
  await expectRefused(() => cache.has('7'), 'closed')
})
