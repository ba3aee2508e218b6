// Merges the objects and hints of all stores of a closed directory, in one pass in the order of their rows.
//
// Invariant: an intact copy is left out only if `mayDiscard` allows that, as in a repair.

import type { Key, NodeId } from '../../../base/units.js'
import { hashOf } from '../../../core/ring/ring.js'
import { latestTimestamp } from '../../../core/versions/encoded-object.js'
import { hasValidChecksum } from '../../../core/versions/object-codec.js'
import { type Coverage, mayDiscard } from '../../../runtime/repair/coverage.js'
import { allHintBounds, type Bounds, hintBounds, isObjectRow, keyOfRow } from '../../../storage/row-keys.js'
import { isInGap } from '../../../storage/salvage/gaps.js'
import { mergeCopies } from '../../../storage/salvage/remnants.js'
import { groupByRow } from '../../../storage/salvage/sorted-changes.js'
import type { SalvagedRow } from '../../../storage/salvage/store-reader.js'
import type { RowKey } from '../../../storage/store.js'
import type { ClosedNode, ClosedStore } from './closed-stores.js'

/** An object or a hint, under the row of its object. */
export interface Copy extends SalvagedRow {
  readonly node: NodeId
}

export interface MergedObject {
  readonly row: RowKey
  readonly key: Key
  readonly hash: number
  /** Undefined if every copy is corrupt, or the key has been deleted. */
  readonly value: Uint8Array | undefined
  readonly intact: readonly Copy[]
  /** The copies that were already corrupt when their store wrote them. */
  readonly corrupt: readonly Copy[]
}

const objectBounds: Bounds = { after: 'o', before: 'p' }

export function* mergedObjects(nodes: readonly ClosedNode[], coverage: Coverage): Generator<MergedObject> {
  const { ring } = coverage
  const sources = nodes.flatMap(({ node, stores }) =>
    stores.flatMap((store) =>
      [...hintRanges(store), objectBounds].map((bounds) => ({ items: copiesIn(node, store, bounds) })),
    ),
  )
  for (const copies of groupByRow(sources)) {
    const [{ row }] = copies
    const key = keyOfRow(row)
    const hash = hashOf(ring, key)
    const intact = copies.filter(({ value }) => hasValidChecksum(value, hash))
    const corrupt = copies.filter((copy) => !copy.isSuspect && !intact.includes(copy))
    const isKept = ({ isSuspect, value }: Copy) =>
      !isSuspect || corrupt.length > 0 || isAhead(value, intact) || !mayDiscard(coverage, key, hash, value)
    let value: Uint8Array | undefined
    for (const copy of intact.filter(isKept))
      value = value === undefined ? copy.value : mergeCopies(ring, row, value, copy.value)
    yield { row, key, hash, value, intact, corrupt }
  }
}

/** A version has not been deleted and reaped while an intact replica still has an earlier one. */
function isAhead(value: Uint8Array, copies: readonly Copy[]): boolean {
  return copies.some((other) => !other.isSuspect && latestTimestamp(other.value) < latestTimestamp(value))
}

/** Yields the range of each owner that has hints. Within it, the hints are in the order of their objects. */
function* hintRanges({ reader }: ClosedStore): Generator<Bounds> {
  for (let { after } = allHintBounds; ; ) {
    const [first] = reader.rows({ ...allHintBounds, after })
    if (first === undefined) return
    const bounds = hintBounds(first.row.charCodeAt(1))
    yield bounds
    after = bounds.before
  }
}

function* copiesIn(node: NodeId, { reader, gaps }: ClosedStore, bounds: Bounds): Generator<Copy> {
  for (const { row, value } of reader.rows(bounds)) {
    const name = isObjectRow(row) ? row : objectBounds.after + row.slice(bounds.after.length)
    yield { node, row: name, value, isSuspect: isInGap(gaps, row) }
  }
}
