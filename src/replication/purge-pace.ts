// Makes purges yield to downloads, in a home where each purge would otherwise stall all requests
// (`Home.hasSlowPurges`). During a download, an entry waits for `postponeMsMax`, and is then purged alone,
// with a pause before the next one.
//
// Invariant: downloads never keep an expired entry in the home for much longer than `yieldMsMax`, even if
// they never end.

import type { Millis } from '../base/units.js'
import type { ReplicatorParts } from './parts.js'

export const postponeMsMax: Millis = 60_000
/** If single purges have fallen this far behind, the size of the home matters more than its latency. */
export const yieldMsMax: Millis = 600_000
/** A purge that takes this long reveals a download that no heartbeat has announced. */
const slowPurgeMs: Millis = 500
const unannouncedMs: Millis = 5_000

export class PurgePace {
  /** When purges last yielded, on the monotonic clock. */
  yieldedAt: Millis = Number.NEGATIVE_INFINITY
  private slowUntil: Millis = 0
  private homeTime: Millis = 0
  private isUrgent = false

  constructor(private readonly parts: Pick<ReplicatorParts, 'home' | 'hosts' | 'clock'>) {}

  /** This can change between two ticks, because a download starts right after its heartbeat. */
  get mustYield(): boolean {
    const { home, hosts, clock } = this.parts
    const hasDownload = hosts.hasDownload(this.homeTime) || clock.now() < this.slowUntil
    return hasDownload && home.hasSlowPurges === true && !this.isUrgent
  }

  /** `waitedMs` is the longest time for which this host could have purged an expired entry. */
  tick(homeTime: Millis, waitedMs: Millis, isFull: boolean): void {
    this.homeTime = homeTime
    this.isUrgent = isFull || waitedMs > yieldMsMax
    if (this.mustYield) this.yieldedAt = this.parts.clock.now()
  }

  isPostponed(dueAt: Millis): boolean {
    return this.homeTime - dueAt < postponeMsMax && this.mustYield
  }

  /** Records the duration of a purge, and returns how long to pause before the next one. */
  purged(tookMs: Millis): Millis {
    if (tookMs >= slowPurgeMs) this.slowUntil = this.parts.clock.now() + unannouncedMs
    return this.mustYield ? Math.floor(tookMs) : 0
  }
}
