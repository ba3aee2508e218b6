// The clock, event queue and threads of a simulated world. Events run in time order, and ties run in the
// order in which they were scheduled. Nothing else advances the clock, so the same schedule produces the same
// run.

import { Heap } from '../../base/heap.js'
import type { Millis } from '../../base/units.js'

interface Event {
  readonly at: Millis
  readonly order: number
  readonly run: () => void
}

export class Timeline {
  now: Millis = 0
  /** The number of events that have run. */
  happened = 0
  private order = 0
  private readonly events = new Heap<Event>((a, b) => a.at < b.at || (a.at === b.at && a.order < b.order))

  schedule(delay: Millis, run: () => void): void {
    this.events.push({ at: this.now + Math.max(0, delay), order: this.order++, run })
  }

  /**
   * Runs events until `done` returns true, or until `msMax` of virtual time has passed. Returns the last
   * result of `done`.
   */
  runUntil(done: () => boolean, msMax: Millis): boolean {
    const end = this.now + msMax
    while (!done()) {
      const event = this.events.peek()
      if (event === undefined || event.at > end) {
        // An event may itself have advanced the clock.
        this.now = Math.max(this.now, end)
        return done()
      }
      this.events.pop()
      this.now = Math.max(this.now, event.at)
      this.happened++
      event.run()
    }
    return true
  }
}
