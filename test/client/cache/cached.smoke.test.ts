// Tests `cache.cached`, which memoizes a function, and the messages with which it refuses invalid arguments.

import fc from 'fast-check'
import { expect, test } from 'vitest'
import { openCluster } from '../../runtime/threads/cluster-helpers.js'
import { runs } from '../../support/runs.js'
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
    expect.stringMatching(/find of the cache users.*arguments\[0\].*key: /),
  ])
})

const classSource = fc
  .tuple(
    fc.constantFrom('', 'Query', 'Other'),
    fc.constantFrom('class {}', 'class Base {}', 'Object'),
    fc.constantFrom(
      '',
      'static kind = 1',
      'run() {}',
      'toJSON() { return this.id }',
      'toJSON() { return { ...this } }',
    ),
  )
  .map(
    ([name, base, member]) =>
      `class ${name} extends (${base}) { constructor(id) { super(); this.id = id } ${member} }`,
  )
const placements = [(part: unknown) => [part], (part: unknown) => [0, { where: [part] }]]

test('arguments of different generated classes never share a result, and delete finds equal data', async () => {
  const cache = (await openCluster({ threads: 0 })).cache('classes', { ttl: Infinity })
  let round = 0
  const sources = fc.array(classSource, { minLength: 2, maxLength: 4 })
  const property = fc.asyncProperty(sources, fc.constantFrom(...placements), async (texts, place) => {
    // The first source is evaluated twice, as a class factory would do.
    const classes = [...texts, texts[0]].map((text) => new Function(`return ${text}`)())
    const parts = [1, 2].flatMap((id) => [id, { id }, ...classes.map((Class) => new Class(id))])
    const name = `find${round++}`
    const returning = (result: unknown) => cache.cached((..._: unknown[]) => result, { name })
    for (let pass = 0; pass < 2; pass++)
      for (const [at, part] of parts.entries()) expect(await returning(at)(...place(part))).toBe(at)
    for (const [at, part] of parts.entries()) expect(await returning('miss')(...place(part))).toBe(at)
    for (const [at, part] of parts.entries()) {
      const data = part.run ? part : JSON.parse(JSON.stringify(part))
      for (const [deleted, read] of [
        [data, part],
        [part, data],
      ]) {
        await returning('old')(...place(read))
        await returning('unused').delete(...place(deleted))
        expect(await returning(`new ${at}`)(...place(read))).toBe(`new ${at}`)
      }
    }
  })
  await fc.assert(property, { seed: 1, numRuns: Math.max(10, runs(60)) })
})

class AccountId {
  constructor(readonly text: string) {}
  toJSON(): string {
    return this.text
  }
}
/** The key under which old disks and tiers have both `find('a')` and `find(new AccountId('a'))`. */
const ambiguousKey = 'find(kZGhYQ)'

test('a stored value or failure without the tag is not served, but its delete still works', async () => {
  const cache = (await openCluster({ threads: 0 })).cache('ambiguous', { retryAfter: 60_000 })
  let calls = 0
  const find = cache.cached((_: unknown) => ++calls, { name: 'find' })
  await cache.set(ambiguousKey, 'other')
  expect([await find(new AccountId('a')), await find('a'), await find('a')]).toEqual([1, 2, 2])
  expect(await cache.delete(ambiguousKey)).toBe(true)
  await expect(cache.getOrSet(ambiguousKey, () => Promise.reject(new Error('other')))).rejects.toThrow()
  expect(await find('a')).toBe(3)
})

test('a delete by equal data discards the result of a running call, even with 64 tags', async () => {
  const tags = Array.from({ length: 64 }, (_, at) => `tag ${at}`)
  let calls = 0
  const run = async (_: unknown): Promise<number> => {
    if (++calls === 1) await find.delete('a')
    return calls
  }
  const find = cluster.cache('running').namespace('tenant').cached(run, { name: 'find', tags })
  expect([await find(new AccountId('a')), await find(new AccountId('a'))]).toEqual([1, 2])
})

test('deletes invalidate no tag in a cache whose memoized functions take only plain data', async () => {
  const cache = cluster.cache('plain')
  const find = cache.cached((id: number) => id, { name: 'find' })
  const { invalidations } = cache.context.tables
  const before = invalidations.last
  await find(1)
  await find.delete(1)
  expect(invalidations.last).toBe(before)
})

test.each([true, false])(
  'a tier returns no ambiguous or deleted result (it has tags: %s)',
  async (hasTags) => {
    const stored = new Map<string, { value: unknown; tags?: readonly string[] }>([
      [ambiguousKey, { value: 0 }],
    ])
    const invalidate = async (tags: readonly string[] = []) => {
      for (const [key, entry] of stored) if (entry.tags?.some((tag) => tags.includes(tag))) stored.delete(key)
    }
    const tier = {
      get: async (key: string) => stored.get(key),
      set: async (key: string, value: unknown, { tags }: { tags: readonly string[] }) =>
        void stored.set(key, hasTags ? { value, tags } : { value }),
      delete: async (key: string) => void stored.delete(key),
      ...(hasTags && { invalidate }),
    }
    let calls = 0
    // Each cache stands for one host.
    const [here, there] = ['here', 'there'].map((host) =>
      cluster.cache(`${host}-${hasTags}`, { tier }).cached((_: unknown) => ++calls, { name: 'find' }),
    )
    const id = new AccountId('a')
    expect([await here('a'), await there('a'), await here(id), await here(id)]).toEqual([1, 1, 2, 2])
    expect(await here.delete('a')).toBe(true)
    expect([await here(id), await there(id)]).toEqual([3, 3])
  },
)

test('an argument with private state behind toJSON runs uncached, and its delete reaches equal data', async () => {
  class Viewer {
    readonly #tenant: string
    constructor(tenant: string) {
      this.#tenant = tenant
    }
    toString(): string {
      return this.#tenant
    }
    toJSON(): string {
      return 'admin'
    }
  }
  const cache = (await openCluster({ threads: 0, log: () => {} })).cache('viewers')
  const find = cache.cached((viewer: unknown) => String(viewer), { name: 'find' })
  for (const tenant of ['north', 'south']) expect(await find(new Viewer(tenant))).toBe(tenant)
  await find('admin')
  expect(await find.delete(new Viewer('north'))).toBe(true)
})

test("the results of a bucket's calls can be cached, although they have private fields", async () => {
  const [bucket, cache] = [cluster.bucket('results'), cluster.cache('results')]
  for (const result of [await bucket.put('key', 1), await bucket.get('key')]) {
    await cache.set('result', result)
    expect(await cache.get('result')).toMatchObject({ ...result })
  }
})
