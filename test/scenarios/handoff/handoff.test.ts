// Nodes join and leave while the cluster serves requests (Dynamo 4.9). No request fails, no key is lost, each
// partition is transferred once, and a node that dies during a transfer leaves no partial state.

import { describe, expect, it } from 'vitest'
import type { NodeId } from '../../../dist/base/units.js'
import { placeOwners } from '../../../dist/core/ring/placement.js'
import { preferenceList } from '../../../dist/core/ring/preference.js'
import { type SimRequest, textsOf } from '../../../dist/lab/sim/client.js'
import type { World } from '../../../dist/lab/sim/world.js'
import {
  answerOf,
  copyAt,
  mustPut,
  nodeOf,
  partitionOfKey,
  preference,
  settle,
  startWorld,
  values,
} from '../../lab/sim/helpers.js'
import { audit, expectTrueTrees } from '../../lab/sim/trees.js'
import { seeds } from '../../support/runs.js'

const keys = Array.from({ length: 120 }, (_, index) => `k${index}`)

function filled(seed: number, nodes: number, options: { antiEntropyEveryMs?: number } = {}): World {
  const world = startWorld({ seed, nodes, partitions: 32, ...options })
  for (const key of keys) mustPut(world, key, `0 of ${key}`, { w: 3, conflicts: 'last-write-wins' })
  settle(world)
  return world
}

/** Gives about every fifth partition to the new node, but never two of any three in a row. */
function stolenBy(world: World, node: NodeId): Uint16Array {
  const owners = Uint16Array.from(world.ring.owners)
  for (let partition = 0; partition + 2 < owners.length; partition += 5) owners[partition] = node
  return owners
}

interface Load {
  readonly requests: SimRequest[]
  readonly latest: Map<string, number>
  stop: boolean
}

/** Writes and reads continuously, each write newer than the last, and remembers the acknowledged ones. */
function load(world: World, everyMs: number): Load {
  const running: Load = { requests: [], latest: new Map(), stop: false }
  let step = 0
  const next = () => {
    if (running.stop) return
    step++
    const key = keys[(step * 13) % keys.length] as string
    const request =
      step % 3 === 0
        ? world.client.get(key, { r: 2 })
        : world.client.put(key, `${step} of ${key}`, { w: 2, conflicts: 'last-write-wins' })
    running.requests.push(request)
    if (step % 3 !== 0) running.latest.set(key, step)
    world.schedule(everyMs, next)
  }
  next()
  return running
}

function expectAllAnswered(world: World, running: Load): void {
  running.stop = true
  for (const request of running.requests) {
    expect(answerOf(world, request).type, `seed ${world.seed}`).toMatch(/answered$/)
  }
}

function expectNothingLost(world: World, running: Load): void {
  for (const [key, step] of running.latest) {
    expect(values(world, key, { r: 3, conflicts: 'last-write-wins' }), `seed ${world.seed}`).toEqual([
      `${step} of ${key}`,
    ])
  }
}

function begin(world: World, owners: Uint16Array): void {
  world.change(owners)
  expect(world.runUntil(() => world.ring.change !== undefined, 1_000)).toBe(true)
}

function untilMoved(world: World): void {
  expect(
    world.runUntil(() => world.ring.change === undefined, 300_000),
    `seed ${world.seed}: the change ends`,
  ).toBe(true)
}

describe('when a node joins', () => {
  it.each(seeds(1, 5))(
    'under load, no request fails, no key is lost, and each partition moves once (%i)',
    (seed) => {
      const world = filled(seed, 4)
      const before = Array.from({ length: 32 }, (_, partition) =>
        preferenceList(world.ring, partition).slice(0, 3),
      )
      const running = load(world, 3)
      world.add(5)
      begin(world, stolenBy(world, 5))
      world.runUntil(() => world.ring.change !== undefined, 1_000)
      const tries = () => world.transfers.map(({ tries: count }) => count)
      let most: number[] = []
      world.runUntil(() => {
        if (tries().length > 0) most = tries()
        return world.ring.change === undefined
      })
      untilMoved(world)
      expect(Math.max(...most)).toBe(1)
      world.pass(1_000)
      expectAllAnswered(world, running)
      expectNothingLost(world, running)
      // No partition has moved between two old nodes.
      for (let partition = 0; partition < 32; partition++) {
        const after = preferenceList(world.ring, partition).slice(0, 3)
        expect(after.filter((node) => node !== 5 && !(before[partition] as NodeId[]).includes(node))).toEqual(
          [],
        )
      }
      settle(world, 20_000)
      expect(audit(world, { repairs: false, deep: true })).toMatchObject({ differing: 0, corrected: 0 })
      expectTrueTrees(world)
      // A node that has handed over a partition has deleted its objects.
      for (const key of keys) {
        const holders = preference(world, key).slice(0, 3)
        for (const node of [1, 2, 3, 4, 5]) {
          if (!holders.includes(node)) expect(copyAt(world, node, key), `${key} at ${node}`).toBeUndefined()
        }
      }
    },
  )

  it.each(seeds(11, 14))('and dies halfway, it restarts, and nothing is lost (%i)', (seed) => {
    const world = filled(seed, 4)
    const running = load(world, 3)
    world.add(5)
    begin(world, stolenBy(world, 5))
    world.runUntil(() => world.transfers.some(({ stage }) => stage === 'done'), 60_000)
    world.kill(5)
    untilMoved(world)
    world.pass(2_000)
    running.stop = true
    settle(world, 20_000)
    for (const request of running.requests) answerOf(world, request)
    for (const key of keys) expect(values(world, key, { r: 3, conflicts: 'last-write-wins' }).length).toBe(1)
    expect(audit(world, { repairs: false, deep: true })).toMatchObject({ differing: 0 })
  })

  it('and dies with a put that the old owner forwarded, another coordinator completes the put', () => {
    const world = startWorld({ seed: 1, nodes: 4, partitions: 32 })
    const key = keys.find((each) => partitionOfKey(world, each) % 5 === 0) as string
    const [old, , , via] = preference(world, key) as [NodeId, NodeId, NodeId, NodeId]
    world.add(5)
    world.pass(1_000)
    // The put reaches the old owner after the partition has moved.
    world.network.clog(via, old, 200)
    const request = world.client.put(key, 'value', { w: 2, via })
    begin(world, stolenBy(world, 5))
    world.pass(190)
    expect(preference(world, key).slice(0, 3)).not.toContain(old)
    world.network.clog(old, 5, 100)
    world.pass(30)
    world.kill(5)
    expect(answerOf(world, request).type).toBe('put-answered')
    expect(values(world, key, { r: 3 })).toEqual(['value'])
  })

  it.each(seeds(21, 24))('and an old owner dies during a transfer, nothing is lost (%i)', (seed) => {
    const world = filled(seed, 4)
    world.add(5)
    begin(world, stolenBy(world, 5))
    world.runUntil(() => world.transfers.some(({ stage }) => stage === 'running'), 60_000)
    const source = world.transfers.find(({ stage }) => stage === 'running')?.transfer.source as NodeId
    world.kill(source)
    // Until all nodes know of the death, the dead node may be chosen as coordinator.
    world.pass(2)
    for (const key of keys) mustPut(world, key, `again ${key}`, { w: 2, conflicts: 'last-write-wins' })
    untilMoved(world)
    settle(world, 20_000)
    for (const key of keys)
      expect(values(world, key, { r: 3, conflicts: 'last-write-wins' })).toEqual([`again ${key}`])
    expect(audit(world, { repairs: true, deep: true }).damaged).toBe(0)
    expect(audit(world, { repairs: false, deep: true })).toMatchObject({ differing: 0 })
  })

  it('and the process crashes halfway, the handoff resumes after the restart', () => {
    const world = filled(31, 4)
    world.add(5)
    begin(world, stolenBy(world, 5))
    world.runUntil(() => (world.ring.change?.moved.reduce((sum, each) => sum + each, 0) ?? 0) > 28, 60_000)
    world.crash('process')
    world.start()
    untilMoved(world)
    settle(world, 20_000)
    for (const key of keys) expect(values(world, key, { r: 3 })).toEqual([`0 of ${key}`])
    expect(audit(world, { repairs: false, deep: true })).toMatchObject({ differing: 0 })
  })
})

describe('when a node leaves', () => {
  it.each(seeds(41, 43))('under load, no request fails and no key is lost (%i)', (seed) => {
    const world = filled(seed, 5)
    const running = load(world, 3)
    begin(world, placeOwners(32, [1, 2, 4, 5], 3))
    untilMoved(world)
    expect(world.ring.nodes).toEqual([1, 2, 4, 5])
    world.pass(1_000)
    expectAllAnswered(world, running)
    expectNothingLost(world, running)
  })
})

describe('an unreachable node', () => {
  it('does not change the ring, which only an operator can do', () => {
    const world = filled(51, 4)
    const { epoch } = world.ring
    world.network.cutLink(1, 2)
    world.network.cutLink(3, 2)
    world.network.cutLink(4, 2)
    world.network.cutLink(0, 2)
    world.pass(20_000)
    expect(world.ring.epoch).toBe(epoch)
    world.network.healAll()
    settle(world)
    for (const key of keys)
      expect(textsOf(copyAt(world, preference(world, key)[0] as number, key))).toHaveLength(1)
    expect(nodeOf(world, 2).alive).toBe(true)
    expect(partitionOfKey(world, 'k1')).toBeLessThan(32)
  })
})

describe('in the middle of a transfer', () => {
  /** Runs until the first transfer is complete, but not yet recorded in the ring. */
  function untilTaken(world: World): { key: string; source: NodeId; receiver: NodeId } {
    const taken = () =>
      world.transfers.find(
        ({ stage, transfer }) =>
          stage === 'done' && transfer.place === 0 && world.ring.change?.moved[transfer.partition] === 0,
      )
    expect(world.runUntil(() => taken() !== undefined, 60_000)).toBe(true)
    const { partition, source, receiver } = (taken() as NonNullable<ReturnType<typeof taken>>).transfer
    let number = 0
    while (partitionOfKey(world, `taken ${number}`) !== partition) number++
    return { key: `taken ${number}`, source, receiver }
  }

  it.each(seeds(31, 33))(
    'a power failure loses no write that only the new owner has on disk (%i)',
    (seed) => {
      const world = filled(seed, 4)
      world.add(5)
      begin(world, stolenBy(world, 5))
      const { key, receiver } = untilTaken(world)
      mustPut(world, key, 'acknowledged', {
        w: 1,
        dw: 1,
        conflicts: 'last-write-wins',
        coordinator: receiver,
      })
      world.crash('power')
      world.start()
      expect(world.runUntil(() => world.whole, 60_000)).toBe(true)
      expect(values(world, key, { r: 2, conflicts: 'last-write-wins' })).toEqual(['acknowledged'])
      untilMoved(world)
      settle(world, 20_000)
      expect(values(world, key, { r: 3, conflicts: 'last-write-wins' })).toEqual(['acknowledged'])
    },
  )

  it.each(seeds(41, 43))(
    'a restart of the old owner loses no write that its next incarnation acknowledges (%i)',
    (seed) => {
      const world = filled(seed, 4)
      world.add(5)
      begin(world, stolenBy(world, 5))
      const { key, source } = untilTaken(world)
      world.kill(source)
      world.runUntil(() => nodeOf(world, source).dispatcher !== undefined)
      mustPut(world, key, 'acknowledged', { w: 1, conflicts: 'last-write-wins', coordinator: source })
      untilMoved(world)
      settle(world, 90_000)
      expect(values(world, key, { r: 3, conflicts: 'last-write-wins' })).toEqual(['acknowledged'])
    },
  )
})
