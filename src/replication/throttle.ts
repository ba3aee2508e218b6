// Throttles uploads while this host's requests are delayed, so that the requests take priority.
//
// Invariant: throttling delays no key for longer than `waitMsMax`, so other hosts receive it soon however
// busy this host is.

import type { Millis } from '../base/units.js'

/** A key that has been due for this long is uploaded regardless of the limit. */
const waitMsMax: Millis = 2_000
const windowMs: Millis = 25
/** The range of the limit, in keys per window. Once the limit has grown past the maximum, it is lifted. */
const keysMin = 100
const keysMax = 400
const growth = 1.1

export class Throttle {
  private limit = Number.POSITIVE_INFINITY
  private taken = 0
  private windowEnds: Millis = 0

  constructor(private readonly areRequestsLate: () => boolean) {}

  /** Whether a key that became due at `due` may be uploaded now. */
  allows(due: Millis, now: Millis): boolean {
    if (now >= this.windowEnds) this.adjust(now)
    return this.taken < this.limit || due <= now - waitMsMax
  }

  note(): void {
    this.taken++
  }

  /** Returns when a key that became due at `due` may next be uploaded. */
  nextAt(due: Millis): Millis {
    return Math.min(this.windowEnds, due + waitMsMax)
  }

  private adjust(now: Millis): void {
    this.windowEnds = now + windowMs
    if (this.areRequestsLate()) this.limit = keysMin
    else if (this.taken >= this.limit)
      this.limit = this.limit > keysMax ? Number.POSITIVE_INFINITY : this.limit * growth
    this.taken = 0
  }
}
