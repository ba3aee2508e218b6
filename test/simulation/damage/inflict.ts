// The ways in which the damage simulation harms a node's store.

import { type Random, randomBelow } from '../../../dist/base/random.js'
import type { SimNode } from '../../../dist/lab/sim/node.js'
import type { MemoryStore } from '../../../dist/storage/memory-store.js'
import { metaRow } from '../../../dist/storage/meta.js'
import { redoBounds } from '../../../dist/storage/redo-log/redo-record.js'
import { allObjectBounds } from '../../../dist/storage/row-keys.js'
import { unionOf } from '../../../dist/storage/salvage/gaps.js'
import type { Row } from '../../../dist/storage/store.js'

interface Target {
  readonly node: SimNode
  /** An earlier copy of the node's store. */
  readonly backup: MemoryStore
  readonly random: Random
}

const ignore = () => {}

function deleteRows(disk: MemoryStore, rows: readonly Row[]): void {
  const deletions = rows.map(({ row }) => ({ row, value: undefined }))
  disk.commit(deletions, 'disk', ignore)
}

const logOf = (disk: MemoryStore) => disk.rowsWithin(redoBounds.after, redoBounds.before)

/** Destroys up to `count` adjacent object rows. */
function destroyRows({ node, random }: Target, count: number): void {
  const { after, before } = allObjectBounds
  const rows = node.disk.rowsWithin(after, before)
  const first = randomBelow(random, rows.length)
  const range = { from: `${rows[first - 1]?.row ?? after}\0`, to: rows[first + count]?.row ?? before }
  deleteRows(node.disk, rows.slice(first, first + count))
  node.damage.badRows = unionOf([...node.damage.badRows, range])
}

/** Only flipped bits stay hidden until their rows are read. The node notices the rest when it starts. */
export const damageKinds = {
  'flipped bits'(target: Target): void {
    for (let left = 1 + randomBelow(target.random, 4); left > 0; left--) destroyRows(target, 5)
  },
  'missing table'(target: Target): void {
    destroyRows(target, 40)
    target.node.damage.isKnown = true
  },
  'missing log'({ node }: Target): void {
    deleteRows(node.disk, logOf(node.disk))
    node.damage.isOutdated = true
  },
  'missing manifest'({ node }: Target): void {
    node.damage.isOutdated = true
  },
  'missing store'({ node }: Target): void {
    node.wipe()
  },
  'older folder'({ node, backup, random }: Target): void {
    node.restore(backup.copy(), random() < 0.5)
  },
  /** The rows go back in time, but the newer log and its meta row remain. */
  'overwritten folder'({ node, backup }: Target): void {
    const newer = [...logOf(node.disk), { row: metaRow, value: node.disk.peek(metaRow) }]
    node.restore(backup.copy(), true)
    node.disk.commit(newer, 'disk', ignore)
    node.damage.isOutdated = true
  },
} as const

export type DamageKind = keyof typeof damageKinds
