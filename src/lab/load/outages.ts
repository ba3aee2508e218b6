// Measures for how long the target served no requests. Counts cannot show this, because a closed loop sends
// few requests while the target is down, and none while it is frozen.
//
// Invariant: time in which the client had nothing to ask, or was itself not running, is not an outage.

import type { Millis } from '../../base/units.js'
import type { LoadEvent } from './events.js'
import type { Outages } from './report.js'
import type { ServiceLevel, ServiceLevelResult } from './service-level.js'
import type { Connection, Period } from './targets/connection.js'

export const outageSampleMs: Millis = 100
/** A shorter interruption counts only as latency. */
const outageMsMin: Millis = 1_000
/** A gap of this length between two samples is more than an ordinary scheduling delay. */
export const suspensionMsMin: Millis = 1_000 + outageSampleMs
/** A counted run gives up after an outage of this length, which is longer than a usual failover. */
export const outageMsMax: Millis = 30_000

export class OutageMeter {
  /** The numbers of requests so far, which the slots maintain. */
  sent = 0
  succeeded = 0
  failed = 0
  private previous = { time: 0, sent: 0, succeeded: 0, failed: 0 }
  private current = { from: 0, ms: 0, measuredMs: 0 }
  private ended: Outages = { longestMs: 0, totalMs: 0 }

  constructor(private readonly connection: Pick<Connection, 'isUnresponsiveSince'>) {}

  /** Judges the time since the previous sample. `isMeasured` is false while the last requests drain. */
  sample(time: Millis, isMeasured: boolean): void {
    const { previous, current, sent, succeeded, failed } = this
    this.previous = { time, sent, succeeded, failed }
    const isServerDown = this.connection.isUnresponsiveSince?.(current.from) === true
    if (!isServerDown && succeeded > previous.succeeded) {
      this.ended = this.outages
      this.current = { from: time, ms: 0, measuredMs: 0 }
    } else if (isServerDown || sent > previous.succeeded + previous.failed) {
      const ms = Math.min(time - previous.time, 2 * outageSampleMs)
      current.ms += ms
      if (isMeasured) current.measuredMs += ms
    }
  }

  /** The length of the outage that is still going on, or 0. */
  get currentMs(): Millis {
    return this.current.ms
  }

  get outages(): Outages {
    const { ended, current } = this
    if (current.ms < outageMsMin) return ended
    return { longestMs: Math.max(ended.longestMs, current.ms), totalMs: ended.totalMs + current.measuredMs }
  }
}

/** Returns the faults that have a planned end, in the time of the run. */
export function plannedFaultsOf(events: readonly LoadEvent[]): Period[] {
  return events.flatMap(({ atMs: from, action }) => {
    if ('ms' in action && action.ms !== undefined) return { from, until: from + action.ms }
    if (action.type !== 'isolate') return []
    const heals = events.filter((event) => event.action.type === 'heal' && event.atMs >= from)
    return heals.length === 0 ? [] : { from, until: Math.min(...heals.map(({ atMs }) => atMs)) }
  })
}

/** Whether to give up on the target. After a planned fault, the target gets the full time to recover. */
export function isOutageTooLong(outageMs: Millis, elapsedMs: Millis, planned: readonly Period[]): boolean {
  if (outageMs < outageMsMax) return false
  return !planned.some(({ from, until }) => from <= elapsedMs && elapsedMs < until + outageMsMax)
}

/**
 * A closed loop stops sending during an outage, so its percentiles omit the users who would have waited. This
 * raises the result to the latency that evenly arriving requests would have had from the outages alone.
 */
export function withOutage(
  result: ServiceLevelResult,
  { percentile, limit }: ServiceLevel,
  { longestMs, totalMs }: Outages,
  seconds: number,
): ServiceLevelResult {
  const allowedMs = (1 - percentile / 100) * seconds * 1000
  // This is a lower bound: requests wait least if the total consists of the shortest possible outages.
  const repeatedMs = totalMs > allowedMs ? outageMsMin * (1 - allowedMs / totalMs) : 0
  const ms = Math.max(result.ms, longestMs - allowedMs, repeatedMs)
  const { isWithinError: _, undecided: _undecided, ...certain } = result
  const isMissed = Math.max(longestMs - allowedMs, repeatedMs) > limit
  return { ...(isMissed ? certain : result), ms, holds: result.holds && ms <= limit }
}
