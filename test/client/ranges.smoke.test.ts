// Tests which values an index holds, and how a range treats its bounds, offset and cursor.

import { expect, onTestFinished, test, vi } from 'vitest'
import type { Bucket, RangeOptions } from '../../dist/index.js'
import { SharedRanges } from '../../dist/runtime/shared/shared-ranges.js'
import { errorOf, openShared } from './helpers.js'

const cluster = await openShared({ conflicts: 'last-write-wins' })

async function keysOf(bucket: Bucket<unknown>, options: RangeOptions<'text'>): Promise<string> {
  const { entries } = await bucket.range({ index: 'by', ...options, keyType: 'text' })
  return entries.map(({ key }) => key).join(' ')
}

async function bucketOf(name: string, values: Record<string, unknown>): Promise<Bucket<unknown>> {
  const bucket = cluster.bucket(name, { indexes: { by: ['v'] } })
  await bucket.putMany(Object.entries(values).map(([key, v]) => [key, { v }] as const))
  return bucket
}

test('an index orders maps and plain values together, and follows changes of a map', async () => {
  const players = await bucketOf('players', { cleo: 7 })
  await players.map('ann').add('v', 5)
  await players.map('bob').put({ v: 9.5 })
  expect(await keysOf(players, {})).toBe('ann cleo bob')
  await players.map('ann').add('v', 5)
  expect(await keysOf(players, { from: 8 })).toBe('bob ann')
  expect(await players.count({ index: 'by', from: 8 })).toBe(2)
  const places = cluster.bucket('places', { indexes: { by: ['address.city'] } })
  await places.map('nested').put({ address: { city: 'Rome' } })
  await places.map('flat').put({ 'address.city': 'Oslo' })
  expect(await keysOf(places, {})).toBe('flat nested')
})

test('an index distinguishes adjacent 64-bit integers', async () => {
  const id = 2n ** 62n
  const bucket = await bucketOf('ids', { a: id + 1n, b: id, c: id - 1n })
  expect(await keysOf(bucket, {})).toBe('c b a')
  expect(await keysOf(bucket, { equals: [id + 1n] })).toBe('a')
})

test('NaN and objects are in the index, but match no bounded range', async () => {
  const bucket = await bucketOf('unordered', { a: 1, map: { b: 1 }, nan: Number.NaN, none: null })
  expect(await keysOf(bucket, {})).toBe('map nan a')
  expect(await keysOf(bucket, { to: 5 })).toBe('a')
})

const arrayRefusal = { code: 'option-invalid', message: expect.stringContaining('holds an array or a set') }

test('a bound is rejected for as long as its field holds an array or a set in any entry', async () => {
  const others = Object.fromEntries(Array.from({ length: 200 }, (_, at) => [`nan ${at}`, Number.NaN]))
  const bucket = await bucketOf('arrays', { a: 'news', ...others })
  for (const write of [() => bucket.put('z', { v: ['news'] }), () => bucket.map('z').addTo('v', 'news')]) {
    expect(await keysOf(bucket, { equals: ['news'] })).toBe('a')
    await write()
    for (const bounds of [{ equals: ['news'] }, { prefix: 'n' }, { from: 'x' }, { to: 'x' }])
      for (const call of [() => keysOf(bucket, bounds), () => bucket.count({ index: 'by', ...bounds })])
        expect(await errorOf(call)).toMatchObject(arrayRefusal)
    expect(await bucket.count({ index: 'by' })).toBe(202)
    await bucket.delete('z')
  }
})

test('the check for arrays sees the value that the index has, whatever the codec', async () => {
  const bounded = { index: 'by', from: 0 }
  const bucket = cluster.bucket('as-indexed', { indexes: { by: ['v'] } })
  await bucket.put('a', { v: 1 })
  await bucket.put('b', { v: { x: 1 } })
  const asBytes = cluster.bucket('as-indexed', { codec: 'bytes' })
  expect([await bucket.count(bounded), await asBytes.count(bounded)]).toEqual([1, 1])
  await bucket.put('c', { v: [3] })
  expect(await errorOf(() => asBytes.count(bounded))).toMatchObject(arrayRefusal)
})

test('an inherited property is no array', async () => {
  const bucket = cluster.bucket('inherited', { indexes: { by: ['a.constructor'] } })
  await bucket.put('odd', { a: {}, 'a.constructor': {} })
  expect(await keysOf(bucket, { from: 0 })).toBe('')
})

test('an array in a later field matters only to a range that has a bound on it, and includes its entry', async () => {
  const bucket = cluster.bucket('later-arrays', { indexes: { by: ['owner', 'meta.tags'] } })
  await bucket.put('a', { owner: 'ann', meta: { tags: ['news'] } })
  await bucket.put('b', { owner: 'bob', meta: { tags: 'news' } })
  expect(await keysOf(bucket, { equals: ['ann'] })).toBe('a')
  expect(await keysOf(bucket, { equals: ['bob', 'news'] })).toBe('b')
  expect(await errorOf(() => keysOf(bucket, { equals: ['ann', 'news'] }))).toMatchObject(arrayRefusal)
})

test('a range fails if its index is empty because the path of a field leads through arrays', async () => {
  const orders = cluster.bucket('array-paths', { indexes: { by: ['items.sku'], other: ['note.text'] } })
  expect(await keysOf(orders, { equals: ['tea'] })).toBe('')
  await orders.put('a', { items: [{ sku: 'tea' }], note: [] })
  const refusal = { code: 'option-invalid', message: expect.stringContaining('leads through an array') }
  for (const bounds of [{ equals: ['tea'] }, {}])
    for (const call of [() => keysOf(orders, bounds), () => orders.count({ index: 'by', ...bounds })])
      expect(await errorOf(call)).toMatchObject(refusal)
  expect(await keysOf(orders, { index: 'other' })).toBe('')
  await orders.put('a', { items: { sku: 'jam' } })
  expect(await keysOf(orders, { equals: ['tea'] })).toBe('')
})

test('a bounded range or count needs no further read to rule out arrays', async () => {
  const bucket = cluster.bucket('no-arrays', { indexes: { by: ['owner', 'v'] } })
  await bucket.put('a', { owner: 'ann', v: 1 })
  const bounds = { index: 'by', equals: ['ann'], from: 1 }
  await keysOf(bucket, bounds)
  // Every request is first tried on shared memory.
  const read = vi.spyOn(SharedRanges.prototype, 'read')
  expect([await keysOf(bucket, bounds), await bucket.count(bounds)]).toEqual(['a', 1])
  const limits = read.mock.calls.map(([{ limit }]) => limit)
  read.mockRestore()
  // A count lists the keys while a replica is still missing the write.
  expect(limits.filter((limit) => limit < 1_000)).toEqual([128, 0])
})

test.each([
  ['numbers', 5, { from: '3' }, 'from is a string, but the field v holds numbers'],
  ['dates', new Date(5), { to: Date.now() }, 'to is a number, but the field v holds dates'],
  ['days', new Date(5), { prefix: '1970-01' }, 'prefix is a string, but the field v holds dates'],
  ['strings', '2026-12-01', { from: new Date(5) }, 'from is a date, but the field v holds strings'],
  ['flags', true, { equals: ['true'] }, 'equals is a string, but the field v holds booleans'],
])('a bound of the wrong type is rejected for %s', async (name, v, bounds, message) => {
  const bucket = await bucketOf(name, { a: v })
  for (const call of [() => keysOf(bucket, bounds), () => bucket.count({ index: 'by', ...bounds })])
    expect(await errorOf(call)).toMatchObject({
      code: 'option-invalid',
      message: expect.stringContaining(message),
    })
})

test('a field may hold several types', async () => {
  const bucket = await bucketOf('mixed', { a: 'never' })
  expect(await keysOf(bucket, { to: 5 })).toBe('')
  await bucket.putMany([
    ['b', { v: 1 }],
    ['c', { v: new Date(1) }],
  ])
  expect(await keysOf(bucket, { from: new Date(0), to: new Date(2) })).toBe('c')
})

test('an offset does not count expired entries', async () => {
  const bucket = await bucketOf('expiring', { b: 2, c: 3 })
  await bucket.put('a', { v: 1 }, { ttl: 200 })
  await keysOf(bucket, {})
  await vi.waitFor(async () => expect(await bucket.has('a')).toBe(false), { timeout: 5_000, interval: 1 })
  expect(await keysOf(bucket, { offset: 1 })).toBe('c')
})

test('a page lists a key once, although one step or two propose it twice', async () => {
  const bucket = await bucketOf('proposed-twice', { a: 1, gone: 2 })
  const read = vi.spyOn(SharedRanges.prototype, 'read')
  onTestFinished(() => read.mockRestore())
  const propose = async () => {
    await keysOf(bucket, {})
    return read.mock.results.at(-1)?.value?.entries
  }
  await expect.poll(propose).toHaveLength(2)
  const page = read.mock.results.at(-1)?.value
  const [a, gone] = page.entries
  await bucket.delete('gone')
  read.mockReturnValueOnce({ ...page, entries: [a, a] })
  expect(await keysOf(bucket, {})).toBe('a')
  read.mockReturnValueOnce({ ...page, entries: [a, gone], isCut: true })
  read.mockReturnValueOnce({ ...page, entries: [a], isCertain: true })
  expect(await keysOf(bucket, { limit: 2, values: false })).toBe('a')
})

test('a null cursor starts at the first page', async () => {
  const bucket = await bucketOf('paged', { a: 1 })
  expect(await keysOf(bucket, { cursor: null })).toBe('a')
  expect((await bucket.scan({ cursor: null })).entries).toHaveLength(1)
})
