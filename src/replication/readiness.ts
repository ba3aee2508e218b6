// Decides when a starting host may serve its replicated buckets. A write that is based on an incomplete copy
// would replace, on every host, the values that this host has not downloaded yet.
//
// Invariants: a directory that has never caught up serves no replicated bucket. Any other directory waits
// only while the home responds, and for at most `catchUpMsMax` unless it is resynchronizing. A bucket that is
// being served never waits again while it keeps its home.

import type { Millis } from '../base/units.js'
import type { Session, SessionParts } from './session.js'

export const catchUpMsMax: Millis = 3_000
/** The wait takes at most this share of the cluster's timeout, so that a slow home fails no request. */
const timeoutShare = 0.6

export class Readiness {
  /** True once the host has caught up since it started. */
  hasCaughtUp = false
  private isStarting = true
  /** The existing buckets that were given a home, and are still missing the other hosts' keys. */
  private readonly joining = new Set<string>()
  private until: Millis = Number.POSITIVE_INFINITY

  constructor(
    private readonly parts: SessionParts,
    private readonly session: Session,
  ) {}

  get isReady(): boolean {
    return !this.isStarting && this.joining.size === 0
  }

  serves(bucket: string): boolean {
    return !this.isStarting && !this.joining.has(bucket)
  }

  /** Starts the wait of the whole host, or of a bucket that was given a home. */
  begin(bucket?: string): void {
    if (bucket !== undefined) this.joining.add(bucket)
    const { clock, requestTimeoutMs = Number.POSITIVE_INFINITY } = this.parts
    this.until = clock.now() + Math.min(catchUpMsMax, timeoutShare * requestTimeoutMs)
  }

  /** Ends the wait if the host has caught up, or has waited long enough. */
  update(): void {
    const { progress, log } = this.parts
    const { hasMergedAll } = this.session
    this.hasCaughtUp ||= hasMergedAll
    if (this.isReady || (!hasMergedAll && this.mustWait())) return
    this.isStarting = false
    this.joining.clear()
    if (!hasMergedAll)
      log('warn', 'this host has not caught up with the home, and serves its own copy in the meantime')
    if (!progress.isIncomplete) return
    progress.completed()
    void progress.save()
  }

  private mustWait(): boolean {
    const { progress, sync, clock } = this.parts
    if (progress.isIncomplete) return true
    // A resynchronizing host still holds keys that were deleted long ago.
    return this.session.phase !== 'closed' && (clock.now() < this.until || sync.renewSince !== undefined)
  }
}
