// The rules of hedging, in a few simulated puts. test/scenarios/faults/short-pauses.test.ts has the long
// runs.

import { describe, expect, onTestFinished, test, vi } from 'vitest'
import { HedgeBudget, hedgeMsMin, hedgingPutsMax, Stalls, silenceEnd } from '../../dist/actors/stalls.js'
import { countHedges, startWithDisks } from '../lab/sim/hedging.js'
import { mustPut, valuesAtEach } from '../lab/sim/helpers.js'

/** Returns the number of second requests that puts cause within `ms`, while some nodes are paused. */
function hedgesOf(count: number, write: object, ms: number, paused = [1]): number {
  const { world } = startWithDisks(1)
  mustPut(world, 'first', 'v', { ...write, w: 2 })
  const hedges = countHedges(world)
  for (const node of paused) world.pause(node, 5_000)
  for (let at = 0; at < count; at++) world.client.put(`key-${at}`, 'v', { ...write, coordinator: 1 })
  world.pass(ms)
  return hedges.count
}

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
    ['it needs every replica', 3, { w: 3 }, true],
    ['it is part of a bulk load', 4 * hedgingPutsMax, {}, true],
    ['the budget is spent', 3, {}, false],
  ])('waits for a paused node if %s', (_name, count, options, hasBudget) => {
    const take = vi.spyOn(HedgeBudget.prototype, 'take').mockReturnValue(hasBudget)
    onTestFinished(() => take.mockRestore())
    expect(hedgesOf(count, { ...durable, ...options }, 50)).toBe(0)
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

test('at most 64 puts have two coordinators at once', () => {
  expect(hedgesOf(100, { dw: 1 }, 100, [1, 2, 3])).toBe(64)
})

test("a coordinator that needs another node's log gets twice the time", () => {
  expect([hedgesOf(1, { dw: 1 }, 38), hedgesOf(1, { dw: 2 }, 38)]).toEqual([1, 0])
})

test.each([
  [0, 64],
  [20, 4],
])('with %i puts late at a healthy node, %i leave a failed one, without a budget', (healthy, moved) => {
  const { world } = startWithDisks(1)
  const hedges = countHedges(world)
  // Only the pause of node 1 is noticed.
  world.pause(1, 5_000)
  for (const node of [2, 3]) world.threads.pause(node, 5_000, () => {})
  for (let at = 0; at < 100; at++)
    world.client.put(`key-${at}`, 'v', { dw: 1, coordinator: at < healthy ? 2 : 1 })
  world.pass(470)
  expect(hedges.count).toBe(moved)
})

test('a short silence causes no hedge, and one stall does not hide the next', () => {
  const stalls = new Stalls(1)
  stalls.noteWait('disk', 1)
  stalls.noteWait('disk', 1_000)
  expect(stalls.hedgeMs('disk')).toBe(hedgeMsMin)
})

test('a node that responds to other requests is not overdue', () => {
  const stalls = new Stalls()
  stalls.noteWait('disk', 1)
  stalls.noteResponse(1, 90)
  expect([1, 2].map((node) => stalls.isOverdue(node, 'disk', 0, 100))).toEqual([false, true])
})

test('a stalled node is tried again after five seconds', () => {
  const stalls = new Stalls()
  stalls.noteAsked(1, 'disk', 0)
  expect([4_900, 5_100].map((at) => stalls.hasStalled(1, at))).toEqual([true, false])
})

test('a pause of this thread does not count as the silence of another node', () => {
  expect(silenceEnd(100, 100)).toBe(100)
  expect(silenceEnd(100, 150)).toBeLessThanOrEqual(100)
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
  for (let at = 0; at < 100; at++) budget.notePut()
  for (let at = 0; at < hedgingPutsMax; at++) take()
  expect(take()).toEqual([false, false])
  for (let at = 0; at < 21; at++) budget.notePut()
  expect(take()).toEqual([true, false])
  expect(counts).toEqual({ putsHedged: hedgingPutsMax + 1, hedgesDenied: 1 })
})
