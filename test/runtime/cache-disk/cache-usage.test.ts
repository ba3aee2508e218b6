// Tests that a node knows the exact size of each kept cache, also after a crash.

import { expect, test } from 'vitest'
import { randomBelow, seededRandom } from '../../../dist/base/random.js'
import { RowSizes } from '../../../dist/runtime/cache-disk/row-sizes.js'
import { cacheSizesRow } from '../../../dist/storage/meta.js'
import { bucket, CacheNode, keysOf } from './cache-node.js'

const row = cacheSizesRow(bucket)

test('the counts follow every change to a durable entry, and are exact right after a crash', () => {
  const cache = new CacheNode()
  const steps = [
    () => cache.set(keysOf('a', 12)),
    () => cache.crash(),
    () => cache.flush(),
    () => cache.set(keysOf('a', 4), 'x'.repeat(3_000)),
    () => cache.set(keysOf('a', 2), '', { change: 'delete' }),
    () => cache.flush(),
    () => cache.set(keysOf('a', 6)),
    () => cache.crash(),
    () => cache.limit(8_000).pass(100),
    () => cache.crash(),
  ]
  for (const step of steps) {
    step()
    expect([cache.isCounted, cache.usage.storedBytes], String(step)).toEqual([true, cache.bytes])
  }
  expect(cache.bytes).toBeGreaterThan(0)
  cache.limit(1).pass(100)
  expect([cache.usage.storedBytes, cache.node.disk.peek(row)]).toEqual([0, undefined])
})

test('saved sizes that are outdated, corrupt or missing are counted again', () => {
  const cache = new CacheNode().set(keysOf('a', 5)).flush()
  const outdated = cache.node.disk.peek(row)
  cache.set(keysOf('b', 5)).flush()
  for (const value of [outdated, Buffer.from('{"bins":[]}'), Buffer.from('garbage'), undefined]) {
    expect(cache.crash([{ row, value }]).isCounted).toBe(false)
    expect([cache.pass(50).isCounted, cache.usage.storedBytes]).toEqual([true, cache.bytes])
  }
})

test('runs that are each too short for the count complete it together', () => {
  const cache = new CacheNode().set(keysOf('a', 30)).flush()
  cache.pageMs = 100
  cache.crash([{ row, value: undefined }])
  let runs = 0
  for (; runs < 8 && !cache.isCounted; runs++)
    cache
      .pass(120)
      .set(keysOf(`b${runs}`, 4))
      .flush()
      .pass(120)
      .crash()
  expect(runs).toBeGreaterThan(2)
  expect([cache.isCounted, cache.usage.storedBytes]).toEqual([true, cache.bytes])
})

test('a count is exact although rows change while it reads outdated pages', () => {
  const random = seededRandom(1, 1)
  const keys = keysOf('key', 6)
  const draw = () => {
    const bytes = randomBelow(random, 1_000)
    return bytes < 200 ? undefined : { high: bytes, low: 1, entry: { stamp: 0, bytes } }
  }
  for (let round = 0; round < 20; round++) {
    const store = [0, 1, 2].map(() => keys.map(draw))
    const sizes = new RowSizes(0)
    const count = sizes.startCount()
    for (const page of structuredClone(store)) {
      page.forEach((read, index) => {
        const [partition, at, fresh] = [randomBelow(random, 3), randomBelow(random, keys.length), draw()]
        sizes.change(partition, keys[at], store[partition][at], fresh)
        store[partition][at] = fresh
        if (read !== undefined) count.visit(keys[index], read)
      })
      count.endPartition()
      const counted = store.slice(0, sizes.countedTo).flat()
      expect(sizes.bytes.total).toBe(counted.reduce((sum, each) => sum + (each?.entry.bytes ?? 0), 0))
    }
  }
})

test('a count that is too high is corrected, and changes no value', () => {
  const keys = keysOf('a', 10)
  const cache = new CacheNode().set(keys).flush()
  cache.usage.rows.bytes.add(0, 1_000_000)
  expect(cache.limit().pass(1_000).usage.storedBytes).toBe(cache.bytes)
  cache.crash()
  expect(keys.map((key) => cache.get(key))).toEqual(keys)
})
