// Tests a cache with a tier. A Map stands in for the store that several hosts would share.

import { setTimeout as sleep } from 'node:timers/promises'
import { describe, expect, test } from 'vitest'
import { clock } from '../../../dist/client/testing/testing.js'
import type { Tier, TierEntry } from '../../../dist/index.js'
import { openShared, openSmall } from '../helpers.js'

const cluster = await openShared()

type Stored = TierEntry<string> & { readonly tags: readonly string[] }

function mapTier(more: Partial<Tier<string>> = {}) {
  const values = new Map<string, Stored>()
  const log: string[] = []
  const hears: Parameters<NonNullable<Tier<string>['watch']>>[] = []
  const tier: Tier<string> = {
    async get(key) {
      log.push(`get ${key}`)
      return values.get(key)
    },
    async set(key, value, { expiresAt, tags }) {
      log.push(`set ${key} ${value}`)
      values.set(key, { value, expiresAt, tags })
    },
    async delete(key) {
      log.push(`delete ${key}`)
      values.delete(key)
    },
    async invalidate(tags) {
      for (const [key, stored] of values)
        if (tags === undefined || stored.tags.some((tag) => tags.includes(tag))) values.delete(key)
    },
    watch(...both) {
      hears.push(both)
      return () => log.push('unwatched')
    },
    ...more,
  }
  return { tier, values, log, hears }
}

describe('a tier', () => {
  test('is read before the loader is called, and receives loads, sets and deletes', async () => {
    const { tier, values, log } = mapTier()
    values.set('old', { value: 'of another host', expiresAt: Date.now() + 60_000, tags: [] })
    const cache = cluster.cache<string>('read', { tier })
    expect(await cache.getOrSet('old', () => 'loaded')).toBe('of another host')
    await expect.poll(() => cache.peek('old')?.freshForMs).toBeLessThanOrEqual(60_000)
    expect(cache.stats().loads).toBe(0)
    expect(await cache.getOrSet('new', () => 'loaded')).toBe('loaded')
    expect(await cache.getOrSet('new', () => 'again')).toBe('loaded')
    await cache.set('set', 'by hand')
    await cache.delete('new')
    expect(log).toEqual(['get old', 'get new', 'set new loaded', 'set set by hand', 'delete new'])
    expect([...values.keys()]).toEqual(['old', 'set'])
  })

  test('receives invalidations', async () => {
    const { tier, values } = mapTier()
    const cache = cluster.cache<string>('invalidated', { tier })
    const part = cache.namespace('part')
    await cache.set('a', 'A', { tags: ['tag'] })
    await cache.set('b', 'B')
    await part.set('c', 'C')
    await cache.invalidate('tag')
    expect([...values.values()].map(({ value }) => value)).toEqual(['B', 'C'])
    await part.clear()
    expect([...values.values()].map(({ value }) => value)).toEqual(['B'])
    expect(await part.get('c')).toBeUndefined()
    await cache.clear()
    expect(values.size).toBe(0)
    const { invalidate: _, ...without } = tier
    const other = cluster.cache<string>('other', { tier: without })
    await expect(other.clear()).rejects.toMatchObject({ code: 'option-invalid' })
  })

  test('that fails does not stop loads, but its errors are thrown from set and delete', async () => {
    const fails = async () => {
      throw new Error('no connection')
    }
    const { tier } = mapTier({ get: fails, set: fails, delete: fails })
    const cache = cluster.cache<string>('failing', { tier })
    expect(await cache.getOrSet('a', () => 'loaded')).toBe('loaded')
    // On a busy machine, the value may be stored shortly after the call returns.
    await expect.poll(() => cache.get('a')).toBe('loaded')
    await expect(cache.delete('a')).rejects.toThrow('no connection')
    await expect(cache.set('a', 'set')).rejects.toThrow('no connection')
  })

  test.each(['delete', 'set', 'invalidate', 'clear'] as const)(
    'that fails in %s leaves no local copy, not even one that was loaded during the call',
    async (change) => {
      let fail = (_: Error) => {}
      const failing = new Promise<void>((_, reject) => {
        fail = reject
      })
      const fails = () => failing
      const tier: Tier<string> = {
        get: async () => undefined,
        set: (_key, _value, { isLoaded }) => (isLoaded ? Promise.resolve() : fails()),
        delete: fails,
        invalidate: fails,
      }
      const cache = cluster.cache<string>(`failed-${change}`, { tier })
      const load = () => cache.getOrSet('a', () => 'old', { tags: ['a'] })
      await load()
      const changed =
        change === 'set' ? cache.set('a', 'new') : change === 'clear' ? cache.clear() : cache[change]('a')
      await load()
      await expect.poll(() => cache.peek('a')?.state).toBe('fresh')
      fail(new Error('no connection'))
      await expect(changed).rejects.toThrow('no connection')
      expect(await cache.get('a')).toBeUndefined()
    },
  )

  test('that reports a change between the two writes of a set leaves no local copy', async () => {
    const { tier, hears } = mapTier({
      async set(key) {
        hears[0]?.[0]({ keys: [key] })
        await cache.get(key)
      },
    })
    const cache = cluster.cache<string>('overtaken', { tier })
    await cache.set('a', 'deleted by another host')
    expect(await cache.get('a')).toBeUndefined()
  })

  test('that reports an expiry during a set leaves the expired copy for its grace period', async () => {
    const { tier, hears } = mapTier({
      async set(key) {
        clock.advance(2_000)
        hears[0]?.[0]({ missing: [key] })
      },
    })
    const cache = cluster.cache<string>('expired-early', { tier, ttl: 1_000, grace: 600_000 })
    await cache.set('a', 'A')
    await expect.poll(() => cache.peek('a')?.state).toBe('grace')
  })

  test('that replaces another one makes the entries stale, but the same one does not', async () => {
    const { tier } = mapTier()
    const cache = cluster.cache<string>('replaced', { tier, stale: 60_000 })
    await cache.set('a', 'A')
    cluster.cache<string>('replaced', { tier })
    await expect.poll(() => cache.peek('a')?.state).toBe('fresh')
    cluster.cache<string>('replaced', { tier: mapTier().tier })
    expect(cache.peek('a')?.state).toBe('stale')
  })

  test('falls back to the loader if its value expires in transit or has an invalid expiry', async () => {
    const { tier, values } = mapTier({
      async get(key) {
        const found = values.get(key)
        if (key === 'slow') clock.advance(60_000)
        return found
      },
    })
    const cache = cluster.cache<string>('on-its-way', { tier })
    values.set('slow', { value: 'old', expiresAt: Date.now() + 30_000, tags: [] })
    values.set('wrong', { value: 'old', expiresAt: Number.NaN, tags: [] })
    for (const key of ['slow', 'wrong']) expect(await cache.getOrSet(key, () => 'loaded')).toBe('loaded')
  })

  test('does not serve a value that expired in the write-behind queue', async () => {
    const { tier } = mapTier({ writes: { behind: 3_600_000 } })
    const cache = cluster.cache<string>('written-late', { tier, ttl: 1_000 })
    await cache.set('a', 'old')
    clock.advance(2_000)
    expect(await cache.getOrSet('a', () => 'loaded')).toBe('loaded')
  })

  test('reports changes made by other hosts, and lost notifications', async () => {
    const cluster = await openSmall()
    const { tier, log, hears } = mapTier()
    const cache = cluster.cache<string>('shared', { tier, stale: 60_000 })
    cluster.cache<string>('shared', { tier })
    expect(hears).toHaveLength(1)
    const [changed, lost] = hears[0] as Parameters<NonNullable<Tier<string>['watch']>>
    for (const key of ['a', 'b', 'c']) await cache.set(key, key, { tags: [`tag ${key}`] })
    const states = () => ['a', 'b', 'c'].map((key) => cache.peek(key)?.state)
    // Right after startup, shared-memory reads may not be available yet.
    await expect.poll(states).toEqual(['fresh', 'fresh', 'fresh'])
    changed({ keys: ['a'], tags: ['tag b'] })
    await expect.poll(() => cache.peek('a')).toBeUndefined()
    expect(cache.peek('b')?.state).toBe('stale')
    expect(cache.peek('c')?.state).toBe('fresh')
    changed({ missing: ['b', 'c'] })
    await expect.poll(() => cache.peek('c')).toBeUndefined()
    // An entry that is already stale here stays until its stale window ends.
    expect(cache.peek('b')?.state).toBe('stale')
    await cache.set('c', 'c')
    lost()
    expect(cache.peek('c')?.state).toBe('stale')
    changed({ tags: 'all', how: 'gone' })
    expect(cache.peek('c')).toBeUndefined()
    await cluster.close()
    expect(log.at(-1)).toBe('unwatched')
  })

  test('delays close, but no load, while a write-behind tier receives a loaded value', async () => {
    const cluster = await openSmall()
    const log: string[] = []
    const set = async (key: string) => {
      // This is less than the time for which a load waits for a write-through tier.
      await sleep(key === 'slow' ? 1_000 : 150)
      log.push(`written ${key}`)
    }
    const cache = cluster.cache<string>('loaded', {
      tier: { get: () => undefined, set, writes: { behind: 1 } },
    })
    await cache.set('warm', 'value')
    await expect.poll(() => log.splice(0), { timeout: 10_000 }).toEqual(['written warm'])
    log.push(`loaded ${await cache.getOrSet('quick', () => 'quick')}`)
    await cache.getOrSet('slow', () => 'slow')
    await cluster.close()
    expect(log).toEqual(['loaded quick', 'written quick', 'written slow'])
  })

  test('receives only the last value of a key with write-behind', async () => {
    const cluster = await openSmall()
    const { tier, log, values } = mapTier({ writes: { behind: 60_000 } })
    const cache = cluster.cache<string>('shared', { tier })
    for (const value of ['one', 'two', 'three']) await cache.set('a', value)
    await cache.set('b', 'gone')
    await cache.delete('b')
    expect(log).toEqual(['delete b'])
    await cluster.close()
    expect(log).toEqual(['delete b', 'unwatched', 'set a three'])
    expect([...values.keys()]).toEqual(['a'])
  })
})

describe('get with a tier', () => {
  const remote = { value: 'remote', tags: ['tag'] }

  test('reads the tier once for concurrent misses, and caches the value with its tags', async () => {
    const { tier, values, log } = mapTier()
    const cache = cluster.cache('aside', { tier })
    values.set('key', remote)
    expect(cache.peek('key')).toBeUndefined()
    expect(await Promise.all([cache.get('key'), cache.get('key')])).toEqual(['remote', 'remote'])
    await expect.poll(() => cache.peek('key')?.value).toBe('remote')
    expect([await cache.get('key'), log]).toEqual(['remote', ['get key']])
    await cache.invalidate('tag')
    expect(await cache.get('key')).toBeUndefined()
    expect(cache.stats().loads).toBe(0)
  })

  test.each([
    ['fails', () => Promise.reject(new Error('down'))],
    ['hangs', () => new Promise<never>(() => {})],
  ])('misses if the tier %s', async (name, get) => {
    expect(await cluster.cache(`get-${name}`, { tier: { get }, timeout: 20 }).get('key')).toBeUndefined()
  })

  test.each(['delete', 'invalidate', 'set'] as const)('does not undo a concurrent %s', async (change) => {
    const get = async () => {
      await (change === 'set' ? cache.set('tag', 'new') : cache[change]('tag'))
      return remote
    }
    const cache = cluster.cache<string>(`get-${change}`, { tier: mapTier({ get }).tier })
    await cache.get('tag')
    expect(cache.peek('tag')?.value).toBe(change === 'set' ? 'new' : undefined)
  })

  test('neither waits for a running loader nor repeats its read', async () => {
    const { tier, log } = mapTier()
    const cache = cluster.cache('get-inside', { tier })
    expect(await cache.getOrSet('key', async () => (await cache.get('key')) ?? 'loaded')).toBe('loaded')
    expect(log).toEqual(['get key', 'set key loaded'])
  })

  test('lets a loader start while gets poll its key', async () => {
    const get = () => new Promise<undefined>((resolve) => setImmediate(resolve, undefined))
    const cache = cluster.cache<string>('get-polled', { tier: { get } })
    const poll = async (): Promise<string> => (await cache.get('key')) ?? poll()
    expect(await Promise.all([poll(), cache.getOrSet('key', () => 'loaded')])).toEqual(['loaded', 'loaded'])
  })
})
