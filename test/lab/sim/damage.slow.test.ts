// The damage simulation: no seed ends in a silent loss, and its oracle notices a broken rule of repair.

import { afterEach, expect, it, vi } from 'vitest'
import { runDamage } from '../../../build/simulation/damage/run-damage.js'
import { SimRepairs } from '../../../dist/lab/sim/damage/repairs.js'
import { RowCopy } from '../../../dist/runtime/repair/copy-rows.js'
import { RepairLedger } from '../../../dist/runtime/repair/ledger.js'
import { Vnodes } from '../../../dist/runtime/vnodes.js'
import { seeds } from '../../support/runs.js'

afterEach(() => void vi.restoreAllMocks())

it.each([...seeds(1, 120)])('seed %i of the damage simulation recovers fully or states its loss', (seed) => {
  expect(runDamage(seed).violations).toEqual([])
})

const { noteStarted } = RepairLedger.prototype
const purgedUntil = () => vi.spyOn(SimRepairs.prototype, 'purgedUntil', 'get')

const bugs = [
  {
    name: 'a corrupt store is replaced by an empty one',
    plant: () => vi.spyOn(RowCopy.prototype, 'run').mockImplementation((_target, done) => done(undefined)),
    check: 'an intact copy was not recovered',
    near: 1,
  },
  {
    name: 'the nodes ignore the recorded losses',
    plant: () => vi.spyOn(Vnodes.prototype, 'setLosses').mockReturnValue(),
    check: 'a loss is silent',
    near: 1,
  },
  {
    name: 'all objects of an outdated store are merged',
    plant: () => purgedUntil().mockReturnValue(0),
    check: 'a deleted key is back',
    near: 13,
  },
  {
    name: 'a replica vouches for writes that it has not received',
    plant: () => purgedUntil().mockReturnValue(2 ** 52),
    check: 'a loss is silent',
    near: 16,
  },
  {
    name: 'a store that was set aside is never read again',
    plant: () =>
      vi.spyOn(RepairLedger.prototype, 'noteStarted').mockImplementation(function (
        this: RepairLedger,
        node,
        seen,
      ) {
        noteStarted.call(this, node, seen, 0)
      }),
    check: 'an intact copy was not recovered',
    near: 16,
  },
]

it.each(bugs)('the damage simulation fails if $name', ({ plant, check, near }) => {
  plant()
  const tried = Array.from({ length: 200 }, (_, at) => near + at)
  const found = tried.find((seed) => runDamage(seed).violations.some((each) => each.check === check))
  expect(found).toBeDefined()
})
