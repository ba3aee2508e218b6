// What the filters of stored keys cost. The simulator checks that they hide no row.

import { crc32 } from 'node:zlib'
import { expect, test } from 'vitest'
import { StoredKeys } from '../../../dist/runtime/derived/stored-keys.js'
import { objectRow } from '../../../dist/storage/row-keys.js'

const keysOf = (length: number, keyAt: (at: number) => string) => Array.from({ length }, (_, at) => keyAt(at))

/** Looks for missing keys in a partition whose totals are unknown, unless `valueBytes` is given. */
function costOf(stored: string[], missing: string[], valueBytes?: number) {
  const totals = new Map(valueBytes === undefined ? [] : [['b\0', { objects: stored.length }]])
  const rows = stored.map((key) => objectRow(0, key)).sort()
  const cost = { scanned: 0, reads: 0 }
  const walk = (after, before, limit, done) => {
    const page = rows.filter((row) => after < row && row < before).slice(0, limit)
    cost.scanned += page.length
    done(
      undefined,
      page.map((row) => ({ row, value: new Uint8Array(valueBytes ?? 1) })),
    )
  }
  const filters = new StoredKeys(
    {},
    { store: { walk }, derived: { totals: { of: () => totals } } },
    { inFlight: [] },
    crc32,
  )
  for (const key of missing) {
    if (filters.hasNoRow(0, key, crc32(key))) continue
    cost.reads++
    filters.noteMiss(0, key)
  }
  expect(stored.filter((key) => filters.hasNoRow(0, key, crc32(key)))).toEqual([])
  return cost
}

test('a bucket is scanned once, even if its size is unknown', () => {
  const cost = costOf(
    keysOf(5_000, (at) => `b\0old${at}`),
    keysOf(10_000, (at) => `b\0new${at}`),
  )
  expect(cost.scanned).toBe(5_000)
  expect(cost.reads).toBeLessThan(500)
})

test('a bucket of large values is scanned only after proportionally more misses', () => {
  const stored = keysOf(200, (at) => `b\0old${at}`)
  const missing = keysOf(5_000, (at) => `b\0new${at}`)
  expect(costOf(stored, missing.slice(0, 800), 200).scanned).toBe(200)
  expect(costOf(stored, missing.slice(0, 800), 20_000).scanned).toBe(2)
  expect(costOf(stored, missing, 20_000).reads).toBeLessThan(2_500)
})

test('most reads are still skipped with more buckets than filters', () => {
  expect(
    costOf(
      [],
      keysOf(9_000, (at) => `b${at % 9}\0${at}`),
    ).reads,
  ).toBeLessThan(2_000)
})
