// While requests are late, no background task exceeds its budget of rows per second, and every task still
// finishes. The clock is simulated and the rows are counted, so the results do not depend on the machine.

import { describe, expect, it } from 'vitest'
import { placeOwners } from '../../../dist/core/ring/placement.js'
import { type SimWrite, simBucket } from '../../../dist/lab/sim/client.js'
import type { SimNode } from '../../../dist/lab/sim/node.js'
import type { World } from '../../../dist/lab/sim/world.js'
import type { WorldOptions } from '../../../dist/lab/sim/world-options.js'
import { reapsPerSlice, sliceRows, slicesMin } from '../../../dist/runtime/background/admission.js'
import { isObjectRow } from '../../../dist/storage/row-keys.js'
import type { Store } from '../../../dist/storage/store.js'
import { hasNoHints, nodeOf, sendAway, startWorld, untilFlushed } from '../../lab/sim/helpers.js'
import { byPlace, keys, latest, valueAt } from '../ranges/helpers.js'

const keyCount = 4_000
const windowMs = 250
/** A window may start with a slice that has grown, and end with one whose time has just begun. */
const extraSlices = 3

type Count = (node: SimNode) => number

const allNodes = (world: World) => [...world.nodes.values()]
const total = (world: World, count: Count) => allNodes(world).reduce((sum, node) => sum + count(node), 0)
const held: Count = ({ storage }) => storage?.memory.objects ?? 0
const deleted: Count = ({ dispatcher }) => dispatcher?.engine.journal.deletionCount ?? 0
const reaped: Count = ({ dispatcher }) => dispatcher?.actors.reaper.reaped ?? 0

/** Starts two nodes whose requests are always late. `read` counts the object rows that a node has walked. */
function lateWorld(options: Partial<WorldOptions> = {}): { world: World; read: Count } {
  const rowsRead: number[] = []
  const wrapStore = (node: number, store: Store): Store => {
    const walk: Store['walk'] = (after, before, limit, done, backwards) => {
      const count: typeof done = (error, rows) => {
        rowsRead[node] = (rowsRead[node] ?? 0) + rows.filter(({ row }) => isObjectRow(row)).length
        done(error, rows)
      }
      store.walk(after, before, limit, count, backwards)
    }
    return { ...store, walk }
  }
  const world = startWorld({
    seed: 1,
    nodes: 2,
    partitions: 4,
    memoryBytes: 8 * 1024 * 1024,
    transcript: 'digest',
    lateness: { lateUntil: Number.POSITIVE_INFINITY, declareLate: () => {} },
    wrapStore,
    ...options,
  })
  return { world, read: ({ node }) => rowsRead[node] ?? 0 }
}

/** Writes 2,500 keys a second. */
function write(world: World, count: number, options: SimWrite = {}): void {
  for (let key = 1; key <= count; key++) {
    world.client.put(`k${key}`, valueAt(key), { ...latest, encoding: 2, w: 1, ...options })
    if (key % 50 === 0) world.pass(20)
  }
}

function filledWorld(options: Partial<WorldOptions> = {}): { world: World; read: Count } {
  const late = lateWorld(options)
  write(late.world, keyCount)
  untilFlushed(late.world)
  return late
}

/** Runs a task to its end, and expects that its busiest window uses the budget without exceeding it. */
function expectPaced(world: World, count: Count, rowsPerSlice: number, isDone: () => boolean): void {
  const slices = (slicesMin * windowMs) / 1000
  let most = 0
  for (const end = world.now() + 60_000; !isDone() && world.now() < end;) {
    const before = allNodes(world).map(count)
    world.pass(windowMs)
    most = Math.max(most, ...allNodes(world).map((node, at) => count(node) - (before[at] as number)))
  }
  expect(isDone()).toBe(true)
  expect(most).toBeLessThanOrEqual((slices + extraSlices) * rowsPerSlice)
  expect(most).toBeGreaterThan((slices / 2) * rowsPerSlice)
}

describe('while requests are late', () => {
  it('transfers and the cleanup after them finish within their budgets', () => {
    const { world, read } = filledWorld({ nodes: 1, partitions: 8 })
    world.add(2)
    world.change(placeOwners(8, [1, 2], 1))
    world.runUntil(() => world.ring.change !== undefined)
    expectPaced(world, read, sliceRows.write, () => world.ring.change === undefined)
    expectPaced(world, deleted, sliceRows.delete, () => total(world, held) === keyCount)
  })

  it('an empty node is rebuilt within the budget', () => {
    const { world, read } = filledWorld()
    sendAway(world, [2])
    nodeOf(world, 2).wipe()
    world.start()
    expectPaced(world, read, sliceRows.write, () => world.whole)
    expect(held(nodeOf(world, 2))).toBe(keyCount)
  })

  it('hints are delivered within the budget', () => {
    const { world } = lateWorld()
    sendAway(world, [2])
    write(world, keyCount)
    untilFlushed(world)
    world.start()
    // The first page needs no slice.
    world.runUntil(() => total(world, deleted) > 0)
    expectPaced(world, deleted, sliceRows.write, () => allNodes(world).every(hasNoHints))
    expect(held(nodeOf(world, 2))).toBe(keyCount)
  })

  it('a deep repair finishes within the budget', () => {
    const { world, read } = filledWorld()
    const audits = [0, 1, 2, 3].map((each) => world.client.audit(each, { repairs: true, deep: true }))
    const isDone = () => audits.every(({ response }) => response?.type === 'audit-answered')
    expectPaced(world, read, sliceRows.read, isDone)
  })

  it('the replica counts of a higher n are written within the budget', () => {
    const { world, read } = filledWorld({ n: 1 })
    world.setReplicaCount(2)
    const isRaised = ({ storage }: SimNode) => [0, 1, 2, 3].every((each) => !storage?.trees.holds(each, 1, 1))
    expectPaced(world, read, sliceRows.write, () => allNodes(world).every(isRaised))
  })

  it('memory is warmed within the budget', () => {
    const { world, read } = filledWorld({ nodes: 1 })
    world.crash('process')
    world.start()
    expectPaced(world, read, sliceRows.read, () => total(world, held) === keyCount)
  })

  it.each(['memory', 'the store'])('cleared keys are deleted from %s within the budget', (place) => {
    const { world } = filledWorld({ nodes: 1, warms: false })
    if (place === 'the store') world.crash('process')
    world.start().clear()
    expectPaced(world, deleted, sliceRows.delete, () => total(world, deleted) === keyCount)
  })

  it('an index is built within the budget', () => {
    const { world, read } = filledWorld({ nodes: 1 })
    const indexes = nodeOf(world, 1).dispatcher?.engine.indexes
    indexes?.declare([[simBucket, byPlace.fields]])
    world.pass(1)
    expectPaced(world, read, sliceRows.read, () => indexes?.building.size === 0)
  })

  it('a range does not wait for the budget of its index build', () => {
    const { world } = filledWorld()
    const budgetedMs = (1000 * keyCount) / (slicesMin * sliceRows.read)
    expect(keys(world, { ...byPlace, limit: 2 }, budgetedMs / 2)).toEqual(['k1', 'k2'])
  })

  it('keys that expire at the same moment are reaped within the budget', () => {
    const { world } = lateWorld({ reapAfterMs: 2_000 })
    write(world, keyCount, { expires: world.wall() + 10_000 })
    // The last stage may run half again as fast as the search.
    expectPaced(world, reaped, 1.5 * reapsPerSlice, () => total(world, reaped) === keyCount)
  })

  it('reaping keeps up with keys that expire five times as fast as its minimum rate', () => {
    const { world } = lateWorld({ nodes: 1, partitions: 16, reapAfterMs: 1_000 })
    const reapedBySecond: number[] = []
    for (let second = 0; second < 12; second++)
      world.schedule(second * 1000, () => reapedBySecond.push(total(world, reaped)))
    write(world, 12 * 2_500, { expires: world.wall() + 1 })
    const [from, to] = [reapedBySecond[7], reapedBySecond[11]] as [number, number]
    expect((to - from) / 4).toBeGreaterThan(0.95 * 2_500)
  })
})
