// Merges the objects and hints of all stores of a closed directory, in one pass in the order of their rows.
//
// Invariant: an intact copy is left out only if a repair would leave it behind.

import type { Key } from '../../../base/units.js'
import { hashOf } from '../../../core/ring/ring.js'
import { latestTimestamp } from '../../../core/versions/encoded-object.js'
import { hasValidChecksum } from '../../../core/versions/object-codec.js'
import { type Coverage, isNeeded, replacesLastResort } from '../../../runtime/repair/coverage.js'
import { allHintBounds, type Bounds, hintBounds, isObjectRow, keyOfRow } from '../../../storage/row-keys.js'
import { isInGap } from '../../../storage/salvage/gaps.js'
import { mergeCopies } from '../../../storage/salvage/remnants.js'
import { groupByRow } from '../../../storage/salvage/sorted-changes.js'
import type { Row, RowKey } from '../../../storage/store.js'
import type { ClosedStore } from './closed-stores.js'

/** An object or a hint, under the row of its object. */
export interface Copy extends Row {
  readonly store: ClosedStore
  /** The row that holds the copy in its store. */
  readonly storedAs: RowKey
}

export interface MergedObject {
  readonly row: RowKey
  readonly key: Key
  readonly hash: number
  /** Undefined if every copy is corrupt, or the key has been deleted. */
  readonly value: Uint8Array | undefined
  readonly intact: readonly Copy[]
}

const objectBounds: Bounds = { after: 'o', before: 'p' }

export function* mergedObjects(stores: readonly ClosedStore[], coverage: Coverage): Generator<MergedObject> {
  const { ring } = coverage
  const sources = stores.flatMap((store) =>
    [...hintRanges(store), objectBounds].map((bounds) => ({ items: copiesIn(store, bounds) })),
  )
  for (const copies of groupByRow(sources)) {
    const [{ row }] = copies
    const key = keyOfRow(row)
    const hash = hashOf(ring, key)
    const intact = copies.filter(({ value }) => hasValidChecksum(value, hash))
    const needed = intact.filter(
      (copy) =>
        isNeeded(coverage, copy.store, { row: copy.storedAs, value: copy.value }, key, hash) ||
        isAhead(copy, intact),
    )
    let value: Uint8Array | undefined
    for (const copy of needed.filter((each) => !isReplaced(each, needed)))
      value = value === undefined ? copy.value : mergeCopies(ring, row, value, copy.value)
    yield { row, key, hash, value, intact }
  }
}

/** A version has not been deleted and reaped while an intact replica still has an earlier one. */
function isAhead({ store, value }: Copy, copies: readonly Copy[]): boolean {
  const isBehind = (other: Copy) =>
    !isInGap(other.store.gaps, other.storedAs) && latestTimestamp(other.value) < latestTimestamp(value)
  return !store.isLastResort && copies.some(isBehind)
}

function isReplaced({ store, storedAs, value }: Copy, copies: readonly Copy[]): boolean {
  const replaces = (other: Copy) =>
    other.store.node === store.node && other.storedAs === storedAs && replacesLastResort(other.value, value)
  return store.isLastResort && copies.some(replaces)
}

/** Yields the range of each owner that has hints. Within it, the hints are in the order of their objects. */
function* hintRanges({ reader }: ClosedStore): Generator<Bounds> {
  for (let { after } = allHintBounds; ;) {
    const [first] = reader.rows({ ...allHintBounds, after })
    if (first === undefined) return
    const bounds = hintBounds(first.row.charCodeAt(1))
    yield bounds
    after = bounds.before
  }
}

function* copiesIn(store: ClosedStore, bounds: Bounds): Generator<Copy> {
  for (const { row, value } of store.reader.rows(bounds)) {
    const name = isObjectRow(row) ? row : objectBounds.after + row.slice(bounds.after.length)
    yield { store, row: name, value, storedAs: row }
  }
}
