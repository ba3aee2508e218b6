// A write that was acknowledged before a listing began may reach a replica only during the listing. The
// replica's later pages include it, whatever brought it there, and even though it has no row yet.

import { describe, expect, it } from 'vitest'
import { keysIn } from '../../../dist/core/protocol/key-list.js'
import { internalKey } from '../../../dist/lab/sim/client.js'
import type { World } from '../../../dist/lab/sim/world.js'
import {
  answerOf,
  askVnode,
  diskAt,
  drainHints,
  hintsOf,
  keyLedBy,
  mustGet,
  mustPut,
  nodeOf,
  partitionOfKey,
  sendAway,
  separate,
  settle,
  startWorld,
} from '../../lab/sim/helpers.js'
import { loseObject, memoryAt } from '../../lab/sim/internals.js'
import { audit } from '../../lab/sim/trees.js'

const replica = 1

interface Source {
  /** Writes the key, and leaves the replica without it. */
  readonly miss: (world: World, key: string) => void
  readonly bring: (world: World, key: string) => void
}

function isolate(world: World): void {
  for (const peer of [2, 3]) separate(world, replica, peer)
}

function writeAndLose(world: World, key: string): void {
  mustPut(world, key, 'value', { w: 3 })
  loseObject(world, replica, key)
}

const sources: Record<string, Source> = {
  'a hint': {
    miss(world, key) {
      sendAway(world, [replica])
      mustPut(world, key, 'value', { w: 2 })
      isolate(world)
      world.start()
      expect(Object.values(hintsOf(world))).toEqual([1])
    },
    bring(world) {
      world.network.healAll()
      drainHints(world)
    },
  },
  'catching up': {
    miss(world, key) {
      mustPut(world, key, 'value', { w: 3 })
      isolate(world)
      world.kill(replica)
      nodeOf(world, replica).wipe()
      world.start()
    },
    bring(world) {
      world.network.healAll()
      settle(world, 0)
    },
  },
  'anti-entropy': { miss: writeAndLose, bring: (world) => audit(world, { repairs: true, deep: false }) },
  'read repair': { miss: writeAndLose, bring: (world, key) => mustGet(world, key, { r: 3 }) },
}

describe.each(Object.entries(sources))('a key that a replica receives through %s', (_name, source) => {
  it('is in the later pages of a walk and a listing that began before', () => {
    const world = startWorld({ seed: 1, nodes: 3, partitions: 8, warms: false })
    const key = keyLedBy(world, replica)
    source.miss(world, key)
    // The replica must list its store, as it does when its data exceeds its memory.
    memoryAt(world, replica).hasAllRows = false
    const page = { prefix: internalKey(''), after: '', limit: 10, begunAt: world.now() }
    const walk = () =>
      askVnode(world, replica, key, {
        ...page,
        type: 'fetch-page',
        form: 'versions',
        since: 0,
        n: 3,
        asOf: 0,
      })
    expect(walk()).toMatchObject({ rows: [] })

    source.bring(world, key)
    world.pass(10)
    expect(walk()).toMatchObject({ rows: [{ key: internalKey(key) }], complete: true })
    const partition = partitionOfKey(world, key)
    const listed = answerOf(
      world,
      world.client.scan({ ...page, partition, form: 'keys', conflicts: 'siblings', r: 1 }),
    )
    expect(keysIn(listed.keys).map(String)).toEqual([key])
    expect(diskAt(world, replica, key)).toBeUndefined()
  })
})
