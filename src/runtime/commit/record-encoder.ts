// Encodes the record that the journal logs with its next batch (storage/redo-log/redo-record). Each change is
// encoded when its object is written, while the bytes are at hand.
//
// Invariant: a record lists, in order, all objects that were written, deleted or moved to their rows since
// the last batch.

import { Writer } from '../../base/bytes.js'
import type { Key } from '../../base/units.js'
import { redoKind, seal, writeObject, writeSettled } from '../../storage/redo-log/redo-record.js'

const bytesFirst = 64 * 1024
/** A buffer larger than this is released after its batch. */
const bytesKept = 4 * 1024 * 1024
/** Larger objects go directly to their rows, because logging them as well would cost more than it saves. */
const loggedBytesMax = 16 * 1024

export class RecordEncoder {
  private writer = new Writer(bytesFirst)
  /** Holds the record of the batch in flight. */
  private inFlight = new Writer(bytesFirst)

  /** The size of the next batch's record so far. */
  get bytes(): number {
    return this.writer.length
  }

  /** Adds an object. Returns false if it is too large to log; the next batch must then write its row. */
  object(key: Key, hash: number, value: Uint8Array): boolean {
    const isLogged = value.length <= loggedBytesMax
    if (isLogged) writeObject(this.writer, key, hash, value)
    else this.rowWritten(key)
    return isLogged
  }

  /** Records that the batch writes this key's row, which supersedes the key's older log entries. */
  rowWritten(key: Key): void {
    writeSettled(this.writer, redoKind.row, key)
  }

  deleted(key: Key): void {
    writeSettled(this.writer, redoKind.deleted, key)
  }

  /**
   * Returns the record for the next batch, or undefined if nothing has changed. The bytes stay valid until
   * the second following call.
   */
  take(): Uint8Array | undefined {
    if (this.writer.length === 0) return undefined
    const { writer } = this
    const value = seal(writer)
    this.writer = this.inFlight
    this.writer.shrink(bytesKept)
    this.inFlight = writer
    return value
  }
}
