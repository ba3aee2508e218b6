// Remembers the sizes of the rows that are about to be deleted, or replaced by a much smaller object such as
// a tombstone. The journal passes them to the store, which decides when to compact (storage/compaction.ts).
//
// Invariant: a size is kept only until the key's row is next written or deleted.

import type { Key } from '../../base/units.js'
import { type Located, modeAt } from '../../core/versions/encoded-object.js'
import type { ObjectBuffer } from '../../storage/buffer/object-buffer.js'
import { rowBytes } from '../../storage/row-keys.js'
import type { RowKey, Write } from '../../storage/store.js'

export class ShrunkRows {
  private readonly sizes = new Map<Key, number>()

  constructor(private readonly memory: Pick<ObjectBuffer, 'staleRow' | 'peek'>) {}

  /** Call it before an object is overwritten or removed in memory. */
  noteChange(key: Key, hash: number, { bytes, start, end }: Located, after: Uint8Array | undefined): void {
    if (!shrinks(end - start, after) || modeAt(bytes, start, end).volatile || this.sizes.has(key)) return
    // The size of an outdated row is unknown, so the object stands in for it.
    const stale = this.memory.staleRow(key, hash)
    if (stale === undefined || stale.high !== 0 || stale.low !== 0) this.sizes.set(key, end - start)
  }

  /** Records a row that an object from the redo log will replace. */
  noteReplayed(key: Key, hash: number, row: Uint8Array): void {
    if (shrinks(row.length, this.memory.peek(key, hash))) this.sizes.set(key, row.length)
  }

  /** Returns the write that stores or deletes the key's row. */
  writeOf(key: Key, row: RowKey, value: Uint8Array | undefined): Write {
    const size = this.sizes.size === 0 ? undefined : this.sizes.get(key)
    if (size === undefined) return { row, value }
    this.sizes.delete(key)
    return { row, value, replacedBytes: rowBytes(row, size) }
  }
}

function shrinks(bytes: number, after: Uint8Array | undefined): boolean {
  return after === undefined || 2 * after.length < bytes
}
