// A thread's heartbeat timer. Nodes use it to publish heartbeats, and the owning thread uses it to check
// them. It fires 20 times per second, or once per second while the cluster is idle.
//
// The owning thread declares the cluster idle once traffic is light (node-watch.ts, traffic.ts). A request
// that outlasts a sweep ends the idle state. Its gateway or coordinator wakes every thread that has a
// heartbeat timer, so that a hung node is detected as soon as it is needed.
//
// Invariant: the timer fires soon after any turn, even while the cluster is idle, because a heartbeat also
// publishes the results of background work.

import type { Millis } from '../../base/units.js'
import type { StatusTable } from '../shared/status-table.js'
import { clearInterval, now, setInterval } from './clock.js'
import { hasRecentRequests } from './traffic.js'

const heartbeatMs: Millis = 50
const idleHeartbeatMs: Millis = 1_000
/** Under light traffic, the heartbeat after a turn waits this long, so that several requests share it. */
const lightHeartbeatMs: Millis = 250

/**
 * Returns how long a node may go without a heartbeat before it counts as slow. While the cluster is idle, the
 * owning thread detects a slow node within three seconds.
 */
export function silenceMax(status: StatusTable): Millis {
  return status.isAwake ? 6 * heartbeatMs : 1_900
}

export class HeartbeatTimer {
  /** The interval until the next heartbeat. */
  everyMs = heartbeatMs
  private timer: NodeJS.Timeout
  /** True if the cluster was idle at the last heartbeat. */
  private isSlow = false
  private isStopped = false
  private tickedAt: Millis = now()

  /** `onIdleTurn` publishes what must not wait for the next heartbeat of an idle cluster. */
  constructor(
    private readonly status: StatusTable,
    private readonly onTick: () => void,
    private readonly onIdleTurn?: () => void,
  ) {
    this.timer = setInterval(this.tick, heartbeatMs)
  }

  /** True if the cluster is active again but this timer is still at the idle rate, so it needs `adjust`. */
  get isLate(): boolean {
    return this.isSlow && !this.isStopped && !this.status.isIdle
  }

  /** Fires immediately if the cluster is no longer idle. Call it after the thread has run turns. */
  adjust(): void {
    if (this.isStopped || !this.isSlow) return
    if (this.isLate) return this.tick()
    this.onIdleTurn?.()
    if (this.everyMs === idleHeartbeatMs)
      this.setRate(hasRecentRequests(this.status, now()) ? lightHeartbeatMs : heartbeatMs)
  }

  /** Fires if a long series of turns has delayed the timer, because a busy node is not a hung one. */
  betweenTurns(): void {
    if (!this.isStopped && now() > this.tickedAt + this.everyMs + heartbeatMs) this.tick()
  }

  /** Lets the process exit while the timer is running. */
  unref(): this {
    this.timer.unref()
    return this
  }

  stop(): void {
    this.isStopped = true
    clearInterval(this.timer)
  }

  /** Fires one last time, then stops. */
  end(): void {
    this.onTick()
    this.stop()
  }

  private readonly tick = (): void => {
    this.tickedAt = now()
    this.isSlow = this.status.isIdle
    this.setRate(this.isSlow ? idleHeartbeatMs : heartbeatMs)
    this.onTick()
  }

  private setRate(everyMs: Millis): void {
    if (everyMs === this.everyMs) return
    this.everyMs = everyMs
    const isKept = this.timer.hasRef()
    clearInterval(this.timer)
    this.timer = setInterval(this.tick, everyMs)
    if (!isKept) this.timer.unref()
  }
}
