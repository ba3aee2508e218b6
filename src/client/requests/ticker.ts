// The periodic timer of a send window. It runs only while there is work, so it never wakes an idle process.
//
// Invariant: the pause clock expects a tick exactly while the timer runs.

import { clearInterval, now, setInterval } from '../../runtime/threads/clock.js'
import { type PauseClock, tickMs } from './window/pause-clock.js'

export class Ticker {
  private timer: NodeJS.Timeout | undefined

  constructor(
    private readonly pauses: PauseClock,
    private readonly onTick: () => void,
  ) {}

  start(): void {
    if (this.timer !== undefined) return
    this.pauses.tick(now())
    this.timer = setInterval(this.onTick, tickMs).unref()
  }

  stop(): void {
    clearInterval(this.timer)
    this.timer = undefined
    this.pauses.stop(now())
  }
}
