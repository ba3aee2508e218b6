// The keys whose rows this node wrote or deleted last. A crash makes replicas differ only in recent writes,
// so a sync compares these keys before it reads a whole partition (actors/vnode/sync/compare-recent.ts). The
// keys are stored, because the redo log is deleted soon after a start and does not survive a second crash.
//
// The keys are only an optimization: the hash trees prove whether they explain a difference. A missing or
// outdated row costs time, never correctness.

import { isSealed } from '../../base/crc.js'
import type { Key } from '../../base/units.js'
import { encodeKeys, type HashedKey, recentRow, selectKeys } from '../../storage/derived-rows.js'
import type { Row, RowKey, Write } from '../../storage/store.js'

/** About 65,000 short keys, which is more than the mailboxes of a lagging replica can hold. */
const bytesMax = 2 * 1024 * 1024
/** While the node catches up, new writes must not displace the keys from before the crash. */
const bytesMaxCatchingUp = 32 * 1024 * 1024
/** The overhead charged per row in addition to its value, which also bounds the number of rows. */
const rowOverheadBytes = 128

interface KeyBatch extends Row {
  /** The range of its hashes. A flush proceeds partition by partition, so most searches skip most batches. */
  readonly hashMin: number
  readonly hashMax: number
}

export class RecentKeys {
  /** Oldest first. */
  private readonly batches: KeyBatch[] = []
  private bytes = 0

  /** Adds a stored row. Rows must be restored in the order of their names. */
  restore(row: RowKey, value: Uint8Array): void {
    this.add(row, isSealed(value) ? value : encodeKeys([]))
  }

  private add(row: RowKey, value: Uint8Array): void {
    let hashMin = Number.POSITIVE_INFINITY
    let hashMax = -1
    selectKeys(value, (hash) => {
      if (hash < hashMin) hashMin = hash
      if (hash > hashMax) hashMax = hash
      return false
    })
    this.batches.push({ row, value, hashMin, hashMax })
    this.bytes += value.length + rowOverheadBytes
  }

  /** Records the keys of a batch, and appends the row for them and the deletions of the oldest rows. */
  write(sequence: number, keys: readonly HashedKey[], isCatchingUp: boolean, writes: Write[]): void {
    const most = isCatchingUp ? bytesMaxCatchingUp : bytesMax
    while (this.bytes > most) {
      const { row, value } = this.batches.shift() as KeyBatch
      this.bytes -= value.length + rowOverheadBytes
      writes.push({ row, value: undefined })
    }
    const row = recentRow(sequence)
    // The encoded bytes are part of a slab of messages, which they would keep alive.
    const value = new Uint8Array(encodeKeys(keys))
    this.add(row, value)
    writes.push({ row, value })
  }

  /** The keys with `from <= hash <= to` that `isWanted` accepts. A key may appear more than once. */
  select(from: number, to: number, isWanted: (hash: number) => boolean): Key[] {
    const matches = (hash: number) => hash >= from && hash <= to && isWanted(hash)
    return this.batches
      .filter(({ hashMin, hashMax }) => hashMin <= to && hashMax >= from)
      .flatMap(({ value }) => selectKeys(value, matches))
  }
}
