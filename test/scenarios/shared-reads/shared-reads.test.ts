// Shared-memory reads (Dynamo 4.5; docs/internals/shared-reads.md). Such a read, called a glance in these
// tests, succeeds when r replicas have the key in memory and nothing rules it out. Otherwise the get falls
// back to messages. Each test sets up one such obstacle. The races at the end check that no shared-memory
// read misses a write that was acknowledged before it.

import { describe, expect, it } from 'vitest'
import { randomBelow, seededRandom } from '../../../dist/base/random.js'
import type { World } from '../../../dist/lab/sim/world.js'
import {
  fetchFrom,
  glance,
  mustPut,
  nodeOf,
  preference,
  sendAway,
  setNetwork,
  startWorld,
  values,
} from '../../lab/sim/helpers.js'
import { Workload } from '../../lab/sim/workload.js'
import { runs, seeds } from '../../support/runs.js'

/**
 * Starts every vnode, and lets hinted handoff establish that there are no hints. Shared memory can be read
 * from then on.
 */
function settled(world: World, key: string): void {
  values(world, key, { r: world.replicaCount })
  world.pass(2_000)
}

describe('a shared-memory read', () => {
  it('sees an acknowledged write at once, with any r', () => {
    const world = startWorld({ seed: 1, nodes: 4 })
    settled(world, 'k')
    mustPut(world, 'k', 'one', { w: 2 })
    for (let i = 0; i < 3 * 256; i += 64) {
      const found = glance(world, 'k')
      if (found !== undefined) expect(found).toEqual(['one'])
    }
    world.pass(100)
    for (const r of [1, 2, 3]) expect(glance(world, 'k', { r })).toEqual(['one'])
  })

  it('reports an absent or deleted key as empty', () => {
    const world = startWorld({ seed: 2, nodes: 4 })
    settled(world, 'k')
    expect(glance(world, 'k')).toEqual([])
    mustPut(world, 'k', 'one', { w: 3 })
    mustPut(world, 'k', '', { w: 3, change: 'delete', conflicts: 'last-write-wins' })
    world.pass(100)
    expect(glance(world, 'k', { conflicts: 'last-write-wins' })).toEqual([])
  })

  it('needs no earlier message, and gives no result while a node may hold a hint', () => {
    const world = startWorld({ seed: 3, nodes: 4 })
    world.pass(2_000)
    expect(glance(world, 'k')).toEqual([])
    for (let owner = 1; owner <= 4; owner++) world.serving.setKeepsHints(1, owner, true)
    expect(glance(world, 'k')).toBeUndefined()
  })

  it('leaves differing replicas to a read by messages, which repairs them', () => {
    const world = startWorld({ seed: 4, nodes: 3 })
    settled(world, 'k')
    mustPut(world, 'k', 'old', { w: 3, conflicts: 'last-write-wins' })
    const [first, second, third] = preference(world, 'k') as [number, number, number]
    // Only the second replica gets the newer value.
    world.network.cutLink(second, first)
    world.network.cutLink(second, third)
    mustPut(world, 'k', 'new', { w: 1, coordinator: second, conflicts: 'last-write-wins' })
    world.network.healAll()
    expect(glance(world, 'k', { r: 3, conflicts: 'last-write-wins' })).toBeUndefined()
    expect(values(world, 'k', { r: 3, conflicts: 'last-write-wins' })).toEqual(['new'])
    world.pass(200)
    expect(values(world, 'k', { r: 3, conflicts: 'last-write-wins' })).toEqual(['new'])
  })

  it('skips a node from the instant of its death until its next incarnation has caught up', () => {
    const world = startWorld({ seed: 5, nodes: 3 })
    settled(world, 'k')
    mustPut(world, 'k', 'one', { w: 3 })
    const [first] = preference(world, 'k') as [number]
    expect(glance(world, 'k', { r: 3 })).toEqual(['one'])
    world.kill(first)
    expect(glance(world, 'k', { r: 3 })).toBeUndefined()
    expect(glance(world, 'k', { r: 2 })).toEqual(['one'])
    world.runUntil(() => nodeOf(world, first).dispatcher !== undefined)
    world.pass(50)
    settled(world, 'k')
    expect(glance(world, 'k', { r: 3 })).toEqual(['one'])
  })

  it('of the only replica works again after its node has restarted, without a message to it', () => {
    const world = startWorld({ seed: 13, nodes: 3 })
    settled(world, 'k')
    mustPut(world, 'k', 'one', { n: 1, w: 1, conflicts: 'last-write-wins' })
    const [only] = preference(world, 'k') as [number]
    world.kill(only)
    expect(glance(world, 'k', { n: 1, r: 1 })).toBeUndefined()
    world.runUntil(() => nodeOf(world, only).dispatcher !== undefined)
    world.pass(2_000)
    expect(glance(world, 'k', { n: 1, r: 1 })).toEqual(['one'])
  })

  it('does not read a node for which there is a hint, until the hint is delivered', () => {
    const world = startWorld({ seed: 6, nodes: 4 })
    settled(world, 'k')
    mustPut(world, 'k', 'old', { w: 3 })
    const [first] = preference(world, 'k') as [number]
    sendAway(world, [first])
    mustPut(world, 'k', 'new', { w: 3, conflicts: 'last-write-wins' })
    expect(world.serving.hasHints(first)).toBe(true)
    expect(glance(world, 'k', { r: 3 })).toBeUndefined()
    world.start()
    world.runUntil(() => !world.serving.hasHints(first), 30_000)
    settled(world, 'k')
    expect(glance(world, 'k', { r: 3, conflicts: 'last-write-wins' })).toEqual(['new'])
  })

  it('never uses two replicas that are both missing a write for which a hint exists', () => {
    // The first run reads as the product does, and the second ignores hints.
    const stale = [false, true].map((isBlind) => {
      const world = startWorld({ seed: 9, nodes: 5 })
      settled(world, 'k')
      mustPut(world, 'k', 'old', { w: 3, conflicts: 'last-write-wins' })
      const [first, second, third, fourth] = preference(world, 'k') as [number, number, number, number]
      sendAway(world, [first])
      world.network.cutLink(second, third)
      // The second node has the write, and the fourth keeps a hint for the first.
      mustPut(world, 'k', 'new', { w: 2, coordinator: second, conflicts: 'last-write-wins' })
      world.network.cutLink(fourth, first)
      world.start()
      fetchFrom(world, first, 'k')
      if (isBlind) world.serving.hasHints = () => false
      const found = Array.from({ length: 3 * 256 }, () =>
        glance(world, 'k', { conflicts: 'last-write-wins' }),
      )
      return found.some((values) => values?.[0] === 'old')
    })
    expect(stale).toEqual([false, true])
  })

  it('in a batch uses the state from the start of the batch, and distrusts a missing key once that state has changed', () => {
    const world = startWorld({ seed: 12, nodes: 4 })
    settled(world, 'k')
    settled(world, 'none')
    mustPut(world, 'k', 'one', { w: 3 })
    world.shared.load()
    expect(['k', 'none'].map((key) => glance(world, key, {}, true))).toEqual([['one'], []])
    world.serving.setKeepsHints(1, 2, true)
    expect(['k', 'none'].map((key) => glance(world, key, {}, true))).toEqual([['one'], undefined])
    world.serving.setKeepsHints(1, 2, false)
    world.shared.load()
    expect(glance(world, 'none', {}, true)).toEqual([])
  })

  it('does not read the memory of a node that cannot be reached', () => {
    const world = startWorld({ seed: 7, nodes: 3 })
    settled(world, 'k')
    mustPut(world, 'k', 'one', { w: 3 })
    const [first] = preference(world, 'k') as [number]
    world.network.cutLink(first, 0)
    expect(glance(world, 'k', { r: 3 })).toBeUndefined()
    world.network.healAll()
    expect(glance(world, 'k', { r: 3 })).toEqual(['one'])
  })

  it('gives no result while the ring changes, and reads the new owners afterwards', () => {
    const world = startWorld({ seed: 8, nodes: 4, partitions: 8 })
    settled(world, 'k')
    mustPut(world, 'k', 'one', { w: 3 })
    world.add(5)
    const owners = Uint16Array.from(world.ring.owners, (owner, index) => (index % 4 === 0 ? 5 : owner))
    world.change(owners)
    world.runUntil(() => world.ring.change !== undefined)
    expect(glance(world, 'k')).toBeUndefined()
    world.runUntil(() => world.ring.change === undefined, 60_000)
    settled(world, 'k')
    expect(glance(world, 'k', { r: 3 })).toEqual(['one'])
  })
})

describe('shared-memory reads never miss an acknowledged write of racing writers', () => {
  it('while messages are delayed, duplicated and reordered', () => {
    let glances = 0
    for (const seed of seeds(1, 40)) {
      const world = startWorld({ seed: 5_000 + seed, nodes: 4 })
      setNetwork(world, { duplication: 0.3, reordering: true, delayMsMax: 5 })
      for (let key = 0; key < 3; key++) settled(world, `k${key}`)
      const workload = new Workload(world, { steps: 80, keys: 3, write: { w: 2 }, r: 2, glances: true })
      workload.run()
      expect(workload.finish().lost, `seed ${seed}`).toEqual([])
      glances += workload.finish().glances
    }
    expect(glances, 'nothing was answered without messages').toBeGreaterThan(runs(500))
  })

  /**
   * Runs a workload while nodes die, links fail and fallbacks take writes. Returns the number of successful
   * shared-memory reads.
   */
  function troubled(seed: number): number {
    const random = seededRandom(seed, 77)
    const world = startWorld({ seed: 6_000 + seed, nodes: 5 })
    for (let key = 0; key < 3; key++) settled(world, `k${key}`)
    const nemesis = (_world: World, _random: unknown, step: number) => {
      const node = 1 + randomBelow(random, 5)
      const drawn = random()
      if (step % 12 === 3 && nodeOf(world, node).dispatcher !== undefined) world.kill(node)
      else if (drawn < 0.08) world.network.cutLink(node, 1 + randomBelow(random, 5))
      else if (drawn < 0.16) world.network.healAll()
      if (random() < 0.1) world.pass(random() * 800)
    }
    const write = { w: 2, timeoutMs: 400 }
    const workload = new Workload(world, { steps: 100, keys: 3, write, r: 2, glances: true, nemesis })
    workload.run()
    world.network.healAll()
    world.pass(5_000)
    const { lost, glances } = workload.finish()
    expect(lost, `seed ${seed}`).toEqual([])
    return glances
  }

  it('while nodes die, fallbacks take writes, and hints are delivered', () => {
    let glances = 0
    for (const seed of seeds(1, 40)) glances += troubled(seed)
    expect(glances, 'nothing was answered without messages').toBeGreaterThan(runs(500))
  })
})
