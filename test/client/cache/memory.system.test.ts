// Tests the memory budget of a cache. The cache stays within it however much is written, and other caches
// keep their entries.

import { expect, test } from 'vitest'
import { expectRefused, openSmall } from '../helpers.js'

const MiB = 1024 * 1024

test('a flooded cache evicts its own entries, and no load fails', async () => {
  const cluster = await openSmall()
  const quiet = cluster.cache<string>('quiet', { memory: 2 * MiB })
  const flooded = cluster.cache<string>('flooded', { memory: MiB })
  const keys = Array.from({ length: 500 }, (_, i) => `page ${i}`)
  for (const key of keys) await quiet.set(key, key.repeat(10))
  const before = quiet.stats()
  const text = 'x'.repeat(500)
  for (let from = 0; from < 4_000; from += 500) {
    const loads = keys.map((_, i) => flooded.getOrSet(`key ${from + i}`, () => text))
    expect((await Promise.all(loads)).every((value) => value === text)).toBe(true)
  }
  const kept = () => {
    const { entries = 0, evictions = 0 } = flooded.stats()
    return entries + evictions
  }
  // On a busy machine, a value may be stored shortly after the call returns.
  await expect.poll(kept).toBe(4_000)
  const { bytes = 0 } = flooded.stats()
  expect(bytes).toBeLessThanOrEqual(MiB)
  expect(bytes).toBeGreaterThan(0.95 * MiB)
  expect(quiet.stats()).toMatchObject({ entries: 500, bytes: before.bytes, evictions: 0 })
  const found = await Promise.all(keys.map((key) => quiet.get(key)))
  expect(found.filter((value) => value !== undefined)).toHaveLength(500)
})

test('a cache without a memory budget reports no usage, and a budget that is too small is refused', async () => {
  const cluster = await openSmall()
  const { entries, bytes, evictions } = cluster.cache('plain').stats()
  expect([entries, bytes, evictions]).toEqual([undefined, undefined, undefined])
  await expectRefused(() => cluster.cache('small', { memory: 1_000 }), 'option-invalid')
})

test('the decoded values of all caches in a thread share one limit', async () => {
  const decodedBytesMax = MiB / 4
  const cluster = await openSmall({ decodedBytesMax })
  const caches = ['one', 'other'].map((name) => cluster.cache<string>(name))
  const keys = Array.from({ length: 100 }, (_, i) => `key ${i}`)
  for (const cache of caches) await Promise.all(keys.map((key) => cache.set(key, key.repeat(300))))
  const used = () => caches.reduce((sum, cache) => sum + cache.stats().decodedBytes, 0)
  const readAll = () => {
    for (const cache of caches) for (const key of keys) for (let call = 0; call < 3; call++) cache.peek(key)
    return used()
  }
  // Right after startup, shared-memory reads may not be available yet.
  await expect.poll(readAll).toBeGreaterThan(0.9 * decodedBytesMax)
  expect(used()).toBeLessThanOrEqual(decodedBytesMax)
  const values = keys.map((key) => key.repeat(300))
  for (const cache of caches) expect(await Promise.all(keys.map((key) => cache.get(key)))).toEqual(values)
})
