// Tests the order of the steps by which a bucket's quorums change: store, publish, copy, and end.

import { describe, expect, onTestFinished, test } from 'vitest'
import { bucketPrefix } from '../../../dist/base/internal-key.js'
import type { Buckets } from '../../../dist/client/catalog/buckets.js'
import { copyBucket } from '../../../dist/client/catalog/copy-bucket.js'
import { locksBucket } from '../../../dist/client/catalog/internal-buckets.js'
import { listOf } from '../../../dist/core/protocol/key-list.js'
import type { Put } from '../../../dist/core/protocol/write.js'
import { decodeVerified } from '../../../dist/core/versions/object-codec.js'
import { ManagedQuorums } from '../../../dist/owner/catalog/managed-quorums.js'
import { QuorumChanges } from '../../../dist/owner/catalog/quorum-changes.js'
import { createDeciderTable, DeciderTable } from '../../../dist/runtime/shared/decider-table.js'
import { createLockTable } from '../../../dist/runtime/shared/lock-table.js'
import { clockOf, made } from '../../core/versions/arbitrary.js'
import { FakeDisk, nextTurn } from './helpers.js'

const soon = { interval: 2, timeout: 10_000 }

/** A cluster with one partition, whose only key is a tombstone. Its puts wait for `acknowledge`. */
function coreWithTombstone(buckets: () => Buckets) {
  const tombstone = { clock: clockOf([1, 7]), siblings: [made(1, 7, { deleted: true })] }
  const puts: Put[] = []
  const reads: object[] = []
  let acknowledge = () => {}
  const acknowledged = new Promise<void>((resolve) => {
    acknowledge = resolve
  })
  const requests = {
    check: () => {},
    // Only a listing with `since` includes tombstones.
    send: async ({ since }: { since?: number }) => ({ keys: listOf(since ? ['k'] : []), next: undefined }),
    async sendRaw(message: Put | { type: 'get' }) {
      if (message.type === 'get') return reads.push(message) && { object: tombstone }
      puts.push(message)
      return acknowledged
    },
  }
  const propertiesOf = (name: string) => buckets().get(name)
  const current = { requests, propertiesOf, partitions: 1, generations: { of: () => 0 }, hash: () => 1 }
  return { core: { current } as never, tombstone, puts, reads, acknowledge }
}

test('a copy merges the existing version into the disks of all replicas, and creates no new one', async () => {
  const buckets = new FakeDisk().open()
  const { core, tombstone, puts, reads, acknowledge } = coreWithTombstone(() => buckets)
  acknowledge()
  await copyBucket(core, 'b', buckets.set('b', { n: 4, r: 1, w: 1, dw: 0 }), 2_000)
  expect(reads).toMatchObject([{ n: 4, r: 4, pr: 4 }])
  expect(puts).toMatchObject([{ change: 'merge', n: 4, w: 4, dw: 4, pw: 4, level: 'disk' }])
  const [{ dot, stamp }] = tombstone.siblings
  expect(decodeVerified(puts[0].value).siblings).toMatchObject([{ dot, stamp, deleted: true }])
})

describe("an application's bucket", () => {
  function open(record = {}) {
    const disk = new FakeDisk()
    const table = new DeciderTable(createDeciderTable(1)).changed
    const world = {
      isSettled: true,
      duringCopy: () => {},
      copies: [] as number[],
      storedJoint: [] as unknown[],
    }
    const buckets = disk.open(
      {},
      {
        prepare: (name, from, to) => changes.prepare(name, from, to),
        changed: (name) => changes.publish(name),
      },
    )
    const changes: QuorumChanges = new QuorumChanges({
      buckets,
      table,
      store: {
        load: () => ({ defaults: [], joint: [], lowered: [], ...record }),
        *save({ joint }) {
          yield* disk.sync()
          world.storedJoint = [...joint]
        },
      },
      // Without a timer, only `finish` starts another pass.
      clock: { now: () => 0, after: () => {} },
      partitions: 1,
      nodes: () => 5,
      untilSettled: async () => world.isSettled,
      async copy(_name, n) {
        world.copies.push(n)
        world.duringCopy()
      },
      progress: () => {},
      ended: () => {},
    })
    buckets.set('b', { n: 3, r: 2, w: 2 })
    buckets.tryRecord('b')
    const isJoint = () => table.of(bucketPrefix('b'))?.isJoint === true
    return { disk, buckets, changes, world, isJoint }
  }

  test('has its joint quorums on disk before the properties that need them', () => {
    const { disk, buckets, world, isJoint } = open()
    const jointAtSave: unknown[] = []
    const save = disk.save.bind(disk)
    disk.save = (catalog) => {
      jointAtSave.push(...world.storedJoint)
      return save(catalog)
    }
    buckets.set('b', { n: 5 })
    expect([jointAtSave, isJoint()]).toEqual([[['b', { n: 5, r: 4, origin: { n: 3, generation: 0 } }]], true])
  })

  test('keeps its quorums if the joint ones cannot be stored', () => {
    const { disk, buckets, isJoint } = open()
    disk.isFull = true
    expect(() => buckets.set('b', { n: 5 })).toThrow('the disk is full')
    expect([buckets.get('b').n, isJoint()]).toEqual([3, false])
  })

  test('stays joint until a whole copy has run without any hints or missing nodes', async () => {
    const { buckets, changes, world, isJoint } = open()
    await changes.start()
    world.isSettled = false
    buckets.set('b', { n: 5 })
    await changes.finish()
    expect([world.copies, isJoint()]).toEqual([[], true])

    world.isSettled = true
    world.duringCopy = () => {
      throw new Error('a node is down')
    }
    await changes.finish()
    expect(isJoint()).toBe(true)

    world.duringCopy = () => {
      world.isSettled = false
    }
    await changes.finish()
    expect(isJoint()).toBe(true)

    Object.assign(world, { isSettled: true, duringCopy: () => {} })
    await changes.finish()
    expect([world.copies, isJoint(), world.storedJoint]).toEqual([[5, 5, 5], false, []])
  })

  test('is copied again if its n changes during the copy', async () => {
    const { buckets, changes, world, isJoint } = open()
    await changes.start()
    world.duringCopy = () => void buckets.set('b', { n: 5 })
    buckets.set('b', { n: 4 })
    await changes.finish()
    expect([world.copies, isJoint()]).toEqual([[4, 5], false])
  })

  test.each([[[1]], [[5]], [[5, 1]], [[1, 5]]])(
    'relies on its old replicas until n has changed to %j',
    async (steps) => {
      const { buckets, changes, world } = open()
      await changes.start()
      world.isSettled = false
      for (const n of steps) buckets.set('b', { n, r: 1, w: n })
      await changes.finish()
      expect(changes.replicasWritten('b')).toBe(3)
      world.isSettled = true
      await changes.finish()
      expect(changes.replicasWritten('b')).toBe(steps.at(-1))
    },
  )

  test.each([
    { expected: 5, defaults: [5] },
    { expected: 1, defaults: [1] },
    { expected: 4, defaults: [5, 4] },
    // An earlier release may have written with today's default, which is 3.
    { expected: 3, defaults: [5, 3] },
    // The last default was the target of a transition, so no write has used it.
    { expected: 5, defaults: [1], joint: [['follower', { n: 5, r: 4, origin: { n: 5, generation: 0 } }]] },
    { expected: 1, defaults: [5], joint: [['follower', { n: 5, r: 5, origin: { n: 1, generation: 0 } }]] },
    // The bucket has been dropped since.
    { expected: 3, defaults: [3], joint: [['follower', { n: 5, r: 4, origin: { n: 5, generation: 7 } }]] },
    { expected: 1, defaults: [1], joint: [['follower', { n: 5, r: 4, origin: { n: 5, generation: 7 } }]] },
    // An earlier release has stored this transition.
    { expected: 3, defaults: [1], joint: [['follower', { n: 5, r: 4 }]] },
  ])(
    'relies on $expected replicas after runs with the default n $defaults',
    ({ expected, defaults, joint = [] }) => {
      const { buckets, changes } = open({ defaults: defaults.map((n) => ({ n, r: 1 })), joint })
      buckets.reset('follower', {})
      changes.load()
      expect([changes.replicasWritten('follower'), changes.replicasWritten('b')]).toEqual([expected, 3])
    },
  )
})

describe('a managed bucket', () => {
  function open() {
    const disk = new FakeDisk()
    const shared = { deciders: createDeciderTable(1), locks: createLockTable() }
    let managed: ManagedQuorums | undefined
    const buckets = disk.open(
      { n: 1 },
      {
        demand: () => ({ nodes: 1, n: 1, transactional: [] }),
        changed: (name) => managed?.publish(name),
      },
    )
    buckets.get(locksBucket)
    const cluster = coreWithTombstone(() => buckets)
    // The cluster has grown from one node to three.
    const membership = { replicasMax: 3, ring: { nodes: [1, 2, 3] }, beginNextChange: () => {} }
    const machine = { status: { state: () => 'up' } }
    const { settings } = buckets
    managed = new ManagedQuorums({
      core: cluster.core,
      buckets,
      shared,
      settings,
      membership,
      machine,
    } as never)
    onTestFinished(() => managed.close())
    const used = () => new DeciderTable(shared.deciders).quorumsOf(bucketPrefix(locksBucket) as never)
    return { ...cluster, disk, managed, used }
  }

  test('uses joint quorums once they are on disk, and until every replica has every version', async () => {
    const { disk, managed, used, puts, acknowledge } = open()
    const started = managed.start()
    expect(used()).toMatchObject({ n: 1, r: 1 })
    await expect.poll(() => puts.length, soon).toBe(1)
    await nextTurn()
    await disk.queue.drained()
    for (const quorums of [used(), disk.given.get(locksBucket)]) expect(quorums).toMatchObject({ n: 3, r: 3 })
    acknowledge()
    await started
    await expect.poll(used, soon).toMatchObject({ n: 3, r: 2, w: 2 })
  })

  test('keeps its quorums if the joint ones cannot be stored', async () => {
    const { disk, managed, used, puts } = open()
    disk.isFull = true
    await managed.start()
    expect([used()?.n, puts]).toEqual([1, []])
  })
})
