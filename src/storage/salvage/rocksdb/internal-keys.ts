// RocksDB's internal key: the name of a row, the type of the change (1 byte), and its sequence number (7).

import { latin1Slice } from '../../../base/bytes.js'
import type { Range } from '../../redo-log/logged-store.js'
import type { RowKey } from '../../store.js'

export const changeType = { deletion: 0, put: 1, rangeDeletion: 15 } as const
export const suffixBytes = 8

/** Deletes the rows of its range that have a lower sequence number. */
export interface RangeDeletion extends Range {
  readonly sequence: number
  /**
   * Set if the range of the deletion's table is unknown. It then spares the rows whose sequence number a
   * compaction has reset to 0, because they may be newer.
   */
  readonly isUnbounded?: boolean
}

export interface InternalKey {
  readonly row: RowKey
  readonly type: number
  readonly sequence: number
}

export function parseKey(key: Buffer, length = key.length): InternalKey {
  const end = length - suffixBytes
  // Six bytes suffice for nine years of a million writes per second.
  return { row: latin1Slice(key, 0, end), type: key[end] as number, sequence: key.readUIntLE(end + 1, 6) }
}
