// Acknowledged writes that are in the redo log but not yet in rows survive a process crash, including hints,
// deletions and their effect on the hash trees. An unreadable log counts as data loss.

import { describe, expect, it } from 'vitest'
import type { NodeId } from '../../../dist/base/units.js'
import type { World } from '../../../dist/lab/sim/world.js'
import { redoBounds } from '../../../dist/storage/redo-log/redo-record.js'
import {
  copyAt,
  diskAt,
  drainHints,
  expectNoTrace,
  fetchFrom,
  hintsOf,
  keyLedBy,
  mustGet,
  mustPut,
  nodeOf,
  preference,
  sendAway,
  settle,
  startWorld,
  values,
  valuesAtEach,
} from '../../lab/sim/helpers.js'
import { expectTrueTrees } from '../../lab/sim/trees.js'

const latest = { conflicts: 'last-write-wins' } as const
const keys = Array.from({ length: 30 }, (_, index) => `k${index}`)

function restart(world: World, kind: 'process' | 'power'): void {
  world.crash(kind)
  world.start()
}

function logRows(world: World, node: NodeId): number {
  let found: number | undefined
  nodeOf(world, node).disk.walk(redoBounds.after, redoBounds.before, 10_000, (_error, rows) => {
    found = rows.length
  })
  world.runUntil(() => found !== undefined)
  return found as number
}

describe('an object without a row', () => {
  it.each(['process', 'power'] as const)('survives several %s failures in a row', (kind) => {
    const world = startWorld({ seed: 1, nodes: 3 })
    for (const key of keys) mustPut(world, key, `first ${key}`, { ...latest, w: 3, dw: 3 })
    for (const key of keys) mustPut(world, key, `second ${key}`, { ...latest, w: 3, dw: 3 })
    for (const node of [1, 2, 3]) expect(logRows(world, node)).toBeGreaterThan(0)
    for (let i = 0; i < 3; i++) {
      restart(world, kind)
      for (const key of keys) {
        expect(valuesAtEach(world, key)).toEqual(Array.from({ length: 3 }, () => [`second ${key}`]))
      }
      expectTrueTrees(world)
    }
    // In the end all rows are written, and the log is empty.
    world.pass(60_000)
    for (const node of [1, 2, 3]) {
      for (const key of keys) expect(diskAt(world, node, key)).toBeDefined()
      expect(logRows(world, node)).toBe(0)
    }
  })

  it('that was adopted from a dead thread survives a power failure before it is flushed', () => {
    const world = startWorld({ seed: 2, nodes: 3 })
    for (const key of keys) mustPut(world, key, `value ${key}`, { ...latest, w: 3, dw: 1, level: 'disk' })
    for (const node of [1, 2, 3]) world.kill(node)
    settle(world)
    restart(world, 'power')
    for (const key of keys) expect(values(world, key, { ...latest, r: 3 })).toEqual([`value ${key}`])
    expectTrueTrees(world)
  })
})

describe('a hint', () => {
  it('that is only in the log of its fallback is delivered after a process crash', () => {
    const world = startWorld({ seed: 3, nodes: 5 })
    const key = keyLedBy(world, 1)
    const [first, second, , fourth] = preference(world, key) as [NodeId, NodeId, NodeId, NodeId]
    mustPut(world, key, 'before', { ...latest, w: 3, dw: 3 })
    sendAway(world, [first])
    mustPut(world, key, 'while it was away', { ...latest, w: 3, dw: 3 })
    expect(hintsOf(world)).toEqual({ [`${fourth}->${first}`]: 1 })
    restart(world, 'process')
    drainHints(world)
    for (const node of [first, second]) {
      expect(copyAt(world, node, key)?.siblings.map(({ value }) => `${Buffer.from(value)}`)).toEqual([
        'while it was away',
      ])
    }
    // The fallback has deleted the hint, and it stays deleted.
    restart(world, 'process')
    settle(world)
    expect(hintsOf(world)).toEqual({})
  })
})

describe('a reaped object', () => {
  it('does not come back from older records of the log', () => {
    const world = startWorld({ seed: 4, nodes: 3, reapAfterMs: 1_000, antiEntropyEveryMs: 0 })
    mustPut(world, 'a', 'old', { ...latest, w: 3, dw: 3 })
    const read = mustGet(world, 'a', latest).object
    const context = { clock: read?.clock ?? [], stamp: read?.siblings[0]?.stamp ?? 0 }
    mustPut(world, 'a', '', { ...latest, change: 'delete', context, w: 3, dw: 3 })
    for (let i = 0; i < 40 && copyAt(world, 1, 'a') !== undefined; i++) world.pass(200)
    expectNoTrace(world, 'a')
    world.pass(50)
    restart(world, 'process')
    expectNoTrace(world, 'a')
    expectTrueTrees(world)
  })
})

describe('a corrupt record in the redo log', () => {
  it('counts as data loss, and the node is incomplete until it has caught up with its peers', () => {
    const world = startWorld({ seed: 5, nodes: 3 })
    for (const key of keys) mustPut(world, key, `value ${key}`, { ...latest, w: 3, dw: 3 })
    const node = nodeOf(world, 1)
    const exited = node.exitNotice('damaged', { failure: false })
    node.corruptLog(0.5)
    world.pass(1)
    world.notifySupervisor(exited)
    world.pass(5)
    for (const other of [2, 3]) world.network.cutLink(other, 1)
    world.start()
    expect(node.verdict).toMatchObject({ amnesia: true, lacksSince: 0 })
    expect(node.verdict?.reason).toMatch(/invalid redo row/)
    expect(fetchFrom(world, 1, 'k0')).toMatchObject({ complete: false })
    world.network.healAll()
    settle(world, 10_000)
    for (const key of keys)
      expect(valuesAtEach(world, key)).toEqual(Array.from({ length: 3 }, () => [`value ${key}`]))
    expectTrueTrees(world)
  })
})
