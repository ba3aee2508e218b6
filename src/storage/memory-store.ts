// The simulator's disk: an in-memory store that can be crashed. It distinguishes between what was applied,
// what is in the log, and what is fsynced. State changes immediately, and callbacks run through `schedule`.
// Callers must not modify values that they have read.
//
// Invariant: `rows` with the values from `before` restored is the minimum that survives a power failure.
// Applying `unsynced` to that in order yields `rows` again.

import { RingspunError } from '../base/errors.js'
import { OrderedRows } from './ordered-rows.js'
import type { CommitLevel, Done, ReadDone, Row, RowKey, Store, WalkDone, Write } from './store.js'

/** `schedule` must run tasks in order, and never synchronously. */
export function createMemoryStore(schedule: (task: () => void) => void): MemoryStore {
  return new MemoryStore(schedule)
}

/** A kernel writes dirty pages back within seconds. This store limits the size of unsynced data instead. */
const unsyncedBytesMax = 16 * 1024 * 1024
/** The overhead charged per row. */
const rowOverheadBytes = 64

export class MemoryStore implements Store {
  /** All rows that were committed. */
  private readonly rows = new Map<RowKey, Uint8Array>()
  private readonly order = new OrderedRows()
  /** The batches since the last fsync, oldest first. */
  private unsynced: (readonly Write[])[] = []
  private unsyncedBytes = 0
  /** The values that the rows in `unsynced` had at the last fsync. */
  private readonly before = new Map<RowKey, Uint8Array | undefined>()
  private closed = false
  private crashed = false

  constructor(private readonly schedule: (task: () => void) => void) {}

  /** The number of rows. */
  get size(): number {
    return this.rows.size
  }

  /** Returns a row's current value synchronously. For tests and checkers. */
  peek(row: RowKey): Uint8Array | undefined {
    return this.rows.get(row)
  }

  /** The rows that would survive any power failure. For checkers. */
  get synced(): Pick<MemoryStore, 'peek'> & { rowsWithin(after: RowKey, before: RowKey): Row[] } {
    return {
      peek: (row) => (this.before.has(row) ? this.before : this.rows).get(row),
      rowsWithin: (after, before) => {
        const rows = this.rowsWithin(after, before).filter(({ row }) => !this.before.has(row))
        for (const [row, value] of this.before)
          if (value !== undefined && row > after && row < before) rows.push({ row, value })
        return rows.sort((a, b) => (a.row < b.row ? -1 : 1))
      },
    }
  }

  commit(writes: readonly Write[], level: CommitLevel, done: Done): void {
    if (!this.closed) {
      const copies: Write[] = []
      for (const { row, value } of writes) copies.push({ row, value: value && new Uint8Array(value) })
      this.applyUnsynced(copies)
      if (level === 'disk' || this.unsyncedBytes > unsyncedBytesMax) this.sync()
    }
    this.respond(this.closed, done)
  }

  private applyUnsynced(batch: readonly Write[]): void {
    for (const { row, value } of batch) {
      if (!this.before.has(row)) this.before.set(row, this.rows.get(row))
      this.unsyncedBytes += row.length + (value?.length ?? 0) + rowOverheadBytes
      this.apply(row, value)
    }
    this.unsynced.push(batch)
  }

  private apply(row: RowKey, value: Uint8Array | undefined): void {
    if (value === undefined) {
      if (this.rows.delete(row)) this.order.remove(row)
    } else {
      if (!this.rows.has(row)) this.order.add(row)
      this.rows.set(row, value)
    }
  }

  private sync(): void {
    this.unsynced = []
    this.unsyncedBytes = 0
    this.before.clear()
  }

  read(rows: readonly RowKey[], done: ReadDone): void {
    const values = this.closed ? [] : rows.map((row) => this.rows.get(row))
    this.respond(this.closed, (error) => done(error, error === undefined ? values : []))
  }

  walk(after: RowKey, before: RowKey, limit: number, done: WalkDone, backwards = false): void {
    const found = this.closed ? [] : this.rowsWithin(after, before, limit, backwards)
    this.respond(this.closed, (error) => done(error, error === undefined ? found : []))
  }

  /** Returns the rows between the two bounds, in order. */
  rowsWithin(after: RowKey, before: RowKey, limit = Number.POSITIVE_INFINITY, backwards = false): Row[] {
    // The first name after `after`.
    const from = `${after}\0`
    const { order } = this
    const names = backwards ? order.last(from, before, limit) : order.range(from, before, limit)
    return names.map((row) => ({ row, value: this.rows.get(row) as Uint8Array }))
  }

  deleteRange(from: RowKey, to: RowKey, done: Done): void {
    const rows = this.order.range(from, to, Number.POSITIVE_INFINITY)
    this.commit(
      rows.map((row) => ({ row, value: undefined })),
      'os',
      done,
    )
  }

  close(done: Done): void {
    const refused = this.closed
    this.closed = true
    this.respond(refused, done)
  }

  /**
   * Crashes the store, so that pending callbacks get an error, and returns the surviving rows as a new store.
   * A process crash loses no commit. A power failure loses everything that was not fsynced, except for the
   * oldest batches that happened to reach the disk anyway. `keep` (0 <= keep < 1) chooses how many of those
   * survive, with a uniform distribution.
   */
  crash(kind: 'process' | 'power', keep = 0): MemoryStore {
    const next = new MemoryStore(this.schedule)
    for (const [row, value] of this.rows) {
      if (!this.before.has(row)) next.apply(row, value)
    }
    for (const [row, value] of this.before) next.apply(row, value)
    // A dead process's log is still in the page cache, so a later power failure can still lose it.
    const kept = kind === 'process' ? this.unsynced.length : Math.floor(keep * (this.unsynced.length + 1))
    for (const batch of this.unsynced.slice(0, kept)) next.applyUnsynced(batch)
    if (kind === 'power') next.sync()
    this.closed = true
    this.crashed = true
    return next
  }

  /** Returns a backup: an independent store with the same rows, all fsynced. */
  copy(): MemoryStore {
    const copy = new MemoryStore(this.schedule)
    for (const [row, value] of this.rows) copy.apply(row, value)
    return copy
  }

  /** Schedules a callback. A call made before `close` gets its result. After a crash, every call fails. */
  private respond(refused: boolean, done: Done): void {
    this.schedule(() => {
      if (this.crashed) done(new RingspunError('storage-failed', 'the store has crashed'))
      else done(refused ? new RingspunError('closed', 'the store is closed') : undefined)
    })
  }
}
