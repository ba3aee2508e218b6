// Tests the API for counters, maps and sets on real threads: results, plain values, refusals and restarts.

import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { openCluster, quick, temporary } from '../runtime/threads/cluster-helpers.js'
import { conflicts, overwrite } from '../support/conflict-modes.js'
import { expectRefused, openShared } from './helpers.js'

const cluster = await openShared({ conflicts })

test('a counter adds, continues from a put, enforces its bounds, and applies an addition with an id only once', async () => {
  const bucket = cluster.bucket('counters')
  const counter = bucket.counter('n')
  expect(await counter.get()).toBe(0)
  expect(await counter.add()).toBe(1)
  expect(await counter.add(41)).toBe(42)
  expect((await bucket.get('n')).value).toBe(42)
  await overwrite(bucket, 'n', 10)
  expect(await counter.add(-1, { min: 9 })).toBe(9)
  const refusal = await expectRefused(() => counter.add(-1, { min: 9 }), 'condition-failed')
  expect(refusal.message).toMatch(
    /: the number is 9, and the result would be below min or above max \(no effect\)$/,
  )
  expect(refusal.details['number']).toBe('9')
  expect([await counter.add(5, { id: 'order 17' }), await counter.add(5, { id: 'order 17' })]).toEqual([
    14, 14,
  ])
  expect(await counter.get()).toBe(14)
  await bucket.delete('n')
  expect(await counter.add()).toBe(1)
  await expectRefused(() => counter.add(0.5), 'option-invalid')
  await expectRefused(() => counter.add(Number.MAX_SAFE_INTEGER), 'number-invalid')
  await bucket.put('text', 'many')
  await expectRefused(() => bucket.counter('text').add(), 'number-invalid')
})

test.each([{ exact: true }, { conflicts: 'last-write-wins' }, { conflicts: 'siblings' }])(
  'a repeated addition returns its own number, with %o',
  async (options) => {
    const bucket = cluster.bucket(`repeats-${Object.values(options)}`, options)
    const [counter, map] = [bucket.counter('n'), bucket.map('m')]
    for (const add of [(id) => counter.add(1, { id }), (id) => map.add('field', 1, { id })]) {
      const ids = ['a', undefined, 'ÿa', 'b']
      expect(await Promise.all(ids.map(add))).toEqual([1, 2, 3, 4])
      expect(await Promise.all(ids.map(add))).toEqual([1, 5, 3, 4])
      expect(await add('a')).toBe(1)
    }
    expect([await counter.get(), await map.all()]).toEqual([5, { field: 5 }])
  },
)

test('concurrent reads of large maps and sets each return their own contents', async () => {
  const bucket = cluster.bucket('large')
  const names = Array.from({ length: 500 }, (_, at) => `name${at}`)
  const [one, two, set] = [bucket.map('one'), bucket.map('two'), bucket.set('set')]
  await one.put(Object.fromEntries(names.map((name) => [name, `1 ${name}`])))
  await two.put(Object.fromEntries(names.map((name) => [name, `2 ${name}`])))
  await set.add(names)
  const reads = [one.get('name7'), one.all(), two.get('name7'), set.size(), set.has('name499'), set.has('x')]
  expect(await Promise.all(reads)).toMatchObject([
    '1 name7',
    { name9: '1 name9' },
    '2 name7',
    500,
    true,
    false,
  ])
})

test('maps and sets can be read as plain values, and refuse operations of another type', async () => {
  const bucket = cluster.bucket('maps')
  const ann = bucket.map('ann')
  expect(await ann.put({ city: 'Oslo', visits: 1, seen: null })).toBe(3)
  expect(await ann.put({ city: 'Rome' })).toBe(0)
  expect(await ann.add('visits', 2)).toBe(3)
  expect(await ann.addTo('tags', ['red', 'green', 'red'])).toBe(2)
  expect(await ann.deleteFrom('tags', 'red')).toBe(1)
  expect(await ann.get('city')).toBe('Rome')
  const whole = { city: 'Rome', seen: null, tags: ['green'], visits: 3 }
  expect([await ann.all(), (await bucket.get('ann')).value]).toEqual([whole, whole])
  expect(await ann.delete(['city', 'nothing'])).toBe(1)
  const online = bucket.set('online')
  expect(await online.add(['ann', 'bob'])).toBe(2)
  expect([await online.has('ann'), await online.has('eve'), await online.size()]).toEqual([true, false, 2])
  expect((await bucket.get('online')).value).toEqual(['ann', 'bob'])
  expect(await online.delete(['ann', 'bob'])).toBe(2)
  expect(await bucket.has('online')).toBe(false)
  await expectRefused(() => ann.add('tags'), 'type-mismatch')
  await expectRefused(() => bucket.set('ann').add('x'), 'type-mismatch')
  await expectRefused(() => bucket.set('ann').all(), 'type-mismatch')
  // A caller who passes a value to `set` meant to call `put`.
  await expectRefused(
    () => (bucket.set as (key: string, value: unknown) => unknown)('k', 'v'),
    'option-invalid',
  )
  const entries = []
  for await (const { values } of bucket.entries({ keyType: 'text' })) entries.push(...values)
  expect(entries).toEqual([{ seen: null, tags: ['green'], visits: 3 }])
})

test('an operation that creates a key can set its expiry, and later operations preserve it', async () => {
  const bucket = cluster.bucket('expiring')
  const expiresAt = Date.now() + 100_000
  await bucket.counter('hits').add(1, { expiresAt })
  await bucket.counter('hits').add(1, { ttl: 5 })
  expect(await bucket.get('hits')).toMatchObject({ value: 2, expiresAt })
  await bucket.expire('hits', expiresAt + 1)
  expect(await bucket.get('hits')).toMatchObject({ value: 2, expiresAt: expiresAt + 1 })
})

test('the first CRDT operation marks the directory as needing data types, and its result survives a restart', async () => {
  const dir = temporary()
  const needs = () => JSON.parse(readFileSync(join(dir, 'ringspun.json'), 'utf8')).needs
  const cluster = await openCluster({ dir, conflicts })
  await cluster.bucket('b').put('k', 1)
  expect(needs()).not.toContain('types')
  await cluster.bucket('b').counter('k').add(2)
  expect(needs()).toContain('types')
  await cluster.close()
  const again = await openCluster({ dir })
  expect(await again.bucket('b').counter('k').add(3)).toBe(6)
})

// This test waits for several timeouts, so it runs in only one mode.
if (conflicts === 'last-write-wins')
  test('a read of a counter, map or set is refused if fewer than pr primaries respond', async () => {
    const own = await openCluster({ ...quick, nodes: 4, threads: 0, timeout: 20_000 })
    const bucket = own.bucket('strict', { conflicts })
    const keys = Array.from({ length: 12 }, (_, at) => `k${at}`)
    const outcomes = (read: (key: string) => Promise<unknown>) =>
      Promise.all(
        keys.map((key) =>
          read(key).then(
            () => 'answered',
            ({ code }) => code,
          ),
        ),
      )
    own.faults.isolate(1)
    // A fallback's hint counts toward r, but not toward pr.
    for (const key of keys) await bucket.counter(key).add(1, { w: 3 })
    const strict = { r: 3, pr: 3 }
    const [expected, counters, maps, sets] = await Promise.all([
      outcomes((key) => bucket.get(key, strict)),
      outcomes((key) => bucket.counter(key).get(strict)),
      outcomes((key) => bucket.map(key).all(strict)),
      outcomes((key) => bucket.set(key).has('a', strict)),
    ])
    expect(expected).toContain('unavailable')
    expect(await outcomes((key) => bucket.counter(key).get({ r: 3 }))).not.toContain('unavailable')
    expect(counters).toEqual(expected)
    // The key holds a counter, so a read that gets its quorum fails with another code.
    const refused = (codes: string[]) => codes.map((code) => code === 'unavailable')
    expect(refused(maps)).toEqual(refused(expected))
    expect(refused(sets)).toEqual(refused(expected))
    own.faults.heal()
  })
