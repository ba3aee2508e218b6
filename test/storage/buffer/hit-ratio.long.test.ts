// Tests the eviction policy of a bucket with its own memory budget. Its hit ratio may be at most 1.5 points
// below that of an LRU list with as many entries. The requests are synthetic. If RINGSPUN_TRACES names a
// directory, its traces of real caches are used too (gzipped, one key per line).

import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { gunzipSync } from 'node:zlib'
import { describe, expect, test } from 'vitest'
import { randomBelow, seededRandom } from '../../../dist/base/random.js'
import type { Key } from '../../../dist/base/units.js'
import { hashKey } from '../../../dist/core/ring/hash.js'
import { createObjectBuffer } from '../../../dist/storage/buffer/layout.js'
import { ObjectBuffer } from '../../../dist/storage/buffer/object-buffer.js'
import { type PoolUse, poolUse } from '../../../dist/storage/buffer/pools.js'

const MiB = 1024 * 1024
const value = Buffer.alloc(500, 'x')
/** The size of header, key and value, including padding. */
const entryBytes = 552

/** Draws keys from a Zipf distribution, optionally interleaved with a scan. */
function drawn(exponent: number, scans: boolean): string[] {
  const keys = 30_000
  const random = seededRandom(1)
  const sums = new Float64Array(keys)
  let sum = 0
  for (let i = 0; i < keys; i++) {
    sum += 1 / (i + 1) ** exponent
    sums[i] = sum
  }
  return Array.from({ length: 300_000 }, (_, i) => {
    if (scans && randomBelow(random, 3) === 0) return `scan ${i}`
    const wanted = random() * sum
    let [low, high] = [0, keys - 1]
    while (low < high) {
      const middle = (low + high) >> 1
      if ((sums[middle] as number) < wanted) low = middle + 1
      else high = middle
    }
    return String(low)
  })
}

const traces = process.env['RINGSPUN_TRACES']
const loads: readonly (readonly [string, () => readonly string[]])[] = [
  ['Zipf 0.9', () => drawn(0.9, false)],
  ['Zipf 0.7', () => drawn(0.7, false)],
  ['Zipf 0.9 and a scan', () => drawn(0.9, true)],
  ...(traces === undefined ? [] : readdirSync(traces).filter((file) => file.endsWith('.gz'))).map(
    (file) =>
      [
        file,
        () =>
          gunzipSync(readFileSync(join(traces as string, file)))
            .toString()
            .trim()
            .split('\n'),
      ] as const,
  ),
]

/** Counts the hits of a bucket with a budget of `entries` entries, in a node with 64 MiB of memory. */
function bucketHits(requests: readonly string[], entries: number): { hits: number; held: number } {
  const memory = createObjectBuffer(64 * MiB)
  const buffer = new ObjectBuffer(memory)
  buffer.limits.set([['cache', entries * entryBytes]])
  let hits = 0
  for (const name of requests) {
    const key = `cache\0${name.padStart(16)}` as Key
    const hash = hashKey([7, 9], key)
    if (buffer.get(key, hash) !== undefined) hits++
    else buffer.put(key, hash, value, 'volatile')
  }
  return { hits, held: (poolUse(memory, 'cache') as PoolUse).objects }
}

function lruHits(requests: readonly string[], entries: number): number {
  const held = new Set<string>()
  let hits = 0
  for (const key of requests) {
    if (held.delete(key)) hits++
    else if (held.size >= entries) held.delete(held.values().next().value as string)
    held.add(key)
  }
  return hits
}

describe.each(loads)('%s', (_name, requestsOf) => {
  const requests = requestsOf()
  const keys = new Set(requests).size
  test.each([0.01, 0.1])('the hit ratio is close to LRU or better with room for %d of the keys', (share) => {
    const { hits, held } = bucketHits(requests, Math.floor(keys * share))
    expect(held).toBeGreaterThan(keys * share * 0.98)
    const points = ((hits - lruHits(requests, held)) / requests.length) * 100
    expect(points).toBeGreaterThan(-1.5)
  })
})
