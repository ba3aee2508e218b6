// Tests the internal keys of cleared buckets, and the shared table that holds each bucket's generation.

import { describe, expect, test } from 'vitest'
import { bucketOf, bucketPrefix, withoutGeneration } from '../../../dist/base/internal-key.js'
import { limits } from '../../../dist/base/limits.js'
import type { Key } from '../../../dist/base/units.js'
import { hintKey } from '../../../dist/core/protocol/hint.js'
import { KeyWords } from '../../../dist/core/ring/key-words.js'
import { createRing, hashOf, packAndHash } from '../../../dist/core/ring/ring.js'
import { ClearedKeys, createGenerations, Generations } from '../../../dist/runtime/shared/generations.js'

const keyOf = (bucket: string, generation: number, key: string) =>
  (bucketPrefix(bucket, generation) + key) as Key

describe('an internal key', () => {
  test('of generation 0 contains no generation number', () => {
    expect(keyOf('carts', 0, 'a#1')).toBe('carts\0a#1')
    expect(withoutGeneration('carts\0a#1')).toBe('carts\0a#1')
  })

  test('names its bucket in every generation', () => {
    for (const generation of [0, 1, 9, 10, 4_000_000_000]) {
      const key = keyOf('carts', generation, 'a#1\0b')
      expect([bucketOf(key), withoutGeneration(key)]).toEqual(['carts', 'carts\0a#1\0b'])
    }
  })

  test('sorts by generation, and before every key of the next bucket', () => {
    const generations = [0, 1, 9, 10, 35, 36, 37, 1_295, 1_296, 12_345_678, 4_000_000_000]
    const keys = generations.flatMap((generation) => ['\0', 'ÿ'].map((key) => keyOf('a', generation, key)))
    const all = [...keys, keyOf('a-', 0, '\0'), keyOf('a.b', 3, 'x'), keyOf('a0', 0, 'x')]
    expect([...all].sort()).toEqual(all)
  })

  test.each(['halfsip', 'md5'] as const)('has the same hash in every generation: %s', (hash) => {
    const ring = createRing({ epoch: 1, partitions: 8, copies: 3, nodes: [1, 2, 3], hash, seed: [1, 2] })
    for (const key of ['k', 'a longer key', 'ÿ'.repeat(200)]) {
      const plain = hashOf(ring, keyOf('carts', 0, key))
      expect(hashOf(ring, keyOf('carts', 12, key))).toBe(plain)
      const words = new KeyWords(bucketPrefix('carts', 12), new KeyWords(bucketPrefix('carts')))
      packAndHash(ring, words, key)
      expect([words.hash, words.text]).toEqual([plain, keyOf('carts', 12, key)])
    }
  })
})

describe('the generation table', () => {
  test('shows the generation of each cleared bucket in every view', () => {
    const memory = createGenerations()
    const [opener, other] = [new Generations(memory), new Generations(memory)]
    expect([other.changes, other.of('a')]).toEqual([0, 0])
    opener.set('a', 1)
    opener.set('@15', 7)
    const { changes } = other
    expect([other.of('a'), other.of('@15'), other.of('b')]).toEqual([1, 7, 0])
    opener.set('a', 4_000_000_000)
    expect(other.changes).not.toBe(changes)
    expect([...other.names()].map((name) => other.of(name))).toEqual([4_000_000_000, 7])
  })

  test('holds the maximum number of buckets, even with the longest names', () => {
    const memory = createGenerations()
    const generations = new Generations(memory)
    const name = (at: number) => String(at).padStart(64, 'n')
    for (let at = 0; generations.room > 0; at++) generations.set(name(at), at + 1)
    const other = new Generations(memory)
    expect(other.of(name(limits.clearedBucketsMax - 1))).toBe(limits.clearedBucketsMax)
    expect(other.of(name(0))).toBe(1)
  })

  test('identifies the keys of cleared generations, but never a hint', () => {
    const generations = new Generations(createGenerations())
    const cleared = new ClearedKeys(generations)
    expect(cleared.has(keyOf('a', 0, 'k'))).toBe(false)
    generations.set('a', 1)
    const of = (bucket: string, generation: number) => cleared.has(keyOf(bucket, generation, 'k'))
    expect([of('a', 0), of('a', 1), of('b', 0), of('a', 0)]).toEqual([true, false, false, true])
    expect(cleared.has(hintKey(2, keyOf('a', 0, 'k')))).toBe(false)
    generations.set('a', 2)
    expect([of('a', 1), of('a', 2)]).toEqual([true, false])
  })
})
