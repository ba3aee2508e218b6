// One timeline for all hosts of a run. Carriers and the home speak by promises: whatever wakes one says so, and all promises settle before
// the next event. So the same seed gives the same run, and events that wake none cost no more than in a single world.

import type { Millis } from '../../../base/units.js'
import { Timeline } from '../timeline.js'

export class WaitingTimeline extends Timeline {
  private readonly settle: () => Promise<void>
  private hasWoken = false

  /** `settle` resolves when no promise can go on by itself. */
  constructor(settle: () => Promise<void>) {
    super()
    this.settle = settle
  }

  /** To be called where an event resolves a promise. */
  wakes(): void {
    this.hasWoken = true
  }

  /** Runs `run` later, which may resolve promises. */
  after(ms: Millis, run: () => void): { cancel(): void } {
    let isCancelled = false
    this.schedule(ms, () => {
      if (isCancelled) return
      this.wakes()
      run()
    })
    return {
      cancel: () => {
        isCancelled = true
      },
    }
  }

  async pass(ms: Millis): Promise<void> {
    const end = this.now + ms
    do {
      if (this.hasWoken) {
        this.hasWoken = false
        await this.settle()
      }
    } while (this.runUntil(() => this.hasWoken, end - this.now))
  }
}
