// Discards the contents of a store that has gone back in time, for example because its folder was restored
// from a copy. Keys may have been deleted and their tombstones reaped since then, so merging the old objects
// and hints with the other replicas would resurrect them. The node copies the current data instead.
//
// Invariant: an object is discarded only if one of its primaries is another node whose store is current. The
// meta row is written afterwards, so a start that is interrupted here detects the same rollback again.

import type { Key, NodeId, Partition } from '../../base/units.js'
import { keyOfHint } from '../../core/protocol/hint.js'
import { preferenceList } from '../../core/ring/preference.js'
import { hashOf, partitionOf, type Ring } from '../../core/ring/ring.js'
import { modeOf } from '../../core/versions/encoded-object.js'
import { hasValidChecksum } from '../../core/versions/object-codec.js'
import {
  allHintBounds,
  type Bounds,
  hintKeyOfRow,
  isObjectRow,
  keyOfRow,
  partitionBounds,
  partitionOfRow,
} from '../../storage/row-keys.js'
import type { Done, Row, Store, Write } from '../../storage/store.js'
import { unsoundRow } from '../../storage/tree-rows.js'

/** Decides whether to discard an object or a hint, given the hash of its key and its bytes. */
export type IsOutdated = (hash: number, value: Uint8Array) => boolean

const pageRows = 256

export function outdatedBy(currentPeers: readonly NodeId[], ring: Ring): IsOutdated {
  return (hash, value) =>
    hasValidChecksum(value, hash) &&
    preferenceList(ring, partitionOf(ring, hash))
      .slice(0, modeOf(value).copies)
      .some((node) => currentPeers.includes(node))
}

/** Deletes the outdated rows. An error means that the store rejected a write. */
export function discardRows(store: Store, ring: Ring, isOutdated: IsOutdated, done: Done): void {
  const ranges = [allHintBounds]
  for (let partition: Partition = 0; partition < ring.partitions; partition++)
    ranges.push(partitionBounds(partition))
  const step = (bounds: Bounds | undefined): void => {
    if (bounds === undefined) return done(undefined)
    store.walk(bounds.after, bounds.before, pageRows, (error, rows) => {
      // A corrupt store is replaced later, once the other nodes can fill a new one.
      if (error !== undefined) return step(ranges.pop())
      const last = rows[pageRows - 1]
      const next = last === undefined ? ranges.pop() : { ...bounds, after: last.row }
      const outdated = rows.filter((each) => isOutdated(hashOf(ring, keyOf(each)), each.value))
      if (outdated.length === 0) return step(next)
      store.commit(deletionsOf(outdated), 'os', (failure) =>
        failure === undefined ? step(next) : done(failure),
      )
    })
  }
  step(ranges.pop())
}

function keyOf({ row }: Row): Key {
  return isObjectRow(row) ? keyOfRow(row) : keyOfHint(hintKeyOfRow(row))
}

/** The deletions bypass the journal, so the stored hash tree of their partition becomes invalid. */
function deletionsOf(rows: readonly Row[]): Write[] {
  const writes: Write[] = rows.map(({ row }) => ({ row, value: undefined }))
  const { row } = rows[0] as Row
  if (isObjectRow(row)) writes.push({ row: unsoundRow(partitionOfRow(row)), value: new Uint8Array(1) })
  return writes
}
