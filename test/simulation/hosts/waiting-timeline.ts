// The timeline that all hosts of a run share. The replicators and the home communicate through promises. An
// event that may resolve a promise says so, and all promises then settle before the next event. This keeps a
// run deterministic, and events that resolve no promise cost no more than in a single world.

import type { Millis } from '../../../dist/base/units.js'
import { Timeline } from '../../../dist/lab/sim/timeline.js'

export class WaitingTimeline extends Timeline {
  private hasWoken = false

  /** `settle` must resolve when all pending microtasks have run. */
  constructor(private readonly settle: () => Promise<void>) {
    super()
  }

  /** An event must call this if it resolves a promise. */
  wakes(): void {
    this.hasWoken = true
  }

  /** Schedules a callback that may resolve promises. */
  after(ms: Millis, run: () => void): () => void {
    let isCancelled = false
    this.schedule(ms, () => {
      if (isCancelled) return
      this.wakes()
      run()
    })
    return () => {
      isCancelled = true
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
