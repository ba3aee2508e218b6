// Tests the order in which one thread's changes reach a tier whose calls end when the test lets them.

import { setTimeout as sleep } from 'node:timers/promises'
import { describe, expect, test, vi } from 'vitest'
import { RingspunError } from '../../../dist/base/errors.js'
import { openShared } from '../helpers.js'

const cluster = await openShared({ threads: 0, nodes: 1 })
const tagged = { tags: ['team'] }
let caches = 0
/** Each change of the key 'a', with the rows that it leaves. */
const changes = [
  ['invalidate', (cache) => cache.invalidate('team', 'gone'), {}],
  ['clear', (cache) => cache.clear(), {}],
  ['delete', (cache) => cache.delete('a'), {}],
  ['set', (cache) => cache.set('a', 2), { a: 2 }],
]

/** A call whose name has been passed to `hold` takes effect only when the returned function is called. */
function open(overrides = {}, options = {}) {
  const rows = new Map()
  const calls: string[] = []
  const gates = new Map<string, Promise<void>>()
  const call = async (name: string, apply: () => void) => {
    calls.push(name)
    const gate = gates.get(name)
    gates.delete(name)
    await gate
    apply()
  }
  const tier = {
    get: async (key) => rows.get(key),
    set: (key, value, { tags }) => call(`set ${value}`, () => rows.set(key, { value, tags })),
    delete: (key) => call(`delete ${key}`, () => rows.delete(key)),
    invalidate: (tags) =>
      call('invalidate', () => {
        for (const [key, row] of rows)
          if (!tags || row.tags.some((tag) => tags.includes(tag))) rows.delete(key)
      }),
    ...overrides,
  }
  const hold = (name: string) => {
    let release = () => {}
    gates.set(name, new Promise((resolve) => (release = resolve)))
    return release
  }
  const sent = (name: string) => vi.waitUntil(() => calls.includes(name), { interval: 5, timeout: 20_000 })
  const stored = () => Object.fromEntries(Array.from(rows, ([key, { value }]) => [key, value]))
  return { cache: cluster.cache(`ordered-${++caches}`, { tier, ...options }), calls, hold, sent, stored }
}

describe.concurrent('a write-through tier', () => {
  test('receives sets and the invalidations that cover them in call order', async () => {
    const { cache, calls, stored } = open()
    await Promise.all([
      cache.set('a', 1, tagged),
      cache.set('a', 2, tagged),
      cache.invalidate('team', 'gone'),
      cache.set('b', 3, tagged),
    ])
    expect(calls).toEqual(['set 1', 'set 2', 'invalidate', 'set 3'])
    expect([stored(), cache.peek('a'), cache.peek('b')?.value]).toEqual([{ b: 3 }, undefined, 3])
  })

  test('receives an invalidation without waiting for a set that it does not cover', async () => {
    const { cache, calls, hold } = open()
    const release = hold('set 1')
    const pending = [cache.set('a', 1), cache.invalidate('team'), cache.set('b', 2)]
    await Promise.all(pending.slice(1))
    expect(calls.toSorted()).toEqual(['invalidate', 'set 1', 'set 2'])
    release()
    await Promise.all(pending)
  })

  test.each(changes)('receives a later %s only when a slow set has ended', async (_name, change, result) => {
    const { cache, calls, hold, sent, stored } = open()
    const release = hold('set 1')
    const slow = cache.set('a', 1, tagged)
    await sent('set 1')
    const changed = change(cache)
    await sleep(1_300)
    expect(calls).toEqual(['set 1'])
    release()
    await Promise.all([slow, changed])
    expect([calls.length, stored(), await cache.get('a')]).toEqual([2, result, result.a])
  })

  test.each(changes)(
    "receives a later %s only when a load's write has ended",
    async (_name, change, result) => {
      const { cache, calls, hold, sent, stored } = open()
      const release = hold('set 1')
      await cache.getOrSet('a', () => 1, tagged)
      await sent('set 1')
      const changed = change(cache)
      await sleep(1_300)
      expect(calls).toEqual(['set 1'])
      release()
      await changed
      expect([stored(), await cache.get('a')]).toEqual([result, result.a])
    },
  )

  test("that hangs has its call aborted, and fails the key's changes until that call has settled", async () => {
    const signals: AbortSignal[] = []
    let settle = () => {}
    const set = (_key, _value, _options, signal) => {
      signals.push(signal)
      return new Promise<void>((resolve) => (settle = resolve))
    }
    const { cache, calls } = open({ set })
    const results = await Promise.allSettled([cache.set('a', 1), cache.delete('a'), cache.clear()])
    expect(results).toMatchObject(
      Array(3).fill({ reason: { code: 'tier-failed', outcome: 'indeterminate' } }),
    )
    // The other entries must not outlive an invalidation because of one key.
    expect([signals.map(({ aborted }) => aborted), calls]).toEqual([[true], ['invalidate']])
    await cache.delete('b')
    expect(await cache.getOrSet('a', () => 2)).toBe(2)
    const deleted = cache.delete('a')
    settle()
    await deleted
    expect([signals.length, calls]).toEqual([1, ['invalidate', 'delete b', 'delete a']])
  }, 60_000)

  test('receives no change again that is repeated for another holder', async () => {
    const { cache, calls, stored } = open()
    let checks = 0
    vi.spyOn(cache, 'hasNewHolder').mockImplementation(() => checks++ % 2 === 0)
    await cache.invalidate('team', 'gone')
    await cache.delete('a')
    await cache.set('a', 2, tagged)
    expect([checks, calls, stored()]).toEqual([6, ['invalidate', 'delete a', 'set 2'], { a: 2 }])
  })

  test('is not read for a key whose removal is in flight', async () => {
    const { cache, hold, sent, stored } = open()
    await cache.set('a', 1, { ttl: 1 })
    const release = hold('delete a')
    const deleted = cache.delete('a')
    await sent('delete a')
    await expect.poll(() => cache.peek('a')).toBeUndefined()
    expect([stored(), await cache.get('a')]).toEqual([{ a: 1 }, undefined])
    release()
    await deleted
  })

  test('holds up no load while it removes a value that was invalidated during its write', async () => {
    const { cache, hold, sent } = open()
    const [release] = [hold('set 1'), hold('delete a')]
    await cache.getOrSet('a', () => 1, tagged)
    const invalidated = cache.invalidate('team', 'gone')
    release()
    await Promise.all([invalidated, sent('delete a')])
    expect(await cache.getOrSet('a', () => 2)).toBe(2)
  })

  test('receives the value of a forced load after a slow write of its key', async () => {
    const { cache, hold, calls, stored } = open()
    const release = hold('set 1')
    await cache.getOrSet('a', () => 1)
    const forced = cache.getOrSet('a', () => 2, { mode: 'load' })
    expect([
      await cache.getOrSet('a', () => 3),
      await cache.getOrSet('b', () => 4, { mode: 'load' }),
    ]).toEqual([1, 4])
    release()
    expect(await forced).toBe(2)
    await expect.poll(stored).toEqual({ a: 2, b: 4 })
    expect(calls).toEqual(['set 1', 'set 4', 'set 2'])
  })

  test('that hangs fails no forced load, and an aborted one leaves its key free', async () => {
    const { cache, hold, stored } = open()
    const release = hold('set 1')
    await cache.getOrSet('a', () => 1)
    const aborted = cache.getOrSet('a', () => 2, { mode: 'load', signal: AbortSignal.timeout(50) })
    await expect(aborted).rejects.toMatchObject({ code: 'aborted' })
    expect(await cache.getOrSet('a', () => 3, { mode: 'load' })).toBe(3)
    release()
    await cache.set('a', 4)
    expect(stored()).toEqual({ a: 4 })
  }, 60_000)

  test('receives values as they were at the call', async () => {
    const seen = []
    const { cache } = open({ set: (_key, value) => sleep(20).then(() => void seen.push({ ...value })) })
    const page = { title: 'Home' }
    const stored = [cache.set('a', page), cache.getOrSet('b', () => page)]
    await vi.waitUntil(() => cache.peek('b'), { interval: 1, timeout: 20_000 })
    page.title = 'Changed'
    await Promise.all(stored)
    await expect.poll(() => seen).toEqual([{ title: 'Home' }, { title: 'Home' }])
  })

  test('receives a set without waiting for an invalidation once another one covers it', async () => {
    const { cache, calls, hold, sent } = open()
    const release = hold('invalidate')
    const first = cache.invalidate('team')
    const set = cache.set('a', 1, tagged)
    await sent('invalidate')
    await Promise.all([set, cache.invalidate('team')])
    expect(calls).toEqual(['invalidate', 'set 1', 'invalidate'])
    release()
    await first
  })

  test('that answers one call after another fails no change, however long its queue is', async () => {
    const { cache, calls, hold } = open()
    const releases = Array.from({ length: 8 }, (_, at) => hold(`set ${at}`))
    const changes = [...releases.map((_, at) => cache.set(`key-${at}`, at, tagged)), cache.invalidate('team')]
    for (const release of releases) await sleep(800).then(release)
    await Promise.all(changes)
    expect(calls.slice(8)).toEqual(['invalidate'])
  }, 60_000)

  test('makes a failure indeterminate, because the old value is gone', async () => {
    const { cache } = open({ set: () => Promise.reject(new RingspunError('unavailable', 'down')) })
    await expect(cache.set('a', 1)).rejects.toMatchObject({ code: 'unavailable', outcome: 'indeterminate' })
    await expect(cache.set('', 1)).rejects.toMatchObject({ outcome: 'refused' })
  })
})

describe.concurrent('a write-behind tier', () => {
  const behind = { writes: { behind: 1 } }

  test('delays no set behind a slow invalidation, and receives its value afterwards', async () => {
    const { cache, calls, hold, stored } = open(behind)
    const release = hold('invalidate')
    const invalidated = cache.invalidate('team', 'gone')
    await cache.set('a', 1, tagged)
    await sleep(1_300)
    expect(calls).toEqual(['invalidate'])
    release()
    await invalidated
    expect(await cache.get('a')).toBe(1)
    await expect.poll(stored).toEqual({ a: 1 })
  })

  test('does not fall back to a value without the tag when a buffered one is invalidated', async () => {
    const { cache, sent, stored } = open(behind)
    await cache.set('a', 1)
    await sent('set 1')
    await cache.set('a', 2, tagged)
    await cache.invalidate('team', 'gone')
    expect([stored(), await cache.get('a')]).toEqual([{}, undefined])
  })

  test.each(changes)(
    'ends with the result of a %s that follows a slow flush',
    async (_name, change, result) => {
      const { cache, calls, hold, sent, stored } = open(behind)
      const release = hold('set 1')
      await cache.set('a', 1, tagged)
      await sent('set 1')
      const changed = change(cache)
      await sleep(1_300)
      expect(calls).toEqual(['set 1'])
      release()
      await changed
      await expect.poll(() => [calls.length, stored()]).toEqual([2, result])
    },
  )

  test.each([
    ['delete a', (cache) => cache.delete('a')],
    ['invalidate', (cache) => cache.clear()],
  ])('is not read for a discarded value until "%s" has ended', async (call, change) => {
    const { cache, hold, sent } = open({ writes: { behind: 50 } })
    await cache.set('a', 1)
    await sent('set 1')
    const release = hold(call)
    await cache.set('a', 2, { ttl: 1 })
    const changed = change(cache)
    await sleep(5)
    expect(await cache.get('a')).toBeUndefined()
    release()
    await changed
  })

  test('receives a value that has waited for a hung call, however long that takes', async () => {
    const { cache, calls, hold, sent, stored } = open(behind)
    const release = hold('set 1')
    await cache.set('a', 1)
    await sent('set 1')
    await cache.set('a', 2)
    await sleep(6_000)
    release()
    await sent('set 2')
    expect([calls, stored()]).toEqual([['set 1', 'set 2'], { a: 2 }])
  }, 60_000)

  test('ends with the value of a forced load, not with the buffered one that it replaces', async () => {
    const { cache, calls, stored } = open({ writes: { behind: 3_600_000 } })
    await Promise.all([cache.set('a', 1), cache.set('b', 3)])
    await cache.getOrSet('a', () => 2, { mode: 'load' })
    await expect.poll(stored).toEqual({ a: 2 })
    expect(calls).toEqual(['set 1', 'set 2'])
  })

  test('lets each of several forced loads in one millisecond call its loader', async () => {
    const { cache } = open({ writes: { behind: 3_600_000 } })
    for (let round = 0; round < 200; round++)
      expect(await cache.getOrSet('a', () => round, { mode: 'load' })).toBe(round)
  })

  test('receives a loaded value at once, because other threads cannot cancel a buffered one', async () => {
    const { cache, stored } = open({ writes: { behind: 3_600_000 } })
    await cache.getOrSet('a', () => 1)
    await expect.poll(stored).toEqual({ a: 1 })
  })
})
