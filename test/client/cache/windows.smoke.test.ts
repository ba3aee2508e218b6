// Tests what a cache's methods return in each state of an entry.

import { describe, expect, onTestFinished, test, vi } from 'vitest'
import { clock } from '../../../dist/client/testing/testing.js'
import { openShared } from '../helpers.js'

const cluster = await openShared()
const options = { ttl: 60_000, stale: 60_000, grace: 180_000, jitter: 0, retryAfter: 0 }
/** Creates a promise for a loader to return, and the function with which the test resolves it. */
function later<T>(): { readonly promise: Promise<T>; readonly resolve: (value: T) => void } {
  let resolve: (value: T) => void = () => {}
  const promise = new Promise<T>((each) => {
    resolve = each
  })
  return { promise, resolve }
}

const fails = () => {
  throw new Error('the origin is down')
}

describe('an entry', () => {
  test.each([
    { state: 'fresh', passes: 30_000, peek: 'fresh', get: 'old', loaded: 'old', failed: 'old' },
    { state: 'stale', passes: 90_000, peek: 'stale', get: 'old', loaded: 'old', failed: 'old' },
    { state: 'in grace', passes: 150_000, peek: 'grace', get: undefined, loaded: 'new', failed: 'old' },
    { state: 'gone', passes: 270_000, peek: undefined, get: undefined, loaded: 'new', failed: 'Error' },
  ])(
    'that is $state gives the expected result for each method',
    async ({ passes, peek, get, loaded, failed }) => {
      const cache = cluster.cache<string>(`windows-${passes}`, options)
      await cache.set('a', 'old')
      await cache.set('b', 'old')
      // Right after startup, shared-memory reads may not be available yet.
      await expect.poll(() => cache.peek('a')).toBeDefined()
      clock.advance(passes)
      expect(cache.peek('a')?.state).toBe(peek)
      expect(await cache.get('a')).toBe(get)
      expect(await cache.getOrSet('a', fails).catch(({ name }: Error) => name)).toBe(failed)
      expect(await cache.getOrSet('b', () => 'new')).toBe(loaded)
    },
  )

  test('in grace is returned when the load takes longer than the patience', async () => {
    const cache = cluster.cache<string>('patience', { ...options, patience: 20 })
    await cache.set('a', 'old')
    clock.advance(150_000)
    const { promise, resolve } = later<string>()
    expect(await cache.getOrSet('a', () => promise)).toBe('old')
    resolve('new')
    await expect.poll(() => cache.peek('a')?.value).toBe('new')
  })

  test.each(['slow', 'fails'])(
    'in grace is not returned if it is removed or replaced during the load (load: %s)',
    async (end) => {
      const patience = end === 'slow' ? 300 : Number.POSITIVE_INFINITY
      const cache = cluster.cache<string>(`removed-${end}`, { ...options, patience })
      const removals = {
        invalidate: () => cache.invalidate('tag', 'gone'),
        delete: () => cache.delete('delete'),
        set: () => cache.set('set', 'newest'),
        clear: () => cache.clear(),
      }
      const removeDuringLoad = async (key: string, remove: () => Promise<unknown>): Promise<string> => {
        await cache.set(key, 'old', { tags: ['tag'] })
        clock.advance(150_000)
        const [begun, ended] = [later<void>(), later<string>()]
        const load = async () => {
          begun.resolve()
          return ended.promise
        }
        const calledAt = performance.now()
        const call = cache.getOrSet(key, load).catch(({ message }: Error) => message)
        await begun.promise
        await remove()
        const isInTime = performance.now() - calledAt < patience - 50
        if (end === 'fails') ended.resolve(Promise.reject(new Error('the origin is down')) as never)
        // The patience must run out before the load finishes.
        else setTimeout(() => ended.resolve('new'), 600)
        const result = await call
        if (isInTime) return result
        // The patience may have run out before the removal, when the old value was still a valid result.
        await ended.promise
        return removeDuringLoad(key, remove)
      }
      for (const [key, remove] of Object.entries(removals)) {
        const result = await removeDuringLoad(key, remove)
        const expected = end === 'slow' ? 'new' : 'the origin is down'
        expect([key, result]).toEqual([key, key === 'set' ? 'newest' : expected])
      }
    },
  )

  test('can be invalidated as stale or as gone', async () => {
    const cache = cluster.cache<string>('invalidated', options)
    // Right after startup, shared-memory reads may not be available yet.
    await cache.set('a', 'old')
    await expect.poll(() => cache.peek('a')?.state).toBe('fresh')
    const states: unknown[] = []
    for (const how of ['stale', 'gone'] as const) {
      await cache.set('a', 'old', { tags: ['tag'] })
      await cache.invalidate('tag', how)
      states.push([how, cache.peek('a')?.state, await cache.get('a')])
      await cache.set('a', 'old')
      await cache.clear(how)
      states.push([how, cache.peek('a')?.state, await cache.get('a')])
    }
    expect(states).toEqual([
      ['stale', 'stale', 'old'],
      ['stale', 'stale', 'old'],
      ['gone', undefined, undefined],
      ['gone', undefined, undefined],
    ])
  })
})

describe('a loader', () => {
  test('receives the previous value, and decides how long its result is kept', async () => {
    const cache = cluster.cache<{ etag: string }>('origin', options)
    await cache.set('a', { etag: 'one' })
    clock.advance(150_000)
    const value = await cache.getOrSet('a', (load) => {
      load.keep({ ttl: 5_000, grace: 0, stale: 0 })
      // Simulates a "not modified" response from the origin.
      return load.previous ?? { etag: 'none' }
    })
    expect(value).toEqual({ etag: 'one' })
    // On a busy machine, the value may be stored shortly after the call returns.
    await expect.poll(() => cache.peek('a')?.state).toBe('fresh')
    expect(cache.peek('a')?.value).toEqual(value)
    clock.advance(5_001)
    expect(cache.peek('a')).toBeUndefined()
  })

  test('that returns the previous value preserves its tags, unless it sets new ones', async () => {
    const cache = cluster.cache<{ text: string }>('tags', options)
    const load = cache.getOrSet.bind(cache)
    await cache.set('a', { text: 'old' }, { tags: ['ann'] })
    await cache.set('b', { text: 'old' }, { tags: ['ann'] })
    await cache.invalidate('ann')
    clock.advance(150_000)
    const previousOf = ({ previous }: { previous: { text: string } | undefined }) =>
      previous ?? { text: 'new' }
    expect(await load('a', previousOf, { tags: ['news'] })).toEqual({ text: 'old' })
    await load('b', (each) => {
      each.keep({ tags: ['bob'] })
      return previousOf(each)
    })
    const states = () => ['a', 'b'].map((key) => cache.peek(key)?.state)
    await expect.poll(states).toEqual(['fresh', 'fresh'])
    await cache.invalidate('ann', 'gone')
    expect(states()).toEqual([undefined, 'fresh'])
    await cache.invalidate('bob', 'gone')
    expect(states()).toEqual([undefined, undefined])
  })

  test('that was slow is called again before the entry expires, by only one call', async () => {
    // This thread's clock is frozen, so the entry stays fresh however slow the machine is. The nodes follow
    // the real clock, and `grace` keeps them from dropping the entry.
    vi.useFakeTimers({ toFake: ['Date'] })
    onTestFinished(() => void vi.useRealTimers())
    const cache = cluster.cache<number>('early', { ttl: 60_000, grace: 600_000, jitter: 0 })
    let loads = 0
    const load = async () => {
      await new Promise((resolve) => setTimeout(resolve, 200))
      return ++loads
    }
    await cache.getOrSet('a', load)
    clock.advance(59_000)
    const ends = performance.now() + 30_000
    while (loads < 2 && performance.now() < ends) await cache.getOrSet('a', load)
    expect(loads).toBe(2)
    await expect.poll(() => cache.peek('a')?.freshForMs).toBeGreaterThan(50_000)
  })

  test('is aborted only when no call is waiting for it any more', async () => {
    const cache = cluster.cache<string>('aborts')
    const calls = [new AbortController(), new AbortController()]
    const { promise, resolve } = later<string>()
    let signal: AbortSignal | undefined
    const load = (each: { signal: AbortSignal }) => {
      signal = each.signal
      return promise
    }
    const answers = calls.map((call) => cache.getOrSet('a', load, { signal: call.signal }))
    await expect.poll(() => signal).toBeDefined()
    calls[0]?.abort()
    await expect(answers[0]).rejects.toMatchObject({ code: 'aborted' })
    expect(signal?.aborted).toBe(false)
    calls[1]?.abort()
    await expect(answers[1]).rejects.toMatchObject({ code: 'aborted' })
    expect(signal?.aborted).toBe(true)
    resolve('late')
    expect(await cache.getOrSet('a', () => 'new')).toBe('new')
  })
})
