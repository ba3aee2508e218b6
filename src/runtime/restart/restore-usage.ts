// Counts the objects that a node without a directory has inherited (derived/store-usage.ts).
//
// Invariant: each key is counted once, with its object in memory if there is one, and otherwise with its row.

import { latin1Slice } from '../../base/bytes.js'
import type { Key } from '../../base/units.js'
import { isHintKey } from '../../core/protocol/hint.js'
import { hashOf, type Ring } from '../../core/ring/ring.js'
import { allObjectBounds, keyOfRow } from '../../storage/row-keys.js'
import type { Done, RowKey } from '../../storage/store.js'
import type { StoreUsage } from '../derived/store-usage.js'
import type { NodeStorage } from '../ports.js'

const pageRows = 256

/** Call this after the redo log has been replayed, and before the first turn. */
export function restoreUsage(
  usage: StoreUsage,
  { memory, store }: Pick<NodeStorage, 'memory' | 'store'>,
  ring: Ring,
  done: Done,
): void {
  memory.eachEntry(({ bytes, keyAt, valueAt, end }) => {
    const key = latin1Slice(bytes, keyAt, valueAt) as Key
    if (!isHintKey(key)) usage.objectChanged(key, undefined, bytes.subarray(valueAt, end))
  })
  const countRows = (after: RowKey): void =>
    store.walk(after, allObjectBounds.before, pageRows, (error, rows) => {
      const last = rows.at(-1)
      if (error !== undefined || last === undefined) return done(error)
      for (const { row, value } of rows) {
        const key = keyOfRow(row)
        if (!memory.has(key, hashOf(ring, key))) usage.objectChanged(key, undefined, value)
      }
      countRows(last.row)
    })
  if (memory.hasAllRows) done(undefined)
  else countRows(allObjectBounds.after)
}
