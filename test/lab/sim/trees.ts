// Compares the hash trees of a simulated cluster with trees rebuilt from every key in a node's store and
// memory.

import { expect } from 'vitest'
import type { Key } from '../../../dist/base/units.js'
import { isHintKey } from '../../../dist/core/protocol/hint.js'
import type { AuditResponse, SyncReport } from '../../../dist/core/protocol/sync.js'
import { addReports, emptyReport } from '../../../dist/core/protocol/sync.js'
import { hashOf } from '../../../dist/core/ring/ring.js'
import type { SimNode } from '../../../dist/lab/sim/node.js'
import type { World } from '../../../dist/lab/sim/world.js'
import { Trees } from '../../../dist/runtime/commit/trees.js'
import { keyOfRow } from '../../../dist/storage/row-keys.js'
import type { Row } from '../../../dist/storage/store.js'
import { answerOf } from './helpers.js'

/** Compares all replicas of all partitions. */
export function audit(world: World, how: { readonly repairs: boolean; readonly deep: boolean }): SyncReport {
  let sum = emptyReport
  for (let partition = 0; partition < world.ring.partitions; partition++) {
    const answer = answerOf(world, world.client.audit(partition, how)) as AuditResponse
    expect(answer).toMatchObject({ type: 'audit-answered', missing: [] })
    sum = addReports(sum, answer.report)
  }
  return sum
}

/** Expects that the trees of every node, live and stored, match its objects. */
export function expectTrueTrees(world: World): void {
  // The trees include a batch in progress, which is not on disk yet.
  for (const node of world.nodes.values()) {
    world.runUntil(() => node.dispatcher?.engine.journal.idle !== false, 1_000)
    expectTrueTreesOf(world, node)
  }
}

function expectTrueTreesOf(world: World, node: SimNode): void {
  const { partitions } = world.ring
  const trees = node.storage?.trees as Trees
  const live = new Trees(partitions)
  const stored = new Trees(partitions)
  const objects = new Map<Key, Uint8Array>()
  for (const { row, value } of rowsOf(world, node)) {
    const key = keyOfRow(row)
    objects.set(key, value)
    stored.restoreRow(hashOf(world.ring, key), value)
  }
  const memory = node.storage?.memory as unknown as {
    walk(at: number, places: number, visit: (key: Key, hash: number, value: Uint8Array) => void): number
  }
  memory.walk(0, 1 << 30, (key, _hash, value) => {
    if (!isHintKey(key)) objects.set(key, Uint8Array.from(value))
  })
  for (const [key, value] of objects) live.restoreRow(hashOf(world.ring, key), value)
  for (let partition = 0; partition < partitions; partition++) {
    const name = `node ${node.node} partition ${partition} seed ${world.seed}`
    expect(trees.tree(partition, 1).toWords(), `live tree of ${name}`).toEqual(
      live.tree(partition, 1).toWords(),
    )
    // The next start rescans leaves that are in doubt.
    if (trees.sum(partition, 1).length === 0) continue
    const kept = trees.storedTrees()
    const expected = stored.storedTrees()
    for (const slot of new Set([...kept.keys(), ...expected.keys()])) {
      if (slot % 0x1_0000 !== partition) continue
      const words = (of: typeof kept) => of.get(slot)?.toWords() ?? new Uint32Array(2 * trees.leaves)
      expect(words(kept), `stored tree of ${name}`).toEqual(words(expected))
    }
  }
}

function rowsOf(world: World, node: SimNode): readonly Row[] {
  let rows: readonly Row[] | undefined
  node.disk.walk('o', 'p', 1_000_000, (_error, found) => {
    rows = found
  })
  world.runUntil(() => rows !== undefined)
  return rows as readonly Row[]
}
