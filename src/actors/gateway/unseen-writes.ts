// Tracks the keys that this gateway has written and whose first replica may not have the write yet, because
// another replica coordinated it or acknowledged it sooner. If r + w <= n, a shared-memory read usually
// checks only the first replica. For the tracked keys it uses messages instead, so that a thread reads its
// own writes (docs/internals/shared-reads.md). A second instance tracks the undecided writes to exact
// buckets, which are identified by their request ID instead of a counter.
//
// Invariant: once a write with r + w <= n is acknowledged, either the first replica has it or its key is
// tracked here. A key stays tracked until the replica is seen to have the write, or until the copy can no
// longer be in flight. After that, only a hint or a sync can deliver it.

import type { Millis } from '../../base/units.js'

/** The maximum number of keys in one map. Beyond this limit, every key counts as tracked. */
const keysMax = 1 << 17

export class UnseenWrites {
  /**
   * Maps a key's hash to the put's counter, or to 0 for a coordinated put. Entries age from `young` to `old`,
   * and are then dropped.
   */
  private young = new Map<number, number>()
  private old = new Map<number, number>()
  private agesAt: Millis = 0
  /** Until this time, every key counts as tracked. It is 0 if there has been no overflow. */
  private overflowUntil: Millis = 0

  constructor(
    /** How long a copy may be in flight. */
    private readonly transitMs: Millis,
  ) {}

  get isEmpty(): boolean {
    return this.young.size === 0 && this.old.size === 0 && this.overflowUntil === 0
  }

  note(hash: number, counter: number, now: Millis): void {
    this.age(now)
    if (this.young.size < keysMax) this.young.set(hash | 0, counter)
    else this.overflowUntil = now + 2 * this.transitMs
  }

  has(hash: number, now: Millis): boolean {
    this.age(now)
    return now < this.overflowUntil || this.young.has(hash | 0) || this.old.has(hash | 0)
  }

  /** Records that the first replica has the write with this counter or, if omitted, all writes of the key. */
  forget(hash: number, counter?: number): void {
    for (const notes of [this.young, this.old])
      if (counter === undefined || notes.get(hash | 0) === counter) notes.delete(hash | 0)
  }

  private age(now: Millis): void {
    if (now < this.agesAt) return
    this.agesAt = now + this.transitMs
    this.old = this.young
    this.young = new Map()
    if (now >= this.overflowUntil) this.overflowUntil = 0
  }
}
