// A range may count as empty only if it is, however writes and measurements interleave.

import { expect, test } from 'vitest'
import { seededRandom } from '../../../dist/base/random.js'
import { EmptyRanges, endOfRows } from '../../../dist/storage/rocksdb/empty-ranges.js'
import { seeds } from '../../support/runs.js'

test.each(seeds(1, 40))('no row is hidden with seed %i', async (seed) => {
  const random = seededRandom(seed, 0)
  const name = () => String.fromCharCode(97 + Math.floor(random() * 20))
  const rows = new Set<string>()
  let respond = () => {}
  const ranges = new EmptyRanges((anchor) => {
    const sorted = [...rows].sort()
    const found = [
      sorted.findLast((row) => row <= anchor) ?? '',
      sorted.find((row) => row > anchor) ?? endOfRows,
    ]
    return new Promise((resolve) => {
      respond = () => resolve(found)
    })
  })
  let batch = []
  const commit = () => {
    for (const { row, value } of batch) rows[value === undefined ? 'delete' : 'add'](row)
    batch = batch.length > 0 ? [] : [{ row: name(), value: random() < 0.2 ? Buffer.of(1) : undefined }]
    ranges.noteInFlight(batch)
  }
  const steps = [commit, commit, () => void ranges.measure(name()), () => respond()]
  let skipped = 0
  for (let step = 0; step < 3_000; step++) {
    await steps[Math.floor(random() * steps.length)]()
    const [after, before] = [name(), name()].sort()
    if (!ranges.isEmpty(after, before)) continue
    skipped++
    expect([...rows].filter((row) => after < row && row < before)).toEqual([])
  }
  expect(skipped).toBeGreaterThan(100)
})
