// A thread's heartbeat timer. Nodes use it to publish heartbeats, and the owning thread uses it to check
// them. It fires 20 times per second, or once per second while the cluster is idle.
//
// The owning thread declares the cluster idle after a minute without writes (node-watch.ts). Any request ends
// the idle state, although a read does so for only half a second. The client then wakes every thread that has
// a heartbeat timer, so that a hung node is detected as soon as it is needed.

import type { Millis } from '../../base/units.js'
import type { StatusTable } from '../shared/status-table.js'
import { clearInterval, setInterval } from './clock.js'

const heartbeatMs: Millis = 50
const idleHeartbeatMs: Millis = 1_000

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

  constructor(
    private readonly status: StatusTable,
    private readonly onTick: () => void,
  ) {
    this.timer = setInterval(this.tick, heartbeatMs)
  }

  /** True if the cluster is active again but this timer is still at the idle rate, so it needs `adjust`. */
  get isLate(): boolean {
    return this.everyMs !== heartbeatMs && !this.status.isIdle
  }

  /** Fires immediately if the cluster is no longer idle. Call it whenever the thread wakes. */
  adjust(): void {
    if (this.isLate) this.tick()
  }

  /** Lets the process exit while the timer is running. */
  unref(): this {
    this.timer.unref()
    return this
  }

  stop(): void {
    clearInterval(this.timer)
  }

  /** Fires one last time, then stops. */
  end(): void {
    this.onTick()
    this.stop()
  }

  private readonly tick = (): void => {
    const everyMs = this.status.isIdle ? idleHeartbeatMs : heartbeatMs
    if (everyMs !== this.everyMs) {
      this.everyMs = everyMs
      const isKept = this.timer.hasRef()
      clearInterval(this.timer)
      this.timer = setInterval(this.tick, everyMs)
      if (!isKept) this.timer.unref()
    }
    this.onTick()
  }
}
