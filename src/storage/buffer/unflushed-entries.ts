// Moves an object buffer's unflushed entries to their rows. The journal takes them in rounds, writes their
// rows, and marks them flushed. unflushed-slots.ts tracks which entries are unflushed, and orders each round.
//
//     put --> unflushed --handOut--> unflushed + flushing --markFlushed--> flushed
//                 ^-------- another put before the row is written ------'
//
// An unflushed entry carries the signature of its key's older row, for the hash trees
// (runtime/commit/trees.ts). An overwrite inherits that signature until one of the key's entries gets its
// row.
//
// Invariant: at most one row per key is being written at a time.

import { assert } from '../../base/assert.js'
import type { HashList } from '../../base/hash-list.js'
import type { Key } from '../../base/units.js'
import type { RowSignature } from '../../core/merkle/signature.js'
import { entryState, entryWord, replicasMask, replicasShift } from './layout.js'
import { LiveEntries } from './live-entries.js'

/**
 * `stored` is the signature of the row that this one replaces. `value` and `stored` are valid until the
 * callback returns.
 */
export type HandOut = (key: Key, hash: number, value: Uint8Array, token: number, stored: RowSignature) => void

export interface HandedOut {
  readonly value: Uint8Array
  readonly token: number
  readonly stored: RowSignature
}

/**
 * The number of entries prefetched together. It is small enough that they are still in the CPU cache when
 * they are handed out.
 */
const prefetchedAtOnce = 32

/** Whether the key's row is older than an entry in this state, and no newer row is being written. */
function hasStaleRow(state: number): boolean {
  return (state & (entryState.unflushed | entryState.volatile)) !== 0 && (state & entryState.flushing) === 0
}

/**
 * Writes the signature of the key's row into a new entry. It is inherited from the old entry if that entry's
 * row is stale, and is otherwise `stored`. Returns the row's n, as bits for the state word.
 */
export function writeStaleRow(
  words: Int32Array,
  unit: number,
  old: number,
  oldState: number,
  stored: RowSignature,
): number {
  const at = unit * 2
  if (hasStaleRow(oldState)) {
    words[at + entryWord.storedHigh] = words[old * 2 + entryWord.storedHigh] as number
    words[at + entryWord.storedLow] = words[old * 2 + entryWord.storedLow] as number
    return (words[old * 2 + entryWord.state] as number) & replicasMask
  }
  words[at + entryWord.storedHigh] = stored.high
  words[at + entryWord.storedLow] = stored.low
  return (stored.replicaCount - 1) << replicasShift
}

export class UnflushedEntries extends LiveEntries {
  private readonly staleSignature: RowSignature = { high: 0, low: 0, replicaCount: 1 }
  private readonly nextHashes = new Uint32Array(prefetchedAtOnce)
  /** The slots of the entries to be handed out next. */
  private readonly due: number[] = []

  /**
   * Returns the signature of the key's row if the row is older than the object. Returns undefined if they are
   * equal, or if the row is being written.
   */
  staleRow(key: Key, hash: number): RowSignature | undefined {
    const slot = this.index.find(key, hash)
    if (slot < 0) return undefined
    const unit = this.index.unit(slot)
    return hasStaleRow(this.state(unit)) ? this.rowOf(unit) : undefined
  }

  private rowOf(unit: number): RowSignature {
    const { staleSignature } = this
    const { words } = this
    staleSignature.high = (words[unit * 2 + entryWord.storedHigh] as number) >>> 0
    staleSignature.low = (words[unit * 2 + entryWord.storedLow] as number) >>> 0
    staleSignature.replicaCount =
      (((words[unit * 2 + entryWord.state] as number) & replicasMask) >>> replicasShift) + 1
    return staleSignature
  }

  /** Replaces the recorded signature of the key's row with one that was read from the store. */
  correctStaleRow(key: Key, hash: number, stored: RowSignature): void {
    const { index, words } = this
    const slot = index.find(key, hash)
    if (slot < 0) return
    const unit = index.unit(slot)
    const state = (words[unit * 2 + entryWord.state] as number) & ~replicasMask
    words[unit * 2 + entryWord.state] = writeStaleRow(words, unit, 0, entryState.flushed, stored) | state
  }

  /**
   * Starts a round, in which `handOutNext` hands out everything that is unflushed now before anything newer.
   * Returns the number of entries.
   */
  beginFlush(): number {
    return this.index.unflushed.beginRound()
  }

  /** The number of entries that `handOutNext` has yet to examine in this round. */
  get flushLeft(): number {
    return this.index.unflushed.left
  }

  /** Hands out an unflushed object for the journal to write its row. The value lasts until the next put. */
  handOut(key: Key, hash: number): HandedOut | undefined {
    const slot = this.findUnflushed(key, hash)
    if (slot < 0) return undefined
    const unit = this.index.unit(slot)
    this.noteHandedOut(slot, unit)
    return { value: this.value(unit, key.length), token: this.token(unit), stored: this.rowOf(unit) }
  }

  /**
   * Hands out unflushed entries in the round's order, until it has examined `countMax` or their keys and
   * values reach `bytesMax` bytes, but always at least one. Skips entries that were put after `since`, which
   * is a value of `puts`. `take` must not put or remove. Returns the number of entries examined, including
   * those in the round that were flushed or removed in the meantime.
   */
  handOutNext(countMax: number, bytesMax: number, take: HandOut, since?: number): number {
    const { index, due } = this
    const { unflushed } = index
    if (unflushed.left === 0) this.beginFlush()
    let room = bytesMax
    for (let count = 0; ; count++) {
      if (count >= countMax || unflushed.left === 0) return count
      if (count % prefetchedAtOnce === 0)
        this.prefetch(this.nextHashes, unflushed.peekHashes(this.nextHashes))
      room -= this.collectDue(unflushed.firstHash, since)
      if (room < 0 && count > 0) return count
      for (const slot of due) {
        const unit = this.index.unit(slot)
        this.noteHandedOut(slot, unit)
        this.visit(unit, take)
      }
      unflushed.advance()
    }
  }

  /** Collects the entries with this hash (usually one) in `due`. Returns their total key and value size. */
  private collectDue(hash: number, since: number | undefined): number {
    const { index, due } = this
    let bytes = 0
    due.length = 0
    for (let slot = index.home(hash); index.unit(slot) !== 0; slot++) {
      if (index.hash(slot) !== hash || !index.unflushed.has(slot)) continue
      const unit = index.unit(slot)
      if (since !== undefined && this.canSkipFlush(unit, since)) continue
      bytes += this.keyLength(unit) + this.valueLength(unit)
      due.push(slot)
    }
    return bytes
  }

  private noteHandedOut(slot: number, unit: number): void {
    assert(
      this.unflushedObjects > 0 && (this.state(unit) & entryState.unflushed) !== 0,
      'each unflushed entry is counted once',
    )
    this.index.unflushed.remove(slot)
    this.setState(unit, entryState.unflushed | entryState.flushing)
  }

  private token(unit: number): number {
    return (this.words[unit * 2 + entryWord.sequence] as number) >>> 0
  }

  /** Returns the slot of an unflushed object, or -1. */
  private findUnflushed(key: Key, hash: number): number {
    const slot = this.index.find(key, hash)
    return slot < 0 || (this.state(this.index.unit(slot)) & entryState.unflushed) === 0 ? -1 : slot
  }

  /** Visits the unflushed objects that have not been handed out. `visit` must not put or remove. */
  eachUnflushed(visit: (key: Key, hash: number, value: Uint8Array) => void): void {
    const { index } = this
    index.unflushed.each((slot) => this.visit(index.unit(slot), visit))
  }

  /** Adds the hashes of the unflushed objects that have not been handed out to `found`. */
  unflushedHashes(found: HashList): void {
    const { index } = this
    index.unflushed.each((slot) => found.add(index.hash(slot)))
  }

  private visit(unit: number, visit: HandOut): void {
    const key = this.key(unit)
    const hash = (this.words[unit * 2 + entryWord.hash] as number) >>> 0
    visit(key, hash, this.value(unit, key.length), this.token(unit), this.rowOf(unit))
  }

  /**
   * Records that the row handed out with this token has been written. Does nothing if the object was
   * overwritten since.
   */
  markFlushed(key: Key, hash: number, token: number): void {
    const slot = this.findUnflushed(key, hash)
    if (slot < 0) return
    const unit = this.index.unit(slot)
    if (this.token(unit) === token) this.endUnflushed(slot, unit, entryState.flushed)
  }

  /** Records that the key will have no row, so its object exists only in memory. */
  markVolatile(key: Key, hash: number): void {
    const { words, index } = this
    const slot = index.find(key, hash)
    if (slot < 0) return
    const unit = index.unit(slot)
    words[unit * 2 + entryWord.storedHigh] = 0
    words[unit * 2 + entryWord.storedLow] = 0
    if ((this.state(unit) & entryState.unflushed) !== 0) this.endUnflushed(slot, unit, entryState.volatile)
  }

  /** Records that the entry no longer needs a row. */
  private endUnflushed(slot: number, unit: number, state: number): void {
    this.index.unflushed.remove(slot)
    this.setState(unit, state)
    this.unflushedObjects--
    this.arena.countUnflushed(unit, -this.units(unit))
  }
}
