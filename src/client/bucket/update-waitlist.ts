// A first-come, first-served queue for the threads that update one key. Without it, the fastest
// thread would win every race, and the others would time out. The waitlist lives in the lease table
// (runtime/threads/leases.ts), and a thread joins it only when the key is contended.
//
// Invariant: the waitlist only orders the writers. Whether a write succeeds is decided where the key is
// stored.

import type { Millis } from '../../base/units.js'
import { clearTimeout, now, setTimeout } from '../../runtime/threads/clock.js'
import { type Lease, type LeaseKey, Leases } from '../../runtime/threads/leases.js'
import type { CacheTables } from '../cache/thread/tables.js'

/** A thread that does not renew its place for this long loses it, so a hung thread cannot block others. */
const placeMsMax: Millis = 1_000
const renewEveryMs: Millis = 250
/** For this long after its write has had to wait, a thread expects its next call to write too. */
const contestedMs: Millis = 1_000
/** Such a call waits this long before its function runs, which usually saves a run on an outdated value. */
export const briefWaitMs: Millis = 50
/** The number of keys that a thread remembers as contended. Evicting one costs at most a wasted attempt. */
const contestedMax = 1_000

export class UpdateWaitlist {
  private readonly key: LeaseKey
  private place: Lease | undefined
  private renewedAt: Millis = 0

  /** With `arrivedAt`, a thread that has lost its place gets the same one again. */
  constructor(
    /** A lease belongs to the table in which it was taken, even if other nodes have taken over since. */
    private readonly tables: CacheTables,
    hash: number,
    arrivedAt?: Millis,
  ) {
    this.key = { low: hash, high: ~hash, isLine: true, arrivedAt }
  }

  get isJoined(): boolean {
    return this.place !== undefined
  }

  /** True if other threads are in the waitlist, or were a moment ago. */
  get isContested(): boolean {
    const { leases } = this.tables
    return (leases instanceof Leases && leases.hasWaitlist(this.key)) || this.expectsWrite
  }

  /** True if a write of this thread had to wait a moment ago. */
  get expectsWrite(): boolean {
    const { contested } = this.tables
    if (contested.size === 0) return false
    const name = String(this.key.low)
    if (now() < (contested.get(name) ?? 0)) return true
    contested.delete(name)
    return false
  }

  get needsRenewal(): boolean {
    return this.isJoined && now() > this.renewedAt + renewEveryMs
  }

  /**
   * Joins the waitlist or renews a place. Resolves to true when this thread is first, and to false once
   * `isWanted` is false. A call that may write nothing passes `until`, and then stops waiting at that time.
   */
  async waitUntilFirst(isWanted: () => boolean, until?: Millis): Promise<boolean> {
    const { leases } = this.tables
    while (isWanted()) {
      // If the table is full, the update goes ahead without waiting.
      this.place = await leases.take(this.key, placeMsMax)
      if (!isWanted()) break
      this.renewedAt = now()
      const ahead = this.place?.ahead
      if (ahead === undefined) return true
      if (until === undefined) this.noteContested()
      const waitMs = until === undefined ? renewEveryMs : until - now()
      if (waitMs <= 0) break
      const renewal = new AbortController()
      const timer = setTimeout(() => renewal.abort(), waitMs)
      await leases.wait(ahead, renewal.signal)
      clearTimeout(timer)
    }
    // The caller may have left while a socket client was waiting for its place.
    if (!isWanted()) this.leave()
    return false
  }

  leave(): void {
    if (this.place !== undefined) this.tables.leases.release(this.place)
    this.place = undefined
  }

  private noteContested(): void {
    const { contested } = this.tables
    const name = String(this.key.low)
    contested.delete(name)
    contested.set(name, now() + contestedMs)
    if (contested.size > contestedMax) contested.delete(contested.keys().next().value as string)
  }
}
