// Tests a cache in a single thread: the results of each method, and the arguments that it refuses.

import { describe, expect, test } from 'vitest'
import type { Cache } from '../../../dist/index.js'
import { expectRefused, openShared, openSmall } from '../helpers.js'

const cluster = await openShared()

const never = () => {
  throw new Error('no load is needed')
}

describe('a cache', () => {
  test('lets a loader wrap its argument', async () => {
    const load = (argument) =>
      [new Proxy(argument, {}), Object.create(argument)].map(({ signal }) => signal.aborted)
    expect(await cluster.cache('wrapped').getOrSet('k', load)).toEqual([false, false])
  })

  test('loads a key once, and then serves it from memory', async () => {
    const cache = cluster.cache<{ city: string }>('users')
    let loads = 0
    const load = () => ({ city: `Oslo ${++loads}` })
    const all = await Promise.all([cache.getOrSet('ann', load), cache.getOrSet('ann', load)])
    expect(all).toEqual([{ city: 'Oslo 1' }, { city: 'Oslo 1' }])
    expect(all[0]).not.toBe(all[1])
    expect(await cache.getOrSet('ann', never)).toEqual({ city: 'Oslo 1' })
    // Right after startup, shared-memory reads may not be available yet.
    await expect.poll(() => cache.peek('ann')).toMatchObject({ value: { city: 'Oslo 1' }, state: 'fresh' })
    expect(await cache.get('ann')).toEqual({ city: 'Oslo 1' })
    const { hits, joined, ...others } = cache.stats()
    expect(others).toMatchObject({ misses: 1, loads: 1, loadFailures: 0 })
    // The second call joins the load, or counts as a hit if its read returns after the value was stored.
    expect(hits + joined).toBe(3)
  })

  test('stores null, strings and bytes unchanged', async () => {
    const cache = cluster.cache('values')
    for (const value of [null, 'text', Buffer.from('bytes'), 0, false, [1, { two: 2 }]]) {
      expect(await cache.getOrSet(`key of ${typeof value} ${value}`, () => value)).toEqual(value)
      expect(await cache.getOrSet(`key of ${typeof value} ${value}`, never)).toEqual(value)
    }
  })

  test("returns a copy of an object to each call, or one frozen object with values 'shared'", async () => {
    const own = cluster.cache<{ roles: string[] }>('roles')
    const shared = cluster.cache<{ roles: string[]; since?: Date }>('roles', { values: 'shared' })
    const first = await shared.getOrSet('ann', () => ({ roles: ['admin'] }))
    expect(() => first.roles.push('other')).toThrow(TypeError)
    const isSame = () => {
      const [one, other] = [shared.peek('ann'), shared.peek('ann')]
      return one !== undefined && one.value === other?.value
    }
    await expect.poll(isSame).toBe(true)
    expect(() => shared.peek('ann')?.value.roles.push('other')).toThrow(TypeError)
    own.peek('ann')?.value.roles.push('other')
    expect(own.peek('ann')?.value).toEqual({ roles: ['admin'] })
    await own.set('ann', { roles: ['guest'] })
    expect((await shared.get('ann'))?.roles).toEqual(['guest'])
    // A Date cannot be frozen, so each call gets a copy.
    await shared.set('bob', { roles: [], since: new Date(0) })
    for (let call = 0; call < 3; call++) {
      const bob = await shared.get('bob')
      expect(bob?.since).toEqual(new Date(0))
      bob?.since?.setTime(1)
    }
    await expectRefused(() => cluster.cache('roles', { values: 'mine' as 'own' }), 'option-invalid')
  })

  test('removes entries by key, by tag and all at once', async () => {
    const cache = cluster.cache<string>('pages')
    const setAll = async () => {
      await cache.set('a', 'A', { tags: ['news', 'ann'] })
      await cache.getOrSet('b', (load) => {
        load.keep({ tags: ['news'] })
        return 'B'
      })
      // On a busy machine, the value may be stored shortly after the call returns.
      await expect.poll(() => cache.get('b')).toBeDefined()
      await cache.set('c', 'C')
    }
    const found = async () => [await cache.get('a'), await cache.get('b'), await cache.get('c')]
    await setAll()
    expect(await found()).toEqual(['A', 'B', 'C'])
    expect([await cache.delete('c'), await cache.delete('c')]).toEqual([true, false])
    expect(await found()).toEqual(['A', 'B', undefined])
    await cache.invalidate('ann')
    expect(await found()).toEqual([undefined, 'B', undefined])
    await cache.invalidate(['news', 'other'])
    expect(await found()).toEqual([undefined, undefined, undefined])
    await setAll()
    await cache.clear()
    expect(await found()).toEqual([undefined, undefined, undefined])
    await setAll()
    expect(await found()).toEqual(['A', 'B', 'C'])
  })

  test('has namespaces with separate keys, which can be cleared separately', async () => {
    const cache = cluster.cache<string>('tenants')
    const parts = [
      cache,
      cache.namespace('a'),
      cache.namespace('a').namespace('b'),
      cache.namespace('b'),
    ] as Cache<string>[]
    for (const [index, part] of parts.entries()) await part.set('key', `value ${index}`)
    // A key that resembles a namespaced key does not belong to that namespace.
    await cache.set('\0a\0key', 'other')
    await cache.set(Buffer.from('\0\0a\0key'), 'bytes')
    const found = () => Promise.all(parts.map((part) => part.get('key')))
    expect(await found()).toEqual(['value 0', 'value 1', 'value 2', 'value 3'])
    expect(await cache.get(Buffer.from('\0a\0key'))).toBe('other')
    await (parts[1] as Cache<string>).clear()
    expect(await found()).toEqual(['value 0', undefined, undefined, 'value 3'])
    await cache.clear()
    expect(await found()).toEqual([undefined, undefined, undefined, undefined])
  })

  test('loads many keys with one loader call', async () => {
    const cache = cluster.cache<string>('many')
    await cache.set('b', 'old b')
    const asked: (readonly string[])[] = []
    const load = async (keys: readonly string[]) => {
      // The keys arrive in the order in which this thread acquired their leases.
      asked.push([...keys].sort())
      return keys.map((key) => `new ${key}`)
    }
    expect(await cache.getOrSetMany(['a', 'b', 'c', 'a'], load)).toEqual(['new a', 'old b', 'new c', 'new a'])
    expect(await cache.getOrSetMany(['c', 'd'], load)).toEqual(['new c', 'new d'])
    expect(await cache.getOrSetMany([], load)).toEqual([])
    expect(asked).toEqual([['a', 'c'], ['d']])
    await expectRefused(() => cache.getOrSetMany(['x', 'y'], () => ['only one']), 'loader-empty')
  })

  test('caches functions by their arguments', async () => {
    const cache = cluster.cache('functions')
    let calls = 0
    const add = cache.cached((...numbers: (number | undefined | null)[]) => `${numbers} ${++calls}`, {
      name: 'add',
    })
    expect([await add(1, 2), await add(1, 2), await add(2, 1)]).toEqual(['1,2 1', '1,2 1', '2,1 2'])
    expect([await add(undefined), await add(null), await add()]).toEqual([' 3', ' 4', ' 5'])
    expect(await add.delete(1, 2)).toBe(true)
    expect(await add(1, 2)).toBe('1,2 6')
  })

  test('refuses invalid arguments without any effect', async () => {
    const cache = cluster.cache<unknown>('wrong')
    expectThrown(() => cluster.cache('no/name'), 'bucket-invalid')
    expectThrown(() => cluster.cache('a', { tll: 1 } as object), 'option-unknown')
    expectThrown(() => cluster.cache('a', { ttl: -1 }), 'option-invalid')
    expectThrown(() => cluster.bucket('@cache:wrong'), 'bucket-invalid')
    expectThrown(() => cache.namespace(''), 'bucket-invalid')
    await expectRefused(() => cache.getOrSet('', never), 'key-empty')
    await expectRefused(() => cache.getOrSet('a', 'value' as never), 'option-invalid')
    await expectRefused(() => cache.getOrSet('a', never, { tags: 'a' as never }), 'option-invalid')
    await expectRefused(() => cache.getOrSet('a', () => new Map()), 'value-invalid')
    await expectRefused(() => cache.getOrSet('b', () => undefined), 'loader-empty')
    await expectRefused(() => cache.set('c', 'x'.repeat(3_000_000)), 'value-too-large')
    expect(cluster.buckets()).toEqual([])
  })
})

function expectThrown(act: () => unknown, code: string): void {
  expect(act).toThrow(expect.objectContaining({ code }))
}

test('shared values that consist of many small arrays are decoded once', async () => {
  const cache = (await openSmall({ threads: 0, nodes: 1 })).cache('maps', { values: 'shared' })
  for (const [length, fraction] of [
    [14_000, 0.5],
    [100_000, 0],
  ] as const) {
    await cache.set(
      'map',
      Array.from({ length }, (_, at) => [(at % 100) + fraction, fraction]),
    )
    for (let read = 0; read < 3; read++) await cache.get('map')
    expect(new Set([await cache.get('map'), await cache.get('map')]).size).toBe(1)
  }
})
