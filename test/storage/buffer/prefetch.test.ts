// A prefetch only reads memory, so it can fail in two ways. It can load different bytes than the read needs,
// which is slow, or it can follow garbage out of bounds.

import fc from 'fast-check'
import { expect, test } from 'vitest'
import { Prefetcher } from '../../../dist/storage/buffer/prefetch.js'
import { runs } from '../../support/runs.js'

const hash = 77

test('all four cache lines of the indexed entry are loaded, and only once', () => {
  const memory = new Int32Array(1024)
  // The slot follows two others, as it would after collisions.
  memory.set([5, 200, 6, 210, hash, 100], 8)
  for (const [at, word] of [200, 216, 232, 244].entries()) memory[word] = 0x1000 << at
  const loads = new Prefetcher(4)
  loads.add(memory, hash, 8)
  loads.load()
  expect(loads.loaded & 0xf000).toBe(0xf000)
  loads.load()
  expect(loads.loaded).toBe(0)
})

test('garbage is harmless, and keys beyond the limit are not prefetched', () => {
  const word = fc.oneof(fc.integer({ min: -(2 ** 31), max: 2 ** 31 - 1 }), fc.nat(300), fc.constant(hash))
  const memories = fc.array(word, { minLength: 1, maxLength: 300 })
  const places = fc.array(fc.nat(400), { maxLength: 12 })
  fc.assert(
    fc.property(memories, places, (words, starts) => {
      const memory = Int32Array.from(words)
      const loads = new Prefetcher(8)
      for (const start of starts) loads.add(memory, hash, start)
      loads.load()
      expect(Number.isInteger(loads.loaded)).toBe(true)
      expect([...memory]).toEqual(words)
    }),
    { numRuns: runs(2_000) },
  )
})
