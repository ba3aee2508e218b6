// Records in shared memory which buckets have taken part in a transaction, and which of them may contain
// locks now. The readers of all other buckets skip the steps that handle locks.
//
//     the names, each with an odd count of events | per bucket: abandoned attempts, each thread's attempts
//
// Invariants: only the owning thread adds a bucket, and it does so before the first lock. While a lock may
// exist, one of its bucket's counts of attempts is above 0.

import { limits } from '../../base/limits.js'
import { createSharedMemory } from '../../base/system/shared-memory.js'
import type { NodeId } from '../../base/units.js'
import { threadsMax } from '../../core/protocol/address.js'
import { NameTable, tableBytes } from './name-table.js'

const changesWord = 0
const rowsAt = tableBytes(limits.transactionalBucketsMax) / 4
const rowWords = 1 + threadsMax
const tableWords = rowsAt + limits.transactionalBucketsMax * rowWords

export function createLockTable(): SharedArrayBuffer {
  return createSharedMemory('transactional buckets', 4 * tableWords)
}

export class LockTable {
  private readonly words: Int32Array
  private readonly entries: NameTable

  constructor(memory: SharedArrayBuffer) {
    this.words = new Int32Array(memory, 0, tableWords)
    this.entries = new NameTable(memory, limits.transactionalBucketsMax)
  }

  /** Changes after the state of any bucket has changed. */
  get changes(): number {
    return Atomics.load(this.words, changesWord)
  }

  names(): string[] {
    return [...this.entries.names()]
  }

  has(bucket: string): boolean {
    return this.entries.indexOf(bucket) !== undefined
  }

  /** See `ActivityTables.stateOf` (transactions/activity.ts). */
  stateOf(bucket: string): number {
    const row = this.rowOf(bucket)
    if (row === undefined) return 0
    // An attempt is counted before its event, and as abandoned before its thread's count drops. Reading in
    // the opposite order therefore cannot miss it.
    const events = this.eventsIn(bucket)
    for (let at = row + rowWords - 1; at >= row; at--) if (Atomics.load(this.words, at) !== 0) return -events
    return events
  }

  eventsIn(bucket: string): number {
    return this.entries.numberOf(bucket)
  }

  private rowOf(bucket: string): number | undefined {
    const index = this.entries.indexOf(bucket)
    return index === undefined ? undefined : rowsAt + index * rowWords
  }

  /** The count stays odd, so it never wraps around to 0. */
  countEvent(bucket: string): void {
    this.entries.add(bucket, 2)
    Atomics.add(this.words, changesWord, 1)
  }

  /** Does nothing for a bucket that was never added. */
  private change(bucket: string, thread: NodeId, attempts: number, abandoned: number): void {
    const row = this.rowOf(bucket)
    if (row === undefined) return
    Atomics.add(this.words, row, abandoned)
    Atomics.add(this.words, row + 1 + thread, attempts)
    this.countEvent(bucket)
  }

  enter(bucket: string, thread: NodeId): void {
    this.change(bucket, thread, 1, 0)
  }

  leave(bucket: string, thread: NodeId, isUnlocked: boolean): void {
    this.change(bucket, thread, -1, isUnlocked ? 0 : 1)
  }

  // -- for the owning thread ------------------------------------------------------------------------------

  /** There must be room for the bucket. `mayHaveLocks` is for startup, before any client attaches. */
  add(bucket: string, mayHaveLocks = false): void {
    this.entries.set(bucket, 1)
    this.change(bucket, 0, 0, mayHaveLocks ? 1 : 0)
  }

  /** Call this after the thread has detached. */
  abandonAllOf(thread: NodeId): void {
    for (const bucket of this.entries.names()) {
      const attempts = Atomics.load(this.words, (this.rowOf(bucket) as number) + 1 + thread)
      if (attempts !== 0) this.change(bucket, thread, -attempts, 1)
    }
  }

  abandonedIn(bucket: string): number {
    return Atomics.load(this.words, this.rowOf(bucket) as number)
  }

  clearAbandoned(bucket: string, count: number): void {
    this.change(bucket, 0, 0, -count)
  }
}
