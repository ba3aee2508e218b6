// Notifies watchers when a sibling expires while its key keeps another value. The timing wheel and the expiry
// index know only when a key's last value expires.
//
// Invariant: every such expiry of an object that has been in memory since the node started is either
// reported, or followed by a notification that changes were lost.

import { latin1Slice } from '../../base/bytes.js'
import { bucketOf } from '../../base/internal-key.js'
import { limits } from '../../base/limits.js'
import type { Key, Millis } from '../../base/units.js'
import { isHintKey } from '../../core/protocol/hint.js'
import { type StaggeredExpiries, staggeredExpiries } from '../../core/versions/lifetime.js'
import type { ObjectBuffer } from '../../storage/buffer/object-buffer.js'
import { never } from '../key-stats/partition-stats.js'
import type { ChangeLog } from './change-log.js'

const checkEveryMs: Millis = 250
/** The interval while no sibling expires soon. The wall clock may jump in the meantime. */
const checkEveryMsMax: Millis = 1_000
/** Watchers reload the bucket after each loss, so they are notified at most this often. */
const lossEveryMs: Millis = 10_000

export class SiblingExpiries {
  private readonly tracked = new Map<Key, StaggeredExpiries>()
  /** For each bucket, the period in which siblings expire that found no room in `tracked`. */
  private readonly untracked = new Map<string, { from: Millis; until: Millis }>()
  /** No tracked sibling expires before this time. */
  private earliest: Millis = never
  private due: Millis = 0

  constructor(
    private readonly wall: () => Millis,
    private readonly changes: Pick<ChangeLog, 'hasEventsFor' | 'siblingExpired' | 'lose'>,
    private readonly keysMax: number = limits.siblingExpiriesMax,
  ) {}

  /** Notes the objects that an earlier incarnation or the redo log left in memory. */
  noteAll(memory: Pick<ObjectBuffer, 'eachEntry'>): void {
    memory.eachEntry(({ bytes, keyAt, valueAt, end }) => {
      const expiries = staggeredExpiries(bytes, valueAt, end)
      if (expiries !== undefined) this.track(latin1Slice(bytes, keyAt, valueAt) as Key, expiries)
    })
  }

  /** Notes a key's current object, which has been written or loaded. Undefined means that it was removed. */
  note(key: Key, object: Uint8Array | undefined): void {
    const replaced = this.tracked.size === 0 ? undefined : this.tracked.get(key)
    if (replaced !== undefined) {
      if (object !== undefined) this.reportDue(key, replaced, this.wall())
      this.tracked.delete(key)
    }
    const expiries = object && staggeredExpiries(object, 0, object.length)
    if (expiries !== undefined) this.track(key, expiries)
  }

  get isEmpty(): boolean {
    return this.tracked.size + this.untracked.size === 0
  }

  private track(key: Key, expiries: StaggeredExpiries): void {
    takeUntil(expiries, this.wall())
    const [from] = expiries.times
    if (from === undefined || isHintKey(key)) return
    // Half of the room is reserved for the keys that are being watched.
    if (this.tracked.size < (this.changes.hasEventsFor(key) ? this.keysMax : this.keysMax / 2)) {
      this.tracked.set(key, expiries)
      this.earliest = Math.min(this.earliest, from)
      return
    }
    const known = this.untracked.get(bucketOf(key))
    this.untracked.set(bucketOf(key), {
      from: Math.min(from, known?.from ?? never),
      until: Math.max(...expiries.times, known?.until ?? 0),
    })
  }

  nextDue(): Millis | undefined {
    return this.isEmpty ? undefined : this.due
  }

  pump(now: Millis): void {
    if (this.isEmpty || now < this.due) return
    const wall = this.wall()
    if (this.earliest <= wall) this.reportAll(wall)
    for (const [bucket, period] of this.untracked) {
      if (wall < period.from) continue
      this.changes.lose(bucket)
      if (wall >= period.until) this.untracked.delete(bucket)
      else period.from = wall + lossEveryMs
    }
    this.due = now + Math.min(Math.max(this.earliest - wall, checkEveryMs), checkEveryMsMax)
  }

  private reportAll(wall: Millis): void {
    this.earliest = never
    for (const [key, expiries] of this.tracked) {
      this.reportDue(key, expiries, wall)
      const [next] = expiries.times
      if (next === undefined) this.tracked.delete(key)
      else this.earliest = Math.min(this.earliest, next)
    }
  }

  private reportDue(key: Key, expiries: StaggeredExpiries, wall: Millis): void {
    const expiredAt = takeUntil(expiries, wall)
    if (expiredAt !== undefined && expiries.ends > wall)
      this.changes.siblingExpired(key, expiries.stamp, expiredAt)
  }
}

/** Removes the times that have passed, and returns the last of them. */
function takeUntil({ times }: StaggeredExpiries, wall: Millis): Millis | undefined {
  let last: Millis | undefined
  while ((times[0] ?? never) <= wall) last = times.shift()
  return last
}
