// A store in memory: for clusters without a directory, and as the disk of the simulated world, which can crash it. It distinguishes what
// was applied, what the log holds and what is fsynced. State changes at once; callbacks run through `schedule`. Callers must not write
// into values that they have read.
//
// Invariant: `rows` with `before` put back is what a power cut leaves at least; `unsynced`, applied to that in order, gives `rows` again.

import { RingspunError } from '../base/errors.js'
import { OrderedRows } from './ordered-rows.js'
import type { CommitLevel, Done, Row, RowKey, Store, Write } from './store.js'

export interface MemoryStore extends Store {
  /**
   * Crashes the store: pending callbacks get an error. Returns the surviving rows as a new store. The death
   * of a process loses no commit. A power cut loses what was not fsynced, except for the oldest batches that
   * had reached the disk by themselves: `keep` (0 <= keep < 1) chooses how many, all numbers being equally
   * likely.
   */
  crash(kind: 'process' | 'power', keep?: number): MemoryStore
  /** A backup: a store of its own with the same rows, all fsynced. */
  copy(): MemoryStore
  /** Number of rows. */
  readonly size: number
  /** The current value of a row, without a callback: for tests and checkers. */
  peek(row: RowKey): Uint8Array | undefined
  /** All rows between the two, in order. */
  rowsWithin(after: RowKey, before: RowKey): readonly Row[]
}

/** `schedule` runs tasks later, never before it returns, and in their order. */
export function createMemoryStore(schedule: (task: () => void) => void): MemoryStore {
  return new SortedStore(schedule)
}

/** A kernel writes back within seconds. Here the size of what is not fsynced has a limit instead. */
const unsyncedBytesMax = 16 * 1024 * 1024
/** Added to the bytes of each row. */
const rowOverheadBytes = 64

class SortedStore implements MemoryStore {
  private readonly schedule: (task: () => void) => void
  /** All rows that were committed. */
  private readonly rows = new Map<RowKey, Uint8Array>()
  private readonly order = new OrderedRows()
  /** Batches since the last fsync, oldest first. */
  private unsynced: (readonly Write[])[] = []
  private unsyncedBytes = 0
  /** Values that the rows of `unsynced` had at the last fsync. */
  private readonly before = new Map<RowKey, Uint8Array | undefined>()
  private closed = false
  private crashed = false

  constructor(schedule: (task: () => void) => void) {
    this.schedule = schedule
  }

  get size(): number {
    return this.rows.size
  }

  peek(row: RowKey): Uint8Array | undefined {
    return this.rows.get(row)
  }

  commit(writes: readonly Write[], level: CommitLevel, done: Done): void {
    if (!this.closed) {
      const copies: Write[] = []
      for (const { row, value } of writes) copies.push({ row, value: value && new Uint8Array(value) })
      this.applyUnsynced(copies)
      if (level === 'disk' || this.unsyncedBytes > unsyncedBytesMax) this.sync()
    }
    this.answer(this.closed, done)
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

  read(
    rows: readonly RowKey[],
    done: (error: Error | undefined, values: readonly (Uint8Array | Error | undefined)[]) => void,
  ): void {
    const values = this.closed ? [] : rows.map((row) => this.rows.get(row))
    this.answer(this.closed, (error) => done(error, error === undefined ? values : []))
  }

  walk(
    after: RowKey,
    before: RowKey,
    limit: number,
    done: (error: Error | undefined, rows: readonly Row[]) => void,
    backwards = false,
  ): void {
    const found = this.closed ? [] : this.rowsWithin(after, before, limit, backwards)
    this.answer(this.closed, (error) => done(error, error === undefined ? found : []))
  }

  rowsWithin(after: RowKey, before: RowKey, limit = Number.POSITIVE_INFINITY, backwards = false): Row[] {
    // The name that follows `after`.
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
    this.answer(refused, done)
  }

  crash(kind: 'process' | 'power', keep = 0): MemoryStore {
    const next = new SortedStore(this.schedule)
    for (const [row, value] of this.rows) {
      if (!this.before.has(row)) next.apply(row, value)
    }
    for (const [row, value] of this.before) next.apply(row, value)
    // The log of a dead process is in the page cache: a later power cut may still take it.
    const kept = kind === 'process' ? this.unsynced.length : Math.floor(keep * (this.unsynced.length + 1))
    for (const batch of this.unsynced.slice(0, kept)) next.applyUnsynced(batch)
    if (kind === 'power') next.sync()
    this.closed = true
    this.crashed = true
    return next
  }

  copy(): MemoryStore {
    const copy = new SortedStore(this.schedule)
    for (const [row, value] of this.rows) copy.apply(row, value)
    return copy
  }

  /** A call before `close` gets its result; after a crash every call gets an error. */
  private answer(refused: boolean, done: Done): void {
    this.schedule(() => {
      if (this.crashed) done(new RingspunError('storage-failed', 'the store has crashed'))
      else done(refused ? new RingspunError('closed', 'the store is closed') : undefined)
    })
  }
}
