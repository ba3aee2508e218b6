// The pulse of a thread: nodes beat by it, and the opener looks at their beats. It runs 20 times a second, and once a second while the
// cluster rests. The opener declares the rest after a minute without writes (node-watch.ts). Any request ends it, a read for half a second:
// its client wakes all threads that have a pulse, so that a node which hangs is noticed as soon as it is needed.

import type { Millis } from '../../base/units.js'
import type { StatusTable } from '../shared/status-table.js'
import { clearInterval, setInterval } from './clock.js'

const beatMs: Millis = 50
const restingBeatMs: Millis = 1_000

/** A node that is silent for longer is slow. While the cluster rests, the opener notices it within three seconds. */
export function silenceMax(status: StatusTable): Millis {
  return status.isAwake ? 6 * beatMs : 1_900
}

export class Pulse {
  private readonly status: StatusTable
  private readonly beat: () => void
  /** Until the next beat. */
  everyMs = beatMs
  private timer: NodeJS.Timeout

  constructor(status: StatusTable, beat: () => void) {
    this.status = status
    this.beat = beat
    this.timer = setInterval(this.due, beatMs)
  }

  /** True when the rest has ended and this pulse is still slow: `adjust` is due. */
  get isLate(): boolean {
    return this.everyMs !== beatMs && !this.status.isResting
  }

  /** Beats at once when the rest has ended. Call it whenever the thread wakes. */
  adjust(): void {
    if (this.isLate) this.due()
  }

  /** Lets the process end while the pulse runs. */
  unref(): this {
    this.timer.unref()
    return this
  }

  stop(): void {
    clearInterval(this.timer)
  }

  /** Stops after a last beat. */
  end(): void {
    this.beat()
    this.stop()
  }

  private readonly due = (): void => {
    const everyMs = this.status.isResting ? restingBeatMs : beatMs
    if (everyMs !== this.everyMs) {
      this.everyMs = everyMs
      const isKept = this.timer.hasRef()
      clearInterval(this.timer)
      this.timer = setInterval(this.due, everyMs)
      if (!isKept) this.timer.unref()
    }
    this.beat()
  }
}
