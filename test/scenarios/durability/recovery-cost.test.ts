// The cost of recovery depends on the writes that the crash lost, not on the size of the store. When a sync
// does have to read a partition, it makes progress however slow the pages are.

import { describe, expect, it } from 'vitest'
import { internalKey } from '../../../dist/lab/sim/client.js'
import { wrongDerivedRow } from '../../../dist/lab/sim/derived-check.js'
import { planOf } from '../../../dist/lab/sim/plan.js'
import { objectsOf } from '../../../dist/lab/sim/recount.js'
import { runPlan } from '../../../dist/lab/sim/run.js'
import type { World } from '../../../dist/lab/sim/world.js'
import type { WorldOptions } from '../../../dist/lab/sim/world-options.js'
import { expiryBounds, totalsBounds } from '../../../dist/storage/derived-rows.js'
import { objectRow } from '../../../dist/storage/row-keys.js'
import { answerOf, mustPut, nodeOf, separate, untilFlushed, valuesAtEach } from '../../lab/sim/helpers.js'
import { dropDerivedRows, meteredWorld } from '../../lab/sim/store-meter.js'
import { seeds } from '../../support/runs.js'

const latest = { conflicts: 'last-write-wins' } as const
const logged = { ...latest, w: 2, dw: 1, level: 'os' } as const
const stored = 2_400

function filledWorld(options: Partial<WorldOptions> = {}) {
  const metered = meteredWorld({ seed: 1, nodes: 3, partitions: 1, ...options })
  const { world } = metered
  for (let i = 0; i < stored; i++) {
    world.client.put(`old-${i}`, 'old', latest)
    if (i % 100 === 0) world.pass(5)
  }
  world.pass(100)
  untilFlushed(world)
  return metered
}

/** Kills the process when only some replicas have logged the last writes. */
function crashAfter(world: World, keys: readonly string[], value: string): void {
  for (const key of keys) mustPut(world, key, value, logged)
  world.crash('process')
}

function expectEverywhere(world: World, keys: readonly string[], value: string): void {
  for (const key of keys) expect(valuesAtEach(world, key), key).toEqual([[value], [value], [value]])
}

function count(world: World) {
  return answerOf(world, world.client.countKeys(internalKey(''), 2))
}

const lastKeys = ['old-7', 'old-2000', 'new-1', 'new-2']

describe('catching up after a crash reads no page of objects', () => {
  it.each([
    ['small values', 'new'],
    ['values that are too large for the redo log', 'x'.repeat(20_000)],
  ])('with %s, and the key count is available immediately', (_name, value) => {
    const { world, meter } = filledWorld()
    crashAfter(world, lastKeys, value)
    meter.reset()
    world.start()
    expect(world.whole).toBe(false)
    expect(world.runUntil(() => world.whole, 2_000)).toBe(true)
    expect(count(world)).toMatchObject({ keys: stored + 2, unknown: [] })
    world.pass(5_000)
    expect(meter.pages).toBe(0)
    expect(meter.namedRows).toBeLessThan(100)
    expectEverywhere(world, lastKeys, value)
  })

  it('while one key is written continuously', () => {
    const { world, meter } = filledWorld({ network: { delayMsMin: 0.5, delayMsMax: 4 } })
    crashAfter(world, lastKeys, 'new')
    meter.reset()
    world.start()
    for (let i = 0; i < 4_000 && !world.whole; i++) {
      world.client.put('hot', `${i}`, latest)
      world.pass(0.5)
    }
    expect(world.whole).toBe(true)
    expect(meter.pages).toBe(0)
    expectEverywhere(world, lastKeys, 'new')
  })

  it('after a second crash, when the redo log of the first is gone', () => {
    const { world, meter } = filledWorld()
    crashAfter(world, lastKeys, 'new')
    for (const [a, b] of [
      [1, 2],
      [1, 3],
      [2, 3],
    ] as const)
      separate(world, a, b)
    world.start()
    untilFlushed(world)
    expect(world.whole).toBe(false)
    expect(new Set([...world.nodes.values()].map((node) => objectsOf(node).size)).size).toBeGreaterThan(1)
    world.crash('process')
    world.network.healAll()
    meter.reset()
    world.start()
    expect(world.runUntil(() => world.whole, 2_000)).toBe(true)
    expect(meter.pages).toBe(0)
    expectEverywhere(world, lastKeys, 'new')
  })
})

describe('a sync that must read the partition', () => {
  const pagesOfPartition = Math.ceil(stored / 512) + 1

  function slowCatchUp(pageMs: number) {
    const metered = filledWorld({ rarely: (branch) => branch === 'recent-keys-unknown' })
    crashAfter(metered.world, lastKeys, 'new')
    metered.meter.pageMs = pageMs
    metered.meter.reset()
    metered.world.start()
    return metered
  }

  it.each([3_000, 25_000])('finishes when each page takes %i ms', (pageMs) => {
    const { world } = slowCatchUp(pageMs)
    expect(world.runUntil(() => world.whole, 4 * pagesOfPartition * pageMs)).toBe(true)
    expectEverywhere(world, lastKeys, 'new')
  })

  it('resumes after each interruption, so it finishes although no attempt lasts long enough', () => {
    const { world } = slowCatchUp(3_000)
    for (let attempts = 0; attempts < 4 * pagesOfPartition && !world.whole; attempts++) {
      world.pass(14_000)
      for (const [a, b] of [
        [1, 2],
        [1, 3],
        [2, 3],
      ] as const)
        separate(world, a, b)
      world.pass(15_000)
      world.network.healAll()
    }
    expect(world.whole).toBe(true)
    expectEverywhere(world, lastKeys, 'new')
  })

  it('stops reading when its requester is gone', () => {
    const { world, meter } = slowCatchUp(3_000)
    world.pass(1_000)
    expect(meter.pages).toBeGreaterThan(0)
    for (const [a, b] of [
      [1, 2],
      [1, 3],
      [2, 3],
    ] as const)
      separate(world, a, b)
    meter.reset()
    world.pass(60_000)
    expect(meter.pages).toBe(0)
  })

  it.each(seeds(19, 24))('lets a cluster with slow pages recover from crashes (seed %i)', (seed) => {
    const plan = planOf(seed, { kinds: ['process', 'power'], pageMs: 12_000 })
    expect(runPlan(plan).violations).toEqual([])
  })
})

describe('the totals that an earlier release leaves behind', () => {
  function expectRecounted(world: World, keys: number, meter: { pages: number }): void {
    world.start()
    world.pass(5_000)
    expect(count(world)).toMatchObject({ keys, unknown: [] })
    world.crash('process')
    meter.pages = 0
    world.start()
    expect(world.runUntil(() => world.whole, 2_000)).toBe(true)
    expect(count(world)).toMatchObject({ keys, unknown: [] })
    expect(meter.pages).toBe(0)
    expect(wrongDerivedRow(nodeOf(world, 1), world.ring)).toBeUndefined()
  }

  it('are built once if they are missing', () => {
    const { world, meter } = filledWorld()
    world.crash('process')
    dropDerivedRows(world)
    expectRecounted(world, stored, meter)
  })

  it('are not trusted if they are outdated', () => {
    const { world, meter } = filledWorld()
    const outdated = nodeOf(world, 1).disk.rowsWithin(totalsBounds.after, totalsBounds.before)
    expect(outdated).toHaveLength(1)
    mustPut(world, 'new', 'new', { ...latest, w: 3 })
    untilFlushed(world)
    world.crash('process')
    for (const { disk } of world.nodes.values()) disk.commit(outdated, 'disk', () => {})
    world.pass(1)
    expectRecounted(world, stored + 1, meter)
  })
})

describe('a crash while a node recounts a partition that has a corrupt row', () => {
  it('does not lose the expiry index', () => {
    const { world } = meteredWorld({ seed: 1, nodes: 3, partitions: 1 })
    mustPut(world, 'old-7', 'old', { ...latest, w: 3 })
    const mortal = { ...latest, w: 3, expires: world.wall() + 86_400_000 }
    for (let i = 0; i < 5; i++) mustPut(world, `session-${i}`, 'open', mortal)
    untilFlushed(world)
    world.crash('process')
    const row = objectRow(0, internalKey('old-7'))
    const value = Uint8Array.from(nodeOf(world, 1).disk.peek(row) as Uint8Array)
    value[value.length - 5] = (value.at(-5) as number) ^ 1
    nodeOf(world, 1).disk.commit([{ row, value }], 'disk', () => {})
    world.start()
    world.pass(5_000)

    const { after, before } = expiryBounds(0)
    const entries = () => nodeOf(world, 1).disk.rowsWithin(after, before).length
    expect(entries()).toBe(5)
    // Nothing waits for this write, so the recount starts before the node has logged it.
    world.client.put('old-7', 'new', { ...latest, dw: 0, level: 'memory' })
    expect(world.runUntil(() => entries() === 0, 1_000)).toBe(true)
    world.crash('process')
    world.start()
    world.pass(15_000)
    expect(entries()).toBe(5)
  })
})
