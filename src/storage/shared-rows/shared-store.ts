// The store of a node without a directory. It is log-structured: the rows are records in shared memory
// (segment-log.ts), and each incarnation rebuilds the index on its heap. The rows thus survive the death of
// a thread, even if that thread ran every replica of a key.
//
//     record: length of the name | length of the value, or -1 for a deletion | name | value
//
// Invariant: replaying the published log yields the rows of all completed commits, and no part of another.

import { freshBytes, latin1Slice, latin1Write } from '../../base/bytes.js'
import { RingspunError } from '../../base/errors.js'
import { OrderedRows } from '../ordered-rows.js'
import type { CommitLevel, Done, ReadDone, RowKey, Store, WalkDone, Write } from '../store.js'
import type { SegmentLog } from './segment-log.js'

const headerBytes = 8
const deletion = -1
/** Compaction runs while the log is this many times as large as its live records. */
export const amplificationMax = 2
/** A commit compacts at most this many times its own size, so that no commit pauses the node for long. */
const compactionRate = 4

export class SharedStore implements Store {
  /** The position of each row's latest record. */
  private readonly positions = new Map<RowKey, number>()
  private readonly order = new OrderedRows()
  private readonly header = Buffer.alloc(headerBytes)
  private liveBytes = 0
  private isClosed = false

  /** `schedule` must run tasks in order, and never synchronously. */
  constructor(
    private readonly log: SegmentLog,
    private readonly schedule: (task: () => void) => void,
  ) {
    for (let position = log.tail; position < log.head;) {
      const { row, valueBytes } = this.recordAt(position)
      this.index(row, position, valueBytes)
      position += recordBytes(row, valueBytes)
    }
  }

  private recordAt(position: number): { readonly row: RowKey; readonly valueBytes: number } {
    const header = this.log.read(position, this.header)
    const name = this.log.read(position + headerBytes, freshBytes(header.readInt32LE(0)))
    return { row: latin1Slice(name, 0, name.length), valueBytes: header.readInt32LE(4) }
  }

  private valueBytesAt(position: number): number {
    return this.log.read(position, this.header).readInt32LE(4)
  }

  /** Returns a copy, because segments are reused. */
  private find(row: RowKey): Buffer | undefined {
    const position = this.positions.get(row)
    if (position === undefined) return undefined
    return this.log.read(position + headerBytes + row.length, freshBytes(this.valueBytesAt(position)))
  }

  private index(row: RowKey, position: number, valueBytes: number): void {
    const previous = this.positions.get(row)
    if (previous !== undefined) this.liveBytes -= recordBytes(row, this.valueBytesAt(previous))
    if (valueBytes === deletion) {
      if (this.positions.delete(row)) this.order.remove(row)
      return
    }
    if (previous === undefined) this.order.add(row)
    this.positions.set(row, position)
    this.liveBytes += recordBytes(row, valueBytes)
  }

  private append(row: RowKey, value: Uint8Array | undefined): void {
    const valueBytes = value?.length ?? deletion
    const start = freshBytes(headerBytes + row.length)
    start.writeInt32LE(row.length, 0)
    start.writeInt32LE(valueBytes, 4)
    latin1Write(start, row, headerBytes)
    this.index(row, this.log.head, valueBytes)
    this.log.append(start)
    if (value !== undefined) this.log.append(value)
  }

  /** Moves the oldest live records to the head, and returns the new tail. */
  private compact(bytesMax: number): number {
    const { log } = this
    let { tail } = log
    while (tail - log.tail < bytesMax && log.head - tail > amplificationMax * this.liveBytes) {
      const { row, valueBytes } = this.recordAt(tail)
      if (this.positions.get(row) === tail) this.append(row, this.find(row))
      tail += recordBytes(row, valueBytes)
    }
    return tail
  }

  commit(writes: readonly Write[], _level: CommitLevel, done: Done): void {
    if (!this.isClosed) {
      const { log } = this
      const start = log.head
      for (const { row, value } of writes) this.append(row, value)
      log.publish(this.compact(compactionRate * (log.head - start)))
    }
    this.respond(done)
  }

  read(rows: readonly RowKey[], done: ReadDone): void {
    const values = this.isClosed ? [] : rows.map((row) => this.find(row))
    this.respond((error) => done(error, values))
  }

  walk(after: RowKey, before: RowKey, limit: number, done: WalkDone, backwards?: boolean): void {
    const names = this.isClosed ? [] : this.order[backwards ? 'last' : 'range'](`${after}\0`, before, limit)
    const rows = names.map((row) => ({ row, value: this.find(row) as Buffer }))
    this.respond((error) => done(error, rows))
  }

  deleteRange(from: RowKey, to: RowKey, done: Done): void {
    const writes = this.order.range(from, to, this.positions.size).map((row) => ({ row, value: undefined }))
    this.commit(writes, 'os', done)
  }

  close(done: Done): void {
    this.respond(done)
    this.isClosed = true
  }

  private respond(done: Done): void {
    const error = this.isClosed ? new RingspunError('closed', 'the store is closed') : undefined
    this.schedule(() => done(error))
  }
}

function recordBytes(row: RowKey, valueBytes: number): number {
  return headerBytes + row.length + Math.max(0, valueBytes)
}
