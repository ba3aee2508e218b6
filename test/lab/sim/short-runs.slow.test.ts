// The simulation of short runs: shutdowns reap overdue objects, and the checks notice when a rule is broken.

import { afterEach, expect, it, vi } from 'vitest'
import { runShortRuns } from '../../../build/simulation/short-runs.js'
import { NodeCleanup } from '../../../dist/runtime/shutdown/node-cleanup.js'
import { Overdue } from '../../../dist/runtime/shutdown/overdue.js'
import { NodeTurn } from '../../../dist/runtime/turn.js'
import { seeds } from '../../support/runs.js'

afterEach(() => void vi.restoreAllMocks())

it.each([...seeds(1, 60)])('seed %i reaps at shutdown, and resurrects nothing', (seed) => {
  const { violations, outcomes } = runShortRuns(seed)
  expect(violations).toEqual([])
  expect(outcomes['reaped at shutdown']).toBeGreaterThan(0)
})

const bugs = [
  {
    name: 'a shutdown trusts the clock of its own run',
    plant: () =>
      vi.spyOn(NodeTurn.prototype, 'confirmedWall', 'get').mockImplementation(function (this: NodeTurn) {
        return this.wall
      }),
    check: 'an acknowledged write is lost',
  },
  {
    name: 'a sealed node stores late copies',
    plant: () => vi.spyOn(NodeCleanup.prototype, 'blocks').mockReturnValue(false),
    check: 'a deleted key is back',
  },
  {
    name: 'a shutdown reaps although hints are left',
    plant: () => vi.spyOn(NodeCleanup.prototype, 'isFreeOfHints').mockReturnValue(true),
    check: 'a deleted key is back',
  },
  {
    name: 'a shutdown overlooks the rows of earlier runs',
    plant: () => vi.spyOn(Overdue.prototype, 'partitions').mockReturnValue([]),
    check: 'an overdue object is left',
  },
]

const start = Number(process.env['RINGSPUN_SEED'] ?? 1_000)

it.each(bugs)('any 20 consecutive seeds fail if $name', ({ plant, check }) => {
  plant()
  const tried = Array.from({ length: 20 }, (_, at) => start + at)
  expect(tried.some((seed) => runShortRuns(seed).violations.some((each) => each.check === check))).toBe(true)
})
