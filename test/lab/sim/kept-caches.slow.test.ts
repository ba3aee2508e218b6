// Runs the simulation of kept caches, and checks that it detects faults in their limits on disk.

import { expect, onTestFinished, test, vi } from 'vitest'
import { runKeptCaches } from '../../../build/simulation/kept-caches.js'
import { CacheDisk } from '../../../dist/runtime/cache-disk/cache-disk.js'
import { CacheSweep } from '../../../dist/runtime/cache-disk/cache-sweep.js'
import { CacheUsage } from '../../../dist/runtime/cache-disk/cache-usage.js'
import { freshSeeds } from '../../support/rotation.js'
import { seeds } from '../../support/runs.js'

test.each([...seeds(1, 20), ...freshSeeds(5)])('seed %i evicts through crashes and ring changes', (seed) => {
  const { violations, outcomes } = runKeptCaches(seed)
  expect(violations).toEqual([])
  expect(outcomes.hits).toBeGreaterThan(0)
})

test.each([
  [
    'evicts despite leftovers',
    'a replaced value is back',
    () => vi.spyOn(CacheDisk.prototype, 'mayEvict', 'get').mockReturnValue(true),
  ],
  [
    'evicts from an outdated page',
    'a replaced value is back',
    () => vi.spyOn(CacheSweep.prototype, 'noteChange').mockReturnValue(),
  ],
  [
    'never evicts',
    'a cache exceeds its budget',
    () => vi.spyOn(CacheDisk.prototype, 'mayEvict', 'get').mockReturnValue(false),
  ],
  [
    'counts replayed entries twice',
    'the size of a cache is wrong',
    () => vi.spyOn(CacheUsage.prototype, 'noteReplayed').mockReturnValue(),
  ],
])(
  'the simulation detects a node that %s',
  (_, check, plant) => {
    const planted = plant()
    onTestFinished(() => planted.mockRestore())
    const tried = Array.from({ length: 30 }, (_, at) => at + 1)
    expect(tried.some((seed) => runKeptCaches(seed).violations.some((each) => each.check === check))).toBe(
      true,
    )
  },
  120_000,
)
