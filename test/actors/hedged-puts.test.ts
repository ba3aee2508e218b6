// The rules of hedging, in a few simulated puts. test/scenarios/faults/short-pauses.test.ts has the long
// runs.

import { describe, expect, test } from 'vitest'
import { HedgeBudget, hedgingPutsMax, Stalls } from '../../dist/actors/stalls.js'
import { countHedges, startWithDisks } from '../lab/sim/hedging.js'
import { mustPut, valuesAtEach } from '../lab/sim/helpers.js'

describe.each(['siblings', 'last-write-wins'] as const)('a put with %s', (conflicts) => {
  const durable = { conflicts, dw: 1 }

  test('goes around a paused node, and is stored once', () => {
    const { world } = startWithDisks(1)
    mustPut(world, 'first', 'v', durable)
    const hedges = countHedges(world)
    world.pause(1, 250)
    const calledAt = world.now()
    mustPut(world, 'key', 'v', { ...durable, coordinator: 1 })
    mustPut(world, 'next', 'v', { ...durable, coordinator: 1 })
    expect(world.now() - calledAt).toBeLessThan(70)
    world.pass(300)
    expect([hedges.count, valuesAtEach(world, 'key')]).toEqual([1, [['v'], ['v'], ['v']]])
  })

  test.each([
    ['memory', 0],
    ['os', 1],
    ['disk', 0],
  ] as const)('is not hedged on a slow disk, among puts with durability %s and dw = %i', (level, dw) => {
    const { world, disk } = startWithDisks(1)
    disk.syncMs = 80
    const hedges = countHedges(world)
    let hedged = 0
    for (let round = 0; round < 6; round++) {
      for (let at = 0; at < 10; at++) mustPut(world, `quick-${round}-${at}`, 'v', { conflicts, level, dw })
      const before = hedges.count
      mustPut(world, `order-${round}`, 'v', durable)
      hedged += hedges.count - before
    }
    expect(hedged).toBe(0)
  })
})

test('a level without samples uses the usual wait of a higher level, but not of a lower one', () => {
  const stalls = new Stalls()
  stalls.noteWait('os', 10)
  expect(['memory', 'os', 'disk'].map((level) => stalls.hedgeMs(level))).toEqual([30, 30, Infinity])
})

test('a node is judged by the level of the request that it has left unanswered', () => {
  const stalls = new Stalls()
  stalls.noteWait('memory', 1)
  stalls.noteWait('disk', 80)
  stalls.noteAsked(1, 'memory', 0)
  stalls.noteAsked(2, 'disk', 0)
  expect([stalls.hasStalled(1, 80), stalls.hasStalled(2, 80), stalls.hasStalled(2, 250)]).toEqual([
    true,
    false,
    true,
  ])
})

test("a busy log's silence runs from its previous response, and excludes the time in its queue", () => {
  const stalls = new Stalls()
  stalls.noteResponse(1, 80)
  stalls.noteAsked(1, 'disk', 155)
  expect(stalls.noteResponse(1, 160, 10)).toBe(80)
})

test('the budget counts the hedges that it grants and denies, and puts refill it', () => {
  const budget = new HedgeBudget()
  const counts = { putsHedged: 0, hedgesDenied: 0 }
  const take = (put = { mayHedge: true }) => [
    budget.take(put, { count: (what) => counts[what]++ }),
    put.mayHedge,
  ]
  for (let at = 0; at < hedgingPutsMax; at++) take()
  expect(take()).toEqual([false, false])
  for (let at = 0; at < 21; at++) budget.notePut()
  expect(take()).toEqual([true, false])
  expect(counts).toEqual({ putsHedged: hedgingPutsMax + 1, hedgesDenied: 1 })
})
