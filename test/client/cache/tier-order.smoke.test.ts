// Tests the order in which one thread's changes reach a tier whose calls end when the test lets them.

import { setTimeout as sleep } from 'node:timers/promises'
import { describe, expect, test, vi } from 'vitest'
import { RingspunError } from '../../../dist/base/errors.js'
import { openShared } from '../helpers.js'

const cluster = await openShared({ threads: 0, nodes: 1 })
const tagged = { tags: ['team'] }
let caches = 0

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
    await new Promise(setImmediate)
    expect(calls.toSorted()).toEqual(['invalidate', 'set 1', 'set 2'])
    release()
    await Promise.all(pending)
  })

  test.each([
    ['invalidate', (cache) => cache.invalidate('team', 'gone')],
    ['clear', (cache) => cache.clear()],
    ['delete', (cache) => cache.delete('a')],
    ['set', (cache) => cache.set('a', 2)],
  ])('does not keep a slow set that a later %s has passed', async (_name, change) => {
    const { cache, hold, sent, stored } = open()
    const release = hold('set 1')
    const slow = cache.set('a', 1, tagged)
    await sent('set 1')
    await change(cache)
    release()
    await slow
    expect([stored(), await cache.get('a')]).toEqual([{}, undefined])
  })

  test('that is the only copy keeps the last value of a key whose order is in doubt', async () => {
    const { cache, calls, hold, sent, stored } = open({ invalidate: async () => {} })
    const releases = [hold('set 1'), hold('set 2')]
    const slow = [cache.set('a', 1), cache.set('b', 2, tagged)]
    await sent('set 2')
    await Promise.all([cache.set('a', 3), cache.invalidate('team')])
    for (const release of releases) release()
    await Promise.all(slow)
    expect([stored(), calls.filter((call) => call.startsWith('delete'))]).toEqual([{ a: 3, b: 2 }, []])
  })

  test('receives one repair for each slow set, even if the repairs overlap', async () => {
    const set = (_key, value, { tags }) => sleep(tags[0] === 'team' ? 2_600 - 1_000 * value : 300)
    const { cache, calls } = open({ set })
    await Promise.all([cache.set('a', 0, tagged), cache.set('a', 1, tagged), cache.invalidate('team')])
    expect(calls.length).toBeLessThanOrEqual(3)
  })

  test('receives a repair that is no stronger than the invalidation, with the expiry of the value', async () => {
    const seen = []
    const set = (_key, _value, { expiresAt }) => sleep(seen.push(expiresAt) === 1 ? 1_500 : 0)
    const { cache } = open({ set, invalidate: async (_tags, how) => void seen.push(how) })
    await Promise.all([cache.set('a', 1, tagged), cache.invalidate('team')])
    expect(seen.filter((each) => each !== seen[0])).not.toContain('gone')
    expect(seen.filter((each) => typeof each === 'number' && each !== seen[0])).toEqual([])
  })

  test("does not keep a load's slow write that a delete has passed", async () => {
    const { cache, calls, hold, sent, stored } = open()
    const release = hold('set 1')
    const loaded = cache.getOrSet('a', () => 1)
    await sent('set 1')
    await Promise.all([loaded, cache.delete('a')])
    release()
    await vi.waitUntil(() => calls.length === 3, { timeout: 10_000 })
    await expect.poll(stored).toEqual({})
  })

  test("does not receive a load's slow write again after an invalidation has passed it", async () => {
    const { cache, calls, hold, stored } = open()
    const release = hold('set 1')
    await cache.getOrSet('a', () => 1, tagged)
    await sleep(1_500)
    await cache.invalidate('team', 'gone')
    release()
    await vi.waitUntil(() => calls.length > 2, { timeout: 10_000 })
    await expect.poll(stored).toEqual({})
    expect(calls.filter((call) => call === 'set 1')).toHaveLength(1)
  })

  test('serves no repaired value whose invalidation has failed', async () => {
    const invalidate = async (tags) => {
      if (tags[0] !== 'team') throw new Error('connection reset')
    }
    const { cache, hold, sent } = open({ invalidate })
    const release = hold('set 1')
    const slow = cache.set('a', 1, tagged)
    await sent('set 1')
    await cache.invalidate('team', 'gone')
    release()
    await expect(slow).rejects.toThrow('connection reset')
    expect(await cache.get('a')).toBeUndefined()
  })

  test('keeps a later set when an invalidation is repeated for another holder', async () => {
    const { cache, calls, stored } = open()
    vi.spyOn(cache, 'hasNewHolder').mockImplementation(() => calls.length === 1)
    await Promise.all([cache.invalidate('team', 'gone'), cache.set('a', 2, tagged)])
    expect([calls, stored()]).toEqual([['invalidate', 'invalidate', 'set 2'], { a: 2 }])
  })

  test('keeps a later set when it repairs one that an invalidation has passed', async () => {
    const { cache, hold, stored } = open()
    const release = hold('set 1')
    const slow = cache.set('a', 1, tagged)
    await cache.clear()
    await cache.set('b', 2, tagged)
    release()
    await slow
    expect(stored()).toEqual({ b: 2 })
  })

  test('does not keep a waiting set that an invalidation has passed, nor the previous value', async () => {
    const { cache, stored } = open()
    await cache.set('a', 0)
    let resume = () => {}
    const revoked = new Promise((resolve) => (resume = resolve))
    const forbid = vi
      .spyOn(cache.context.tables.leases, 'forbidStoring')
      .mockImplementationOnce(() => revoked)
    const waiting = cache.set('a', 1, tagged)
    forbid.mockRestore()
    await cache.invalidate('team', 'gone')
    resume()
    await waiting
    expect([stored(), await cache.get('a')]).toEqual([{}, undefined])
  })

  test('is not read while it holds a value that is being removed', async () => {
    const { cache, calls, hold, stored } = open()
    const release = hold('set 1')
    const slow = cache.set('a', 1, tagged)
    await cache.invalidate('team', 'gone')
    const finish = hold('set 1')
    release()
    await vi.waitUntil(() => calls.length === 3)
    expect([stored(), await cache.get('a')]).toEqual([{ a: 1 }, undefined])
    finish()
    await slow
  })

  test('receives a set without waiting for an invalidation once another one covers it', async () => {
    const { cache, calls, hold } = open()
    const release = hold('invalidate')
    const first = cache.invalidate('team')
    const set = cache.set('a', 1, tagged)
    await new Promise(setImmediate)
    const second = cache.invalidate('team')
    await new Promise(setImmediate)
    expect(calls).toEqual(['invalidate', 'set 1', 'invalidate'])
    release()
    await Promise.all([first, set, second])
  })

  test('that answers one call after another is not passed, however long its queue is', async () => {
    const { cache, calls, hold } = open()
    const releases = Array.from({ length: 8 }, (_, at) => hold(`set ${at}`))
    const changes = [...releases.map((_, at) => cache.set(`key-${at}`, at, tagged)), cache.invalidate('team')]
    for (const release of releases) await sleep(200).then(release)
    await Promise.all(changes)
    expect(calls.slice(8)).toEqual(['invalidate'])
  })

  test('lets a passed set return before the next, which is then written again', async () => {
    const { cache, calls, hold, sent } = open()
    const releases = [hold('set 1'), hold('set 2')]
    const sets = [cache.set('a', 1), cache.set('a', 2)]
    await sent('set 2')
    releases[0]()
    await sets[0]
    expect(await cache.get('a')).toBe(1)
    releases[1]()
    await sets[1]
    expect([calls, await cache.get('a')]).toEqual([['set 1', 'set 2', 'set 2'], 2])
  })

  test('makes a failure indeterminate, because the old value is gone', async () => {
    const { cache } = open({ set: () => Promise.reject(new RingspunError('unavailable', 'down')) })
    await expect(cache.set('a', 1)).rejects.toMatchObject({ code: 'unavailable', outcome: 'indeterminate' })
    await expect(cache.set('', 1)).rejects.toMatchObject({ outcome: 'refused' })
  })
})

describe.concurrent('a write-behind tier', () => {
  const behind = { writes: { behind: 1 } }

  test('receives a set that follows an invalidation, also a slow one', async () => {
    const { cache, calls, hold, stored } = open(behind)
    const release = hold('invalidate')
    const changes = [cache.invalidate('team', 'gone'), cache.set('a', 1, tagged)]
    await sleep(1_300)
    expect(calls).toEqual(['invalidate'])
    release()
    await Promise.all(changes)
    expect(cache.peek('a')?.value).toBe(1)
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

  test.each([
    ['delete', (cache) => cache.delete('a'), 'delete a', {}],
    ['clear', (cache) => cache.clear(), 'invalidate', {}],
    ['set', (cache) => cache.set('a', 2), 'set 2', { a: 2 }],
  ])('ends with the result of a %s that has passed a slow flush', async (_name, change, call, result) => {
    const { cache, calls, hold, sent, stored } = open(behind)
    const release = hold('set 1')
    await cache.set('a', 1)
    await sent('set 1')
    await change(cache)
    await sent(call)
    release()
    await vi.waitUntil(() => calls.length >= 3)
    await expect.poll(stored).toEqual(result)
  })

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

  test('receives a value again at the next flush if it has not responded', async () => {
    const { cache, hold, sent, stored } = open(behind)
    hold('set 1')
    await cache.set('a', 1)
    await sent('set 1')
    await cache.set('b', 2)
    await expect.poll(stored, { timeout: 20_000 }).toEqual({ a: 1, b: 2 })
  })
})
