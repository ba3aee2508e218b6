// Anti-entropy (Dynamo 4.7). Replicas compare hash trees, which shows cheaply whether and where they differ,
// and repair the differences without a client request. No acknowledged write is lost, and no deleted value
// comes back.

import { describe, expect, it } from 'vitest'
import { limits } from '../../../dist/base/limits.js'
import { vnodeAddress } from '../../../dist/core/protocol/address.js'
import { hashOf } from '../../../dist/core/ring/ring.js'
import { withMode } from '../../../dist/core/versions/mode.js'
import type { Conflicts, StoredObject } from '../../../dist/core/versions/object.js'
import { encodeObject } from '../../../dist/core/versions/object-codec.js'
import { internalKey } from '../../../dist/lab/sim/client.js'
import type { World } from '../../../dist/lab/sim/world.js'
import type { WorldOptions } from '../../../dist/lab/sim/world-options.js'
import { objectRow } from '../../../dist/storage/row-keys.js'
import {
  copyAt,
  mustPut,
  nodeOf,
  partitionOfKey,
  preference,
  setNetwork,
  settle,
  startWorld,
  takeDown,
  untilFlushed,
  valuesAtEach,
} from '../../lab/sim/helpers.js'
import { audit, expectTrueTrees } from '../../lab/sim/trees.js'
import { runs, seeds } from '../../support/runs.js'

const keys = Array.from({ length: 200 }, (_, index) => `k${index}`)
const looking = { repairs: false, deep: false } as const
const reading = { repairs: false, deep: true } as const
const mending = { repairs: true, deep: false } as const

function filled(seed: number, options: Partial<WorldOptions> = {}): World {
  const world = startWorld({ seed, nodes: 3, ...options })
  for (const key of keys) mustPut(world, key, `value of ${key}`, { w: 3 })
  settle(world)
  return world
}

/** Builds the object that a write would create, without performing the write. */
function oneValue(
  counter: number,
  text: string,
  conflicts: Conflicts = 'last-write-wins',
  copies = 2,
): StoredObject {
  const dot = { actor: 77, counter }
  const encoding = withMode(1, conflicts, false, copies)
  const value = Buffer.from(text)
  const sibling = { dot, stamp: 3_500_000_000_000_000 + counter, expires: 0, deleted: false, encoding, value }
  return { clock: [{ ...dot, time: 1 }], siblings: [sibling] }
}

/** Stores a version at one replica only. */
function plant(world: World, node: number, key: string, value: string): void {
  const internal = internalKey(key)
  const hash = hashOf(world.ring, internal)
  const self = vnodeAddress(node, partitionOfKey(world, key))
  const object = encodeObject(oneValue(1, value, 'siblings', 3), hash)
  const message = { type: 'replicate', key: internal, hash, object, level: 'os' } as const
  const deadline = world.now() + 60_000
  nodeOf(world, node).dispatcher?.receive({ to: self, from: self, request: 0, deadline, message })
  world.wake(nodeOf(world, node))
  settle(world)
}

describe('replicas that are equal', () => {
  it('exchange one root each and nothing else', () => {
    const world = filled(1)
    const pairs = world.ring.partitions * 2
    expect(audit(world, looking)).toMatchObject({
      messages: 2 * pairs,
      listed: 0,
      differing: 0,
      pulled: 0,
      pushed: 0,
      unread: 0,
      corrected: 0,
    })
  })

  it('are also found equal by a deep audit, which reads every object', () => {
    const world = filled(2)
    const report = audit(world, reading)
    expect(report).toMatchObject({ differing: 0, damaged: 0, corrected: 0 })
    expect(report.listed).toBe(2 * keys.length)
  })
})

describe('nodes that find no difference', () => {
  it('compare less and less often, and speed up again once they find one', () => {
    const world = filled(5, { antiEntropyEveryMs: 20 })
    const all = [1, 2, 3].map((node) => nodeOf(world, node))
    const comparisonsASecond = (seconds: number): number => {
      const compared = () =>
        all.reduce((sum, { dispatcher: host }) => sum + (host?.actors.antiEntropy.compared ?? 0), 0)
      const before = compared()
      world.runUntil(() => false, seconds * 1_000)
      return (compared() - before) / seconds
    }
    const atFirst = comparisonsASecond(2)
    world.runUntil(() => false, 120_000)
    expect(comparisonsASecond(20)).toBeLessThan(atFirst / 2)
    plant(world, 2, 'k3', 'known to one')
    const isMended = () =>
      preference(world, 'k3').every((node) => (copyAt(world, node, 'k3')?.siblings.length ?? 0) === 2)
    expect(world.runUntil(isMended, 60_000)).toBe(true)
    expect(comparisonsASecond(2)).toBeGreaterThan(atFirst / 2)
  })
})

describe('an idle cluster', () => {
  const idle = { antiEntropyEveryMs: 100, partitions: 256, isIdle: () => true }
  const syncsWithin = (world: World, ms: number): number => {
    const compared = () => nodeOf(world, 1).dispatcher?.actors.antiEntropy.compared ?? 0
    const before = compared()
    world.runUntil(() => false, ms)
    return compared() - before
  }

  it('compares replicas rarely, but repairs every difference within a round', () => {
    const world = filled(6, idle)
    expect(syncsWithin(world, 60_000)).toBeLessThan(15)
    const planted = keys.slice(0, 3)
    for (const key of planted) plant(world, 2, key, 'known to one')
    const isRepaired = (key: string) => valuesAtEach(world, key).every((values) => values?.length === 2)
    expect(world.runUntil(() => planted.every(isRepaired), 20 * 60_000)).toBe(true)
  })

  it('compares at full speed as soon as a node has restarted, and then slows down again', () => {
    const world = filled(7, idle)
    world.runUntil(() => false, 20_000)
    takeDown(world, [2])
    world.start()
    expect(syncsWithin(world, 3_000)).toBeGreaterThan(16)
    world.runUntil(() => false, 60_000)
    expect(syncsWithin(world, 60_000)).toBeLessThan(15)
  })
})

describe('one key that differs', () => {
  it.each([1, 2, 3])('at node %i costs one path of the tree and one object', (node) => {
    const world = filled(3)
    plant(world, node, 'k17', 'known to one')
    const report = audit(world, mending)
    const equalPairs = world.ring.partitions * 2
    // A request and a response for the root, for two levels (the last one twice) and for one page of keys.
    const path = 2 * (1 + 1 + 2 + 1) - 2
    const comparisons = report.messages - 2 * equalPairs
    expect(comparisons).toBeLessThanOrEqual(2 * path)
    expect(report.differing).toBeGreaterThanOrEqual(1)
    expect(report.keys.every((key) => key === internalKey('k17'))).toBe(true)
    expect(report.listed).toBeLessThanOrEqual(8)
    // The other replicas may need a second round, since only one replica had the version.
    audit(world, mending)
    expect(valuesAtEach(world, 'k17')).toEqual(
      Array.from({ length: 3 }, () => ['known to one', 'value of k17']),
    )
    expect(audit(world, looking).messages).toBe(2 * equalPairs)
  })

  it('is found and repaired without an audit', () => {
    const world = filled(4, { antiEntropyEveryMs: 20 })
    plant(world, 2, 'k3', 'known to one')
    const done = world.runUntil(
      () => preference(world, 'k3').every((node) => (copyAt(world, node, 'k3')?.siblings.length ?? 0) === 2),
      60_000,
    )
    expect(done).toBe(true)
    expect(audit(world, looking).differing).toBe(0)
  })
})

describe('a node that was wiped', () => {
  it('catches up within 10 seconds, without a client request', () => {
    const world = filled(5)
    takeDown(world, [2])
    nodeOf(world, 2).wipe()
    const begun = world.now()
    world.start()
    world.runUntil(() => world.whole, 60_000)
    const took = world.now() - begun
    expect(world.whole).toBe(true)
    expect(took).toBeLessThan(10_000)
    for (const key of keys) expect(copyAt(world, 2, key)).toEqual(copyAt(world, 1, key))
    expect(audit(world, reading)).toMatchObject({ differing: 0, corrected: 0 })
    settle(world)
    expectTrueTrees(world)
  })
})

describe('a lost replica', () => {
  it('is restored from another node when its bytes are corrupt on disk', () => {
    const world = filled(6)
    untilFlushed(world)
    const [node] = preference(world, 'k5') as [number]
    const internal = internalKey('k5')
    const row = objectRow(partitionOfKey(world, 'k5'), internal)
    const { disk } = nodeOf(world, node)
    const bytes = Uint8Array.from(disk.peek(row) as Uint8Array)
    bytes[bytes.length - 6] = (bytes[bytes.length - 6] as number) ^ 0x10
    disk.commit([{ row, value: bytes }], 'disk', () => {})
    // Restart the node, because its copy in memory would hide the corruption.
    takeDown(world, [node])
    world.start()
    settle(world)
    const found = audit(world, reading)
    // Each of the other two replicas compares with it.
    expect(found).toMatchObject({ damaged: 2, differing: 2 })
    const mended = audit(world, { repairs: true, deep: true })
    expect(mended.pulled).toBe(1)
    settle(world)
    expect(audit(world, reading)).toMatchObject({ damaged: 0, differing: 0 })
    expect(copyAt(world, node, 'k5')).toEqual(copyAt(world, preference(world, 'k5')[1] as number, 'k5'))
  })

  it('is restored when its node returns, even if there was no room for a hint', () => {
    const before = limits.hintBytesMax
    const world = startWorld({ seed: 7, nodes: 4, antiEntropyEveryMs: 1_000_000 })
    try {
      Object.assign(limits, { hintBytesMax: 0 })
      takeDown(world, [2])
      // Two of three replicas have the write, so the quorum needs no hint, and the fallback refuses it.
      for (const key of keys) mustPut(world, key, `value of ${key}`, { w: 2 })
      world.start()
      const lacks = () =>
        keys.filter(
          (key) => preference(world, key).slice(0, 3).includes(2) && copyAt(world, 2, key) === undefined,
        )
      world.runUntil(() => lacks().length === 0, 60_000)
      expect(lacks()).toEqual([])
    } finally {
      Object.assign(limits, { hintBytesMax: before })
    }
  })
})

describe('the hash trees', () => {
  it.each(seeds(0, 11))('match the objects after any sequence of events (%i)', (seed) => {
    const world = startWorld({
      seed: 100 + seed,
      nodes: 4,
      memoryBytes: 256 * 1024,
      antiEntropyEveryMs: 30,
    })
    setNetwork(world, { loss: 0.02, duplication: 0.02 })
    for (let step = 0; step < 150; step++) {
      const key = keys[(step * 7 + seed) % 60] as string
      const conflicts = step % 3 === 0 ? 'siblings' : 'last-write-wins'
      const change = step % 5 === 0 ? 'delete' : 'value'
      const level = step % 11 === 0 ? 'memory' : 'disk'
      world.client.put(key, `value ${step} ${'x'.repeat(step * 10)}`, {
        w: 2,
        dw: step % 2,
        change,
        conflicts,
        level,
      })
      world.pass(step % 4 === 0 ? 40 : 1)
      if (step % 37 === seed % 37) world.kill(1 + (step % 4))
      if (step === 70) {
        world.crash(seed % 2 === 0 ? 'process' : 'power')
        world.start()
      }
    }
    setNetwork(world, { loss: 0, duplication: 0 })
    settle(world, 20_000)
    expectTrueTrees(world)
    expect(audit(world, reading)).toMatchObject({ differing: 0, damaged: 0, corrected: 0 })
    world.crash('process')
    world.start()
    settle(world, 20_000)
    expectTrueTrees(world)
    expect(audit(world, reading)).toMatchObject({ differing: 0, damaged: 0, corrected: 0 })
  })
})

describe('buckets with fewer replicas than others', () => {
  it('are synced only to their own replicas', () => {
    const world = startWorld({ seed: 9, nodes: 4, antiEntropyEveryMs: 10 })
    for (const key of keys) {
      const n = 1 + (keys.indexOf(key) % 3)
      mustPut(world, key, `value of ${key}`, { n, w: n, r: 1 } as never)
    }
    world.pass(20_000)
    takeDown(world, [2])
    nodeOf(world, 2).wipe()
    world.start()
    settle(world, 20_000)
    for (const key of keys) {
      const n = 1 + (keys.indexOf(key) % 3)
      // The only replica was wiped.
      if (n === 1 && preference(world, key)[0] === 2) continue
      const holders = preference(world, key).filter((node) => copyAt(world, node, key) !== undefined)
      expect(holders, key).toEqual(preference(world, key).slice(0, n))
    }
    expectTrueTrees(world)
  })
})

describe('one differing key', () => {
  const count = runs(20_000)

  it(`among ${count} equal keys costs a few messages and one transfer`, () => {
    const world = startWorld({
      seed: 8,
      nodes: 2,
      n: 2,
      partitions: 1,
      memoryBytes: 64 * 1024 * 1024 + count * 400,
    })
    const tell = (node: number, key: string, object: Uint8Array, hash: number) => {
      const self = vnodeAddress(node, 0)
      const message = { type: 'replicate', key: internalKey(key), hash, object, level: 'os' } as const
      const deadline = world.now() + 60_000
      nodeOf(world, node).dispatcher?.receive({ to: self, from: self, request: 0, deadline, message })
    }
    for (let i = 0; i < count; i++) {
      const hash = hashOf(world.ring, internalKey(`k${i}`))
      const object = encodeObject(oneValue(i + 1, 'same'), hash)
      tell(1, `k${i}`, object, hash)
      tell(2, `k${i}`, object, hash)
      if (i % 500 !== 0) continue
      for (const node of [1, 2]) world.wake(nodeOf(world, node))
      world.pass(10)
    }
    settle(world, 20_000)
    expect(audit(world, looking)).toMatchObject({ messages: 2, listed: 0, differing: 0 })
    const hash = hashOf(world.ring, internalKey('k7'))
    tell(2, 'k7', encodeObject(oneValue(count + 1, 'newer'), hash), hash)
    world.wake(nodeOf(world, 2))
    settle(world)
    const report = audit(world, mending)
    expect(report).toMatchObject({ differing: 1, pulled: 1, pushed: 0, keys: [internalKey('k7')] })
    // The root, two levels, the last level again, and then the pages of one leaf, which holds a thousandth of
    // the keys.
    const pages = Math.ceil((2 * count) / 1024 / 512) + 1
    expect(report.messages).toBeLessThanOrEqual(2 * (4 + pages))
    expect(report.listed).toBeLessThan(20 + (3 * count) / 1024)
    expect(audit(world, looking)).toMatchObject({ messages: 2, listed: 0 })
  })
})
