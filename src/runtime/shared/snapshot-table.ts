// The open snapshots of all threads, in shared memory (transactions/snapshots.ts). It needs no lock, so a
// thread may die between any two of its steps.
//
//     changes, slots in use so far | per slot: owner, scope, ID
//
// The owner word is 0 in a free slot, -(thread + 1) while the slot is being filled, and then thread + 1.
//
// Invariant: `changes` is incremented before and after a slot is filled, so a pass over the table during
// which it stays the same has seen no partial entry.

import { latin1Slice, latin1Write } from '../../base/bytes.js'
import { limits } from '../../base/limits.js'
import { createSharedMemory } from '../../base/system/shared-memory.js'
import type { NodeId } from '../../base/units.js'
import { transactionIdBytes } from '../../core/versions/lock-version.js'
import type { SnapshotEntry } from '../../transactions/activity.js'

const changesWord = 0
const usedWord = 1
const headerWords = 2
const scopeAt = 1
const idAt = 2
const slotWords = idAt + transactionIdBytes / 4
/** The slots beyond `limits.snapshotsMax` are for the snapshots that outlive a holder. */
const slotsMax = 8 * limits.snapshotsMax

function wordOf(slot: number): number {
  return headerWords + slot * slotWords
}

export function createSnapshotTable(): SharedArrayBuffer {
  return createSharedMemory('snapshots', 4 * wordOf(slotsMax))
}

export class SnapshotTable {
  private readonly words: Int32Array
  private readonly bytes: Buffer
  private knownChanges = 0
  private known: readonly SnapshotEntry[] = []

  constructor(memory: SharedArrayBuffer) {
    this.words = new Int32Array(memory, 0, wordOf(slotsMax))
    this.bytes = Buffer.from(memory, 0, 4 * wordOf(slotsMax))
  }

  /** Returns the same array for as long as nothing changes. */
  entries(): readonly SnapshotEntry[] {
    for (;;) {
      const changes = Atomics.load(this.words, changesWord)
      if (changes === this.knownChanges) return this.known
      this.known = this.slotsWhere((owner) => owner > 0).map((word) => this.entryAt(word))
      this.knownChanges = changes
    }
  }

  /** Returns the first word of each matching slot. */
  private slotsWhere(matches: (owner: number) => boolean): number[] {
    const found: number[] = []
    const end = wordOf(Atomics.load(this.words, usedWord))
    for (let word = headerWords; word < end; word += slotWords)
      if (matches(Atomics.load(this.words, word))) found.push(word)
    return found
  }

  private entryAt(word: number): SnapshotEntry {
    const start = 4 * (word + idAt)
    const id = latin1Slice(this.bytes, start, start + transactionIdBytes)
    return { id, scope: Atomics.load(this.words, word + scopeAt) }
  }

  /** Returns false if the first `slots` slots are taken. */
  add(thread: NodeId, { id, scope }: SnapshotEntry, slots: number = slotsMax): boolean {
    const { words } = this
    for (let slot = 0; slot < slots; slot++) {
      const word = wordOf(slot)
      Atomics.compareExchange(words, usedWord, slot, slot + 1)
      if (Atomics.compareExchange(words, word, 0, -(thread + 1)) !== 0) continue
      Atomics.add(words, changesWord, 1)
      latin1Write(this.bytes, id, 4 * (word + idAt))
      Atomics.store(words, word + scopeAt, scope)
      this.setOwner(word, thread + 1)
      return true
    }
    return false
  }

  private setOwner(word: number, owner: number): void {
    Atomics.store(this.words, word, owner)
    Atomics.add(this.words, changesWord, 1)
  }

  /** Removes one of the thread's entries that equal this one, if there is any. */
  remove(thread: NodeId, { id, scope }: SnapshotEntry): void {
    for (const word of this.slotsWhere((owner) => owner === thread + 1)) {
      const entry = this.entryAt(word)
      if (entry.id === id && entry.scope === scope) return this.setOwner(word, 0)
    }
  }

  hasAnyOf(thread: NodeId): boolean {
    return this.slotsWhere((owner) => owner === thread + 1).length > 0
  }

  /** Call this after the thread has detached. */
  removeAllOf(thread: NodeId): void {
    for (const word of this.slotsWhere((owner) => Math.abs(owner) === thread + 1)) this.setOwner(word, 0)
    // The thread may have died just before it announced a removal.
    Atomics.add(this.words, changesWord, 1)
  }
}
