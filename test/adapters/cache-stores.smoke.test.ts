// The rules of Keyv, BentoCache and unstorage hold on a cache: lifetimes, call order, namespaces, failed
// writes and listings.

import { setImmediate } from 'node:timers/promises'
import { Keyv } from 'keyv'
import { describe, expect, onTestFinished, test, vi } from 'vitest'
import { prefixDepthMax } from '../../dist/adapters/cache-store.js'
import { unstorageDriver } from '../../dist/adapters/unstorage.js'
import { randomBelow, seededRandom } from '../../dist/base/random.js'
import { clock } from '../../dist/client/testing/testing.js'
import type { CacheOptions } from '../../dist/index.js'
import { expectRefused, openShared, openSmall } from '../client/helpers.js'
import { all } from '../runtime/threads/cluster-helpers.js'
import { runs } from '../support/runs.js'
import { adapters, libraries, SlowTier } from './cache-stores.js'

const valueBytesMax = 4_096
const tooLarge = 'x'.repeat(2 * valueBytesMax)
const hour = 3_600_000
const cluster = await openShared({ threads: 0, valueBytesMax })
const otherHost = await openShared({ threads: 0 })
let caches = 0

const newCache = (options: CacheOptions<unknown> = {}) => cluster.cache(`cache-${++caches}`, options)

function captureWarnings(): () => string {
  const warning = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
  onTestFinished(() => warning.mockRestore())
  return () => warning.mock.calls.map(([text]) => text).join('\n')
}

describe.each(libraries)('%s on a cache', (library) => {
  const adapt = adapters[library]

  test("a lifetime is exact on every host, whatever the cache's jitter, stale and grace", async () => {
    const options = { ttl: 1, jitter: 1, stale: hour, grace: hour, tier: new SlowTier() }
    const cache = newCache(options)
    const [here, there] = [adapt(cache), adapt(otherHost.cache(cache.name, { ...options, jitter: 0 }))]
    await here.set('key', 'value', hour)
    // Without the tier's copy, an early expiry would be a miss.
    expect(await there.get('key')).toBe('value')
    options.tier.entries.clear()
    // Real time passes too, so leave a minute for it.
    clock.advance(hour - 60_000)
    expect([await here.get('key'), await there.get('key')]).toEqual(['value', 'value'])
    clock.advance(60_001)
    expect([await here.get('key'), await there.get('key')]).toEqual([undefined, undefined])
  })

  test('an entry without a lifetime does not expire, and a negative lifetime removes the key', async () => {
    const store = adapt(newCache())
    const lifetimes = [undefined, 0, Number.POSITIVE_INFINITY, Number.MAX_SAFE_INTEGER]
    for (const ttl of lifetimes) await store.set(`key ${ttl}`, 'value', ttl)
    clock.advance(hour)
    for (const ttl of lifetimes) expect(await store.get(`key ${ttl}`)).toBe('value')
    await store.set('key 0', 'new', -1_000)
    expect(await store.get('key 0')).toBeUndefined()
  })

  test('a value that cannot be stored warns and leaves no older one, but a later set is kept', async () => {
    const warnings = captureWarnings()
    const cache = newCache()
    const [store, reader] = [adapt(cache), adapt(cluster.cache(cache.name))]
    await store.set('key', 'old')
    expect(await store.set('key', tooLarge)).toBeFalsy()
    expect(await reader.get('key')).toBeUndefined()
    expect(warnings()).toContain('could not write to its cache')

    await store.set('key', 'old')
    const calls = [store.set('key', tooLarge).catch(() => {}), store.get('key'), store.set('key', 'new')]
    expect((await Promise.all(calls))[1]).toBeUndefined()
    expect(await reader.get('key')).toBe('new')
  })

  test('a set that the tier refuses leaves no older value in the tier', async () => {
    captureWarnings()
    const tier = new SlowTier()
    const store = adapt(newCache({ tier }))
    await store.set('key', 'old')
    tier.refusesSets = true
    await expect(store.set('key', 'new')).rejects.toThrow()
    expect(await store.get('key')).toBeUndefined()
    await expect.poll(() => tier.entries.size).toBe(0)
  })

  test('reads see unawaited changes while the tier hangs', async () => {
    const tier = new SlowTier()
    const store = adapt(newCache({ tier }))
    for (const key of ['a', 'b']) await store.set(key, 'old')
    let resume = () => {}
    tier.gate = new Promise<void>((resolve) => {
      resume = resolve
    })
    const changes = [store.clear(), store.set('a', 'new')]
    const read = () => Promise.all([store.get('a'), store.get('b')])
    expect(await read()).toEqual(['new', undefined])
    resume()
    await Promise.all(changes)
    expect(await read()).toEqual(['new', undefined])
  })

  test('a read sees an unawaited change made through another object of the same cache only', async () => {
    const tier = new SlowTier()
    const cache = newCache({ tier })
    const [store, reader] = [adapt(cache), adapt(cluster.cache(cache.name, { tier }))]
    const stranger = adapt(cache.namespace('other'))
    await store.set('key', 'old')
    const [, ...read] = await Promise.all([store.set('key', 'new'), reader.get('key'), stranger.get('key')])
    expect(read).toEqual(['new', undefined])
  })

  test('calls on a promise of a cache keep their order, and count in its statistics', async () => {
    const cache = newCache()
    const store = adapt(setImmediate(cache))
    const calls = [
      store.set('a', 'old'),
      store.clear(),
      store.set('b', 'new'),
      store.get('a'),
      store.get('b'),
    ]
    expect((await Promise.all(calls)).slice(-2)).toEqual([undefined, 'new'])
    const { hits, misses } = cache.stats()
    for (const key of ['a', 'b', 'b']) await store.get(key)
    expect(cache.stats()).toMatchObject({ hits: hits + 2, misses: misses + 1 })
  })
})

test.each(['keyv', 'bentocache'] as const)('namespaces of %s stay apart in any spelling', async (library) => {
  const long = 'n'.repeat(70_000)
  const names = [
    undefined,
    'a',
    'a:',
    'a::',
    'a:b',
    'a b',
    'a/',
    'ä',
    '\0',
    '\ud800',
    '\ud801',
    long,
    `${long}!`,
  ]
  const cache = newCache()
  await cache.set('key', 'own')
  const stores = names.map((name) => adapters[library](cache, name))
  const keys = ['key', ':key', 'b:key']
  for (const [at, store] of stores.entries()) for (const key of keys) await store.set(key, `${at} ${key}`)
  for (const [at, store] of stores.entries()) {
    for (const key of keys) expect(await store.get(key)).toBe(`${at} ${key}`)
    await store.clear()
    for (const key of keys) expect(await store.get(key)).toBeUndefined()
  }
  expect(await cache.get('key')).toBe('own')
})

test("clearing one of BentoCache's namespaces leaves the others, however long or deep they are", async () => {
  const root = adapters.bentocache(newCache())
  const [long, deep] = ['n'.repeat(1_000), 'd:'.repeat(prefixDepthMax - 1)]
  const names = ['', 'ä', 'ö', `${long}1`, `${long}2`, `${deep}1`, `${deep}2`, 'e:'.repeat(100)]
  for (const name of names) await root.set(`${name}:key`, 'value')
  for (const name of names) {
    expect(await root.namespace(name).get('key')).toBe('value')
    await root.namespace(name).clear()
    expect(await root.get(`${name}:key`)).toBeUndefined()
  }
})

test.each([false, true])('random unawaited calls match a model (with a tier: %s)', async (hasTier) => {
  captureWarnings()
  const random = seededRandom(1)
  const pick = <T>(choices: readonly T[]) => choices[randomBelow(random, choices.length)] as T
  const store = adapters.bentocache(newCache(hasTier ? { tier: new SlowTier() } : {}))
  const keys = ['a:1', 'a:2', 'b:1']
  const model = new Map<string, string>()
  /** A read may also see the changes that are called before it returns. */
  const running = new Set<{ key: string; allowed: unknown[] }>()
  const assign = (key: string, value?: string) => {
    if (value === undefined) model.delete(key)
    else model.set(key, value)
    for (const read of running) if (read.key === key) read.allowed.push(value)
    return key
  }
  const check = async (key: string, read: () => Promise<unknown>) => {
    const own = { key, allowed: [model.get(key)] }
    const reading = read()
    running.add(own)
    // A set that a later change cancels is never refused, so a read between the two may see its value.
    const value = await reading
    expect(own.allowed).toContain(value === tooLarge ? undefined : value)
    running.delete(own)
  }
  let count = 0
  const set = (key: string) => store.set(assign(key, `value ${++count}`), `value ${count}`)
  const calls = [
    set,
    set,
    (key: string) => store.set(assign(key), tooLarge).catch(() => {}),
    (key: string) => store.delete(assign(key)),
    (key: string) => check(key, () => store.pull(assign(key))),
    (key: string) => check(key, () => store.get(key)),
    () => store.namespace('a').clear(void ['a:1', 'a:2'].map((key) => assign(key))),
    () => store.clear(void keys.map((key) => assign(key))),
  ]
  for (let round = 0; round < runs(1_000); round++) {
    const started: Promise<unknown>[] = []
    for (let call = 0; call < 8; call++) {
      started.push(pick(calls)(pick(keys)))
      if (randomBelow(random, 3) === 0) await setImmediate()
    }
    await Promise.all(started)
    for (const key of keys) expect(await store.get(key), `round ${round}`).toBe(model.get(key))
  }
})

test("Keyv's batch calls and its deletes see unawaited changes", async () => {
  const store = adapters.keyv(newCache({ tier: new SlowTier() }))
  await store.setMany(['a', 'b', 'c'].map((key) => ({ key, value: key })))
  const changed = [store.set('a', 'new'), store.deleteMany(['c']), store.getMany(['a', 'b', 'c', 'd'])]
  expect(await Promise.all(changed)).toEqual([true, true, ['new', 'b', undefined, undefined]])
  const cleared = [store.clear(), store.set('d', 'new'), store.delete('d'), store.delete('b'), store.has('d')]
  expect((await Promise.all(cleared)).slice(2)).toEqual([true, false, false])
})

test('the Keyv store has the async methods without which Keyv 6 clears a namespace with a listing', async () => {
  const cache = newCache()
  for (const store of [adapters.keyv(cache), adapters.keyv(Promise.resolve(cache))]) {
    // Keyv 6 starts with this read.
    expect(Reflect.get(store, 'capabilities')).toBeUndefined()
    for (const method of [
      'get',
      'has',
      'hasMany',
      'set',
      'setMany',
      'delete',
      'deleteMany',
      'clear',
    ] as const)
      expect(store[method]?.constructor.name, method).toBe('AsyncFunction')
    await store.set('a', 'value')
    expect(await store.hasMany?.(['a', 'b'])).toEqual([true, false])
  }
})

test('Keyv 5 finds several keys at once, even if they start with its namespace', async () => {
  const stores = [newCache(), cluster.bucket('has-many', { conflicts: 'last-write-wins' })]
  for (const source of [...stores, ...stores.map(async (store) => store)]) {
    const keyv = new Keyv({ store: adapters.keyv(source), namespace: 'users' })
    for (const key of ['ann', 'users:bob']) await keyv.set(key, 'value')
    expect(await keyv.has(['ann', 'users:bob', 'cat'])).toEqual([true, true, false])
  }
})

test.each(libraries)('the first call of %s on a fulfilled promise is not overtaken', async (library) => {
  const closing = await openSmall({ threads: 0, conflicts: 'last-write-wins' })
  const sources = [closing.cache('cache'), closing.bucket('bucket')].map(async (store) => store)
  const unused = sources.map((source) => adapters[library](source))
  for (const source of sources) {
    const [reader, writer] = [adapters[library](source), adapters[library](source)]
    await reader.set('key', 'old')
    expect((await Promise.all([writer.set('key', 'new'), reader.get('key')]))[1]).toBe('new')
  }
  await Promise.all([...unused.map((store) => store.set('key', 'last')), closing.close()])
})

test('of two unawaited pulls, only the first receives the value', async () => {
  const store = adapters.bentocache(newCache())
  await store.set('key', 'value')
  expect(await Promise.all([store.pull('key'), store.pull('key')])).toEqual(['value', undefined])
})

test('closing the cluster does not lose an unawaited clear that follows other changes', async () => {
  const [closing, tier] = [await openSmall({ threads: 0 }), new SlowTier()]
  const store = adapters.bentocache(closing.cache('closing', { tier }))
  await store.set('key', 'old')
  const calls = [store.namespace('a').clear(), store.set('a:1', 'new'), store.clear()]
  await Promise.all([...calls, closing.close()])
  expect(tier.entries.size).toBe(0)
})

test('a listing of a cache with a tier fails and warns, and names a bucket as the remedy', async () => {
  const warnings = captureWarnings()
  const cache = newCache({ tier: new SlowTier() })
  for (const source of [cache, Promise.resolve(cache)])
    for (const list of [
      () => all(adapters.keyv(source).iterator()),
      () => unstorageDriver(source).getKeys(''),
    ])
      expect((await expectRefused(list, 'option-invalid')).remedy).toContain('cluster.bucket(')
  expect(warnings()).toMatch(
    /keyvStore could not serve a listing.*\nunstorageDriver could not serve a listing/,
  )
})
