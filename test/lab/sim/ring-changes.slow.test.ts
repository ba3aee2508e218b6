// The simulation of ring changes passes, and its checks notice when the nodes disagree on who holds a key.

import { afterEach, expect, it, vi } from 'vitest'
import { runRingChanges } from '../../../build/simulation/ring-changes/run-ring-changes.js'
import { FrontDrain } from '../../../dist/runtime/front/drain.js'
import { NodeObjects } from '../../../dist/runtime/node-objects.js'
import { seeds } from '../../support/runs.js'

const run = (seed) => runRingChanges(seed, { settle: () => new Promise(setImmediate) })

afterEach(() => void vi.restoreAllMocks())

// In the first two fixed seeds, the scan that updates the replica counts overlaps with a handback. In the
// third, the power fails when only the successor has logged a write to an exact bucket.
it.each([...seeds(1, 40), 8_200_000, 8_200_014, 8_600_622])(
  'seed %i loses nothing, revives nothing and leaves no surplus',
  async (seed) => {
    const { violations, outcomes } = await run(seed)
    expect(violations).toEqual([])
    expect(outcomes.ok).toBeGreaterThan(50)
    expect(outcomes.reads).toBeGreaterThan(50)
    expect(outcomes.frontHits).toBeGreaterThan(5)
  },
)

it('two runs of a seed are identical', async () => {
  expect((await run(7)).digest).toBe((await run(7)).digest)
})

it('one of ten seeds fails if former replicas keep their cache entries', async () => {
  const remove = NodeObjects.prototype.delete
  vi.spyOn(NodeObjects.prototype, 'delete').mockImplementation(function (partition, key, ...rest) {
    if (!key.startsWith('@cache:')) remove.call(this, partition, key, ...rest)
  })
  let found = []
  for (let seed = 1; seed <= 10 && found.length === 0; seed++) found = (await run(seed)).violations
  expect(found[0]?.text).toContain('@cache:')
})

it('one of ten seeds fails if nodes do not drain the cache front before a ring change', async () => {
  vi.spyOn(FrontDrain.prototype, 'drainAll').mockImplementation(() => {})
  let found = []
  for (let seed = 1; seed <= 10 && found.length === 0; seed++) found = (await run(seed)).violations
  expect(found[0]?.text).toContain('@cache:front')
})
