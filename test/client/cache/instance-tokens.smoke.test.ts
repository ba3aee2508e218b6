// Tests the tokens through which a memoized `delete` reaches the results for class instances.

import { expect, test } from 'vitest'
import { clock } from '../../../dist/client/testing/testing.js'
import { cacheWall } from '../../../dist/runtime/threads/clock.js'
import { openSmall } from '../helpers.js'

class AccountId {
  constructor(readonly text: string) {}
  toJSON(): string {
    return this.text
  }
}
const id = new AccountId('a')
/** The key of `find('a')`, and that of its token. */
const dataKey = 'find(kZGhYQ)'
const tokenKey = `${dataKey}@`

function mapTier() {
  const stored = new Map<string, { value: unknown; expiresAt?: number }>()
  const invalidated: unknown[] = []
  const tier = {
    get: async (key: string) => stored.get(key),
    set: async (key: string, value: unknown, options: object) => void stored.set(key, { value, ...options }),
    delete: async (key: string) => void stored.delete(key),
    invalidate: async (tags: unknown) => void invalidated.push(tags),
  }
  return { stored, invalidated, tier }
}

async function open(options: object = {}) {
  const cluster = await openSmall({ threads: 0, timeout: 60_000 })
  const cache = cluster.cache('accounts', { ttl: 600_000, timeout: 60_000, jitter: 0, ...options })
  let calls = 0
  return { cluster, cache, find: cache.cached((_: unknown) => ++calls, { name: 'find' }) }
}

test('a delete invalidates nothing, here or in the tier, and reports its own result', async () => {
  const { tier, invalidated, stored } = mapTier()
  const { cache, find } = await open({ tier })
  const other = new AccountId('b')
  expect([await find(id), await find(other), await find(id)]).toEqual([1, 2, 1])
  expect(cache.stats()).toMatchObject({ hits: 1, misses: 2, loads: 2 })
  const { invalidations } = cache.context.tables
  const before = invalidations.last
  expect([await find.delete(id), await find.delete(id), await find.delete('c')]).toEqual([true, false, false])
  expect([invalidations.last, invalidated, stored.size]).toEqual([before, [], 2])
  expect([await find(id), await find(other)]).toEqual([3, 2])
})

test('a delete does not report a result that another instance has deleted', async () => {
  const { find } = await open()
  const twin = new (class TwinId extends AccountId {})('a')
  expect([await find(id), await find.delete(twin), await find(twin)]).toEqual([1, false, 2])
  expect(await find.delete(id)).toBe(false)
  expect([await find(id), await find.delete(id)]).toEqual([3, true])
})

test('a lost token causes a miss', async () => {
  const { cache, find } = await open()
  await find(id)
  expect(await cache.delete(tokenKey)).toBe(true)
  expect(await find(id)).toBe(2)
})

test('concurrent first calls share one token and one load', async () => {
  const { find } = await open()
  expect(await Promise.all([find(id), find(id), find(new AccountId('a'))])).toEqual([1, 1, 1])
})

test('a cache of bytes stores tokens too', async () => {
  const { cache } = await open({ codec: 'bytes' })
  let calls = 0
  const find = cache.cached((_: unknown) => Uint8Array.of(++calls), { name: 'find' })
  expect([...(await find(id)), ...(await find(id))]).toEqual([1, 1])
})

test('a result is still served in grace after the cache was made stale', async () => {
  const { cache, find } = await open({ grace: 600_000 })
  await find(id)
  await cache.clear('stale')
  expect(await cache.cached((_: unknown) => Promise.reject(new Error('down')), { name: 'find' })(id)).toBe(1)
})

test.each([false, true])('a token in use outlives its first lifetime (with a tier: %s)', async (hasTier) => {
  const { cache, find } = await open(hasTier ? { tier: mapTier().tier } : {})
  await find(id)
  const token = cache.peek(tokenKey)?.value
  for (let round = 0; round < 3; round++) {
    clock.advance(700_000)
    await find(id)
    await expect.poll(() => cache.peek(tokenKey)?.freshForMs).toBeGreaterThan(700_000)
  }
  expect(cache.peek(tokenKey)?.value).toBe(token)
})

test('a host that has missed a delete does not put the deleted token back into the tier', async () => {
  const { tier, stored } = mapTier()
  const { cache, find } = await open({ tier, grace: 600_000 })
  await find(id)
  stored.delete(tokenKey)
  cache.lost()
  expect(await find(id)).toBe(2)
  expect(stored.get(tokenKey)?.expiresAt).toBeGreaterThan(cacheWall())
})

test('a call runs uncached if the tier returns something else for its token', async () => {
  const { find } = await open({
    tier: { get: async (key: string) => (key === tokenKey ? { value: {} } : undefined) },
  })
  expect([await find(id), await find(id)]).toEqual([1, 2])
})

test('a delete by plain data removes the stale result and the failure of an instance', async () => {
  const { cache, find } = await open({ stale: 600_000, grace: 600_000, retryAfter: 600_000 })
  await find(id)
  clock.advance(610_000)
  await find.delete('a')
  await expect(
    cache.cached((_: unknown) => Promise.reject(new Error('down')), { name: 'find' })(id),
  ).rejects.toThrow('down')
  await expect(find(id)).rejects.toThrow('down')
  await find.delete('a')
  expect(await find(id)).toBe(2)
})

test.each([600_000, Infinity])(
  'a short-lived token from the tier is renewed for a ttl of %d',
  async (ttl) => {
    const { tier, stored } = mapTier()
    const { cache, find } = await open({ tier, ttl, jitter: 0.5 })
    stored.set(tokenKey, { value: 'a'.repeat(16), expiresAt: cacheWall() + 600_000 })
    await find(id)
    await expect.poll(() => cache.peek(tokenKey)?.freshForMs).toBeGreaterThanOrEqual(2 * ttl)
    expect(stored.get(tokenKey)?.value).toBe('a'.repeat(16))
  },
)
