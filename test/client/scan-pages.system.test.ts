// Tests the pages of `scan`. They have about the requested length, take few round trips, and have cursors
// that say where and how the next page starts.

import { afterAll, beforeAll, expect, test } from 'vitest'
import { Cluster } from '../../dist/index.js'
import { conflicts, toAllReplicas } from '../support/conflict-modes.js'
import { small } from './helpers.js'

const count = 4000
const stored = Array.from({ length: count }, (_, i) => `k:${i}`).sort()

let cluster: Cluster
beforeAll(async () => {
  cluster = await Cluster.open({ ...small, conflicts, partitions: 128 })
  await cluster.bucket<number>('full').putMany(
    stored.map((key) => [key, 1] as const),
    { ...toAllReplicas, timeout: 30_000 },
  )
})
afterAll(() => cluster.close())

async function pagesOf(options: object, renew = (cursor: string) => cursor) {
  const pages: string[][] = []
  let cursor: string | undefined
  do {
    const page = await cluster.bucket('full').scan({ ...options, keyType: 'text', cursor, timeout: 30_000 })
    pages.push(page.entries.map(({ key }) => key))
    cursor = page.cursor && renew(page.cursor)
  } while (cursor !== undefined)
  return pages
}

// A partition holds 31 keys on average, and never more than 64.
test.each([
  [40, true],
  [512, true],
  [512, false],
  [2000, false],
])('pages of about %i keys contain each key once (values: %s)', async (limit, values) => {
  const pages = await pagesOf({ limit, values })
  expect(pages.flat().sort()).toEqual(stored)
  for (const page of pages) expect(page.length).toBeLessThan(limit + limit / 2 + 2 * 64)
  for (const page of pages.slice(0, -1)) expect(page.length).toBeGreaterThanOrEqual(limit)
})

test('a page takes at most two round trips on average', async () => {
  const { requests } = cluster.core.current
  const send = requests.send.bind(requests)
  let isRound = false
  let rounds = 0
  requests.send = (...all) => {
    if (!isRound) rounds++
    isRound = true
    setImmediate(() => (isRound = false))
    return send(...all)
  }
  try {
    const pages = await pagesOf({ limit: 512, values: false })
    expect(pages.length).toBeGreaterThan(5)
    // The extra round trip is for the count that starts the listing.
    expect(rounds).toBeLessThanOrEqual(2 * pages.length + 1)
  } finally {
    requests.send = send
  }
})

test('a cursor from an earlier version, without the key count, resumes at the same position', async () => {
  const pages = await pagesOf({ limit: 100 }, (cursor) => cursor.split('.').slice(0, 3).join('.'))
  expect(pages.flat().sort()).toEqual(stored)
})

test('a range returns the keys between its bounds in order, by page or as an iterator', async () => {
  const full = cluster.bucket('full')
  const wanted = stored.filter((key) => key >= 'k:2' && key < 'k:3')
  const { entries, cursor } = await full.range({ from: 'k:2', to: 'k:3', limit: 100, keyType: 'text' })
  expect(entries.map(({ key }) => key)).toEqual(wanted.slice(0, 100))
  expect(entries[0]?.value).toBe(1)
  const options = { prefix: 'k:2', limit: 100, keyType: 'text' } as const
  const next = await full.range({ ...options, cursor, values: false })
  expect(next.entries.map(({ key }) => key)).toEqual(wanted.slice(100, 200))
  expect(next.entries[0]?.values).toEqual([])
  const found: string[] = []
  for await (const { key } of full.range({ ...options, reverse: true })) found.push(key)
  expect(found).toEqual(wanted.toReversed())
  expect(await full.count({ from: 'k:2', to: 'k:3' })).toBe(wanted.length)
  await expect(full.range({ from: 'k:3', cursor })).rejects.toMatchObject({ code: 'cursor-invalid' })
})

test('an index range returns only the matching values, ordered by their fields', async () => {
  interface Order {
    readonly customer: string
    readonly paid?: Date | undefined
    readonly to: { readonly city: string }
  }
  const orders = cluster.bucket<Order>('orders', { conflicts: 'last-write-wins' })
  const cities = ['Oslo', 'Rome', 'Århus']
  for (let i = 0; i < 60; i++) {
    const paid = i % 3 === 0 ? undefined : new Date(1_000 * (60 - i))
    await orders.put(`o-${i}`, {
      customer: i % 2 ? 'ann' : 'bob',
      paid,
      to: { city: cities[i % 3] as string },
    })
  }
  // The indexes are declared after the values were written.
  const indexes = { byPayment: ['customer', 'paid'], byCity: ['to.city'] } as const
  const indexed = cluster.bucket<Order>('orders', { indexes })
  const payments = { index: 'byPayment', equals: ['ann'], keyType: 'text' } as const
  const page = await indexed.range({ ...payments, from: new Date(50_000) })
  expect(page.entries.map(({ key }) => key)).toEqual(['o-7', 'o-5', 'o-1'])
  await indexed.update('o-7', (order) => order && { ...order, paid: new Date(59_500) })
  await indexed.delete('o-1')
  const after = await indexed.range({ ...payments, from: new Date(50_000), reverse: true })
  expect(after.entries.map(({ key }) => key)).toEqual(['o-7', 'o-5'])
  expect(await indexed.count({ index: 'byPayment', equals: ['bob'] })).toBe(20)
  // A handle that did not declare the index can use it by name.
  const known = await cluster.bucket('orders').range({ index: 'byCity', prefix: 'År' })
  expect(known.entries).toHaveLength(20)
})

test('a range explains why its options are invalid', async () => {
  const indexes = { byName: ['name'] }
  expect(() => cluster.bucket('siblings', { conflicts: 'siblings', indexes })).toThrow(/last-write-wins/)
  expect(() => cluster.bucket('wrong', { indexes: { a: [] } })).toThrow(/1 to 8 fields/)
  const bucket = cluster.bucket('people', { conflicts: 'last-write-wins', indexes })
  const refused = [
    [{ index: 'byAge' }, /no index "byAge": its indexes are byName/],
    [{ equals: ['ann'] }, /needs an index/],
    [{ index: 'byName', equals: ['a', 'b'] }, /up to 1 values/],
    [{ index: 'byName', from: {} }, /string, bytes, a number, a date or a boolean/],
    [{ index: 'byName', from: 'x'.repeat(2_000) }, /at most 1024 bytes/],
    [{ limit: 1_000 }, /limit/],
    [{ form: 'a' }, /no option/],
  ] as const
  for (const [options, reason] of refused)
    await expect(bucket.range(options as never)).rejects.toThrow(reason)
})

test('a range can wait for its first matching entry, and can skip entries with an offset', async () => {
  const indexes = { byState: ['state'] } as const
  const jobs = cluster.bucket<{ state: string }>('jobs', { conflicts: 'last-write-wins', indexes })
  const waiting = { index: 'byState', equals: ['waiting'], keyType: 'text' } as const
  expect((await jobs.range({ ...waiting, wait: 20 })).entries).toEqual([])
  const first = jobs.range({ ...waiting, wait: 60_000 })
  await jobs.put('a', { state: 'done' })
  await jobs.put('b', { state: 'waiting' })
  expect((await first).entries.map(({ key }) => key)).toEqual(['b'])
  const controller = new AbortController()
  const { signal } = controller
  const aborted = jobs.range({ ...waiting, equals: ['failed'], wait: 60_000, signal })
  setTimeout(() => controller.abort(), 50)
  await expect(aborted).rejects.toMatchObject({ code: 'aborted' })
  const page = await cluster.bucket('full').range({ offset: 3_990, limit: 5, keyType: 'text' })
  expect(page.entries.map(({ key }) => key)).toEqual(stored.slice(3_990, 3_995))
  expect((await cluster.bucket('full').range({ offset: 4_000 })).entries).toEqual([])
})
