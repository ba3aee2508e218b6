// Tests the histogram from which an eviction takes its cutoff.

import fc from 'fast-check'
import { expect, test } from 'vitest'
import { BytesByAge } from '../../../dist/runtime/cache-disk/bytes-by-age.js'
import { runs } from '../../support/runs.js'

test('a cutoff covers the wanted bytes and little more, also after removals and a restore', () => {
  const property = fc.property(
    fc.integer({ min: 1, max: 2 ** 30 }),
    fc.integer({ min: 1, max: 2_000 }),
    (gap, wanted) => {
      const stamps = Array.from({ length: 4_000 }, (_, at) => 2 ** 51 + at * (2048 + gap))
      const saved = new BytesByAge()
      for (const stamp of stamps) saved.add(stamp, 1)
      // A restore adds to the bytes that the histogram already has.
      const restored = new BytesByAge()
      for (const stamp of stamps.splice(0, 1_000)) restored.add(stamp, -1)
      restored.restore(JSON.parse(JSON.stringify(saved.save())))
      const cutoff = restored.cutoff(wanted)
      const covered = stamps.filter((stamp) => stamp < cutoff).length
      expect(restored.total).toBe(3_000)
      expect(saved.save().bins.length).toBeLessThanOrEqual(512)
      expect(covered).toBeGreaterThanOrEqual(wanted)
      expect(covered).toBeLessThan(wanted + 20)
    },
  )
  fc.assert(property, { seed: 1, numRuns: Math.max(5, runs(100)) })
})
