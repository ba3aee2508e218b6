// The Bloom filter that saves the read before a key's first write.

import { expect, test } from 'vitest'
import { BloomFilter } from '../../dist/base/bloom-filter.js'
import { seededRandom } from '../../dist/base/random.js'

test('a filter that has grown to four layers keeps every hash, and has few false positives', () => {
  const random = seededRandom(1, 0)
  // The hashes of one partition share their high bits.
  const hashes = () => Array.from({ length: 50_000 }, () => 0xfc00_0000 + Math.floor(random() * 2 ** 26))
  const filter = new BloomFilter(0)
  const added = hashes()
  for (const hash of added) filter.add(hash)
  expect(added.every((hash) => filter.mayHave(hash))).toBe(true)
  expect(hashes().filter((hash) => filter.mayHave(hash)).length / added.length).toBeLessThan(0.04)
})
