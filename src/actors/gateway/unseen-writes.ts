// Keys that this gateway has written and whose first replica may lack the write: another replica coordinated it, or answered
// sooner. Where r + w <= n a read from shared memory mostly looks at the first replica alone. For these keys it asks by message
// instead, so that a thread sees its own writes (docs/internals/shared-reads.md).
//
// Invariant: from its answer on, a write to such a bucket is at the first replica, or its key is noted here. A note lasts until
// the replica has shown the write, or until the copy cannot be under way any more. Then only a hint or a sync can bring it.

import type { Millis } from '../../base/units.js'

/** Notes of one generation. Beyond that every key counts as noted. */
const notesMax = 1 << 17

export class UnseenWrites {
  /** How long a copy may be under way. */
  private readonly travelMs: Millis
  /** By the hash of the key: the counter of the put, 0 for a coordinated one. Two generations, of which the older is dropped. */
  private young = new Map<number, number>()
  private old = new Map<number, number>()
  private agesAt: Millis = 0
  /** Until then every key counts as noted; 0: not. */
  private overflowUntil: Millis = 0

  constructor(travelMs: Millis) {
    this.travelMs = travelMs
  }

  get isEmpty(): boolean {
    return this.young.size === 0 && this.old.size === 0 && this.overflowUntil === 0
  }

  note(hash: number, counter: number, now: Millis): void {
    this.age(now)
    if (this.young.size < notesMax) this.young.set(hash | 0, counter)
    else this.overflowUntil = now + 2 * this.travelMs
  }

  has(hash: number, now: Millis): boolean {
    this.age(now)
    return now < this.overflowUntil || this.young.has(hash | 0) || this.old.has(hash | 0)
  }

  /** The first replica has the write of this counter; without a counter, every write of the key. */
  forget(hash: number, counter?: number): void {
    for (const notes of [this.young, this.old])
      if (counter === undefined || notes.get(hash | 0) === counter) notes.delete(hash | 0)
  }

  private age(now: Millis): void {
    if (now < this.agesAt) return
    this.agesAt = now + this.travelMs
    this.old = this.young
    this.young = new Map()
    if (now >= this.overflowUntil) this.overflowUntil = 0
  }
}
