// Tests `cache.cached`, which memoizes a function, and the messages with which it refuses invalid arguments.

import { expect, test } from 'vitest'
import { openCluster } from '../../runtime/threads/cluster-helpers.js'
import { errorOf, expectRefused, openShared } from '../helpers.js'

const cluster = await openShared()

test('equal arguments share one entry, regardless of property order', async () => {
  const cache = cluster.cache('arguments')
  let calls = 0
  const find = cache.cached(async (_: object) => ++calls, { name: 'find' })
  const day = new Date(0)
  expect(await find({ a: 1, b: [{ c: day, d: 3 }] })).toBe(1)
  expect(await find({ b: [{ d: 3, c: day }], a: 1 })).toBe(1)
  expect(await find({ b: [{ d: day, c: 3 }], a: 1 })).toBe(2)
  const cyclic: { self?: object } = {}
  cyclic.self = cyclic
  expect([await find(cyclic), await find(cyclic)]).toEqual([3, 4])
})

test('a cached function accepts a key function, a ttl and tags', async () => {
  const cache = cluster.cache('options', { jitter: 0 })
  let calls = 0
  const find = cache.cached(async (_: { id: string; trace: number }) => ++calls, {
    name: 'find',
    key: ({ id }) => id,
    ttl: 5_000,
    tags: ['users'],
  })
  expect([await find({ id: 'a', trace: 1 }), await find({ id: 'a', trace: 2 })]).toEqual([1, 1])
  await expect.poll(() => cache.peek('find(a)')).toBeDefined()
  expect(cache.peek('find(a)')?.freshForMs).toBeLessThanOrEqual(5_000)
  await cache.invalidate('users')
  expect(await find({ id: 'a', trace: 3 })).toBe(2)
})

test('a key function must return a value that distinguishes the arguments', async () => {
  const cache = cluster.cache('keys')
  const cachedBy = (key: unknown) =>
    cache.cached(async (id: unknown) => id, { name: 'find', key: key as () => string })
  for (const key of [() => undefined, async (id: string) => id, () => ({}), () => Number.NaN]) {
    await expectRefused(() => cachedBy(key)('a'), 'option-invalid')
    await expectRefused(() => cachedBy(key).delete('a'), 'option-invalid')
  }
  const find = cachedBy((id: number) => id)
  expect([await find(1), await find(2n), await find(1)]).toEqual([1, 2n, 1])
})

test('invalid options and tags are refused with a reason', async () => {
  const cache = cluster.cache('refused')
  const run = async () => 1
  const refusals = [
    [() => cache.cached(run, undefined as never), "cached(run, { name: 'findUser' })"],
    [() => cache.cached(run, {} as never), 'got undefined'],
    [() => cache.cached('run' as never, { name: 'a' }), 'must be a function'],
    [() => cache.invalidate(undefined as never), 'with undefined'],
    [() => cache.invalidate([undefined] as never), 'with undefined'],
  ] as const
  for (const [act, reason] of refusals)
    expect((await expectRefused(act, 'option-invalid')).message).toContain(reason)
  expect(await errorOf(() => cache.cached(run, { name: 'a', tll: 1 } as never))).toMatchObject({
    code: 'option-unknown',
  })
  const { remedy } = await expectRefused(() => cluster.cache('x'.repeat(49)), 'bucket-invalid')
  expect(remedy).toContain('48 for a cache')
})

test('concurrent calls without a key get their own results, and log one warning', async () => {
  const logged: string[] = []
  const cache = (await openCluster({ threads: 0, log: (_level, text) => logged.push(text) })).cache('users')
  const find = cache.cached((query: URLSearchParams) => query.get('id'), { name: 'find' })
  expect(await Promise.all(['a', 'b'].map((id) => find(new URLSearchParams({ id }))))).toEqual(['a', 'b'])
  expect(await find.delete(new URLSearchParams())).toBe(false)
  expect(logged.filter((text) => text.includes('runs uncached'))).toEqual([
    expect.stringMatching(/find of the cache users.*arguments\[0\].*toJSON/),
  ])
})

test('delete also removes the entry that version 0.3.0 has stored for an instance', async () => {
  const cache = cluster.cache('upgrade')
  const key = 'find(kZKjYToxk6NVUkypYXJndW1lbnRzAA)'
  await cache.set(key, 'old')
  expect(await cache.cached((url: URL) => url.href, { name: 'find' }).delete(new URL('a:1'))).toBe(true)
  expect(await cache.get(key)).toBeUndefined()
})
