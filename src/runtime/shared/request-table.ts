// Shows in shared memory which attached threads have requests in flight, and to which buckets they are
// writing. The owning thread can thus tell that a thread is idle without asking it.
//
//     closing flag | per thread and slot: the latest deadline of its requests in seconds, or 0 without any
//
// Invariant: a thread publishes a request before it checks the closing flag or the state of a bucket, and the
// owning thread changes those before it reads the table. At least one of the two therefore sees the other.

import { crc32 } from '../../base/crc.js'
import { createSharedMemory, loadWord } from '../../base/system/shared-memory.js'
import type { Millis, NodeId } from '../../base/units.js'
import { threadsMax } from '../../core/protocol/address.js'

const closingWord = 0
const headerWords = 16
export const slotsPerThread = 256
/** The slot of everything other than the writes to a bucket. */
export const otherSlot = 0
const tableWords = headerWords + threadsMax * slotsPerThread

export function createRequestTable(): SharedArrayBuffer {
  return createSharedMemory('request table', 4 * tableWords)
}

/** If two buckets share a slot, a conversion of one merely waits for the writes to the other too. */
export function slotOf(bucket: string): number {
  return 1 + ((crc32(Buffer.from(bucket, 'latin1')) >>> 0) % (slotsPerThread - 1))
}

export class RequestTable {
  private readonly words: Int32Array

  constructor(memory: SharedArrayBuffer) {
    this.words = new Int32Array(memory, 0, tableWords)
  }

  get isClosing(): boolean {
    return loadWord(this.words, closingWord) !== 0
  }

  /** Announces that the owning thread no longer waits for idle threads before it shuts down. */
  markClosing(): void {
    Atomics.store(this.words, closingWord, 1)
  }

  /** Marks a slot as busy until the deadline at least. */
  extend(thread: NodeId, slot: number, deadline: Millis): void {
    const word = wordOf(thread, slot)
    const seconds = Math.ceil(deadline / 1_000)
    if (seconds > (this.words[word] as number) >>> 0) Atomics.store(this.words, word, seconds)
  }

  clear(thread: NodeId, slot: number): void {
    Atomics.store(this.words, wordOf(thread, slot), 0)
  }

  /** Call this before a new thread gets the number. */
  reset(thread: NodeId): void {
    this.words.fill(0, wordOf(thread, 0), wordOf(thread, slotsPerThread))
  }

  isBusy(thread: NodeId, slot: number, now: Millis): boolean {
    return (Atomics.load(this.words, wordOf(thread, slot)) >>> 0) * 1_000 > now
  }

  isIdle(thread: NodeId, now: Millis): boolean {
    for (let slot = 0; slot < slotsPerThread; slot++) if (this.isBusy(thread, slot, now)) return false
    return true
  }
}

function wordOf(thread: NodeId, slot: number): number {
  return headerWords + thread * slotsPerThread + slot
}
