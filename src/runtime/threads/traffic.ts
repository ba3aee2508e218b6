// Tells light traffic from heavy traffic. Under light traffic, the cluster stays idle (heartbeat-timer.ts),
// because timers would cost more than the requests do. A request that takes long ends the idle state instead.

import type { Millis } from '../../base/units.js'
import type { StatusTable } from '../shared/status-table.js'

/**
 * The cluster becomes idle only after this long without heavy traffic, which is enough to detect a node that
 * has hung since then.
 */
export const idleAfterMs: Millis = 250
/** A node's traffic is heavy once it gets this many requests within `windowMs`. */
const heavyRequestsMin = 32
const windowMs: Millis = 100

/** Whether there is any traffic, however light. */
export function hasRecentRequests(status: StatusTable, at: Millis): boolean {
  return at <= status.greatest('requestedAt') + idleAfterMs
}

export class TrafficMeter {
  private requests = 0
  private windowEndsAt: Millis = 0

  /** Counts the requests that have just arrived. Returns true if the traffic is heavy. */
  count(requests: number, at: Millis): boolean {
    if (at > this.windowEndsAt) {
      this.windowEndsAt = at + windowMs
      this.requests = 0
    }
    this.requests += requests
    return this.requests >= heavyRequestsMin
  }
}
