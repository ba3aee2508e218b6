// Messages that a dispatcher delivers to its actors later. Timers that are due at the same time fire in the
// order in which they were armed. The dispatcher supplies the time.

import { Heap } from '../base/heap.js'
import type { Millis } from '../base/units.js'
import type { Envelope } from '../core/protocol/envelope.js'

interface Timer {
  readonly due: Millis
  readonly order: number
  readonly envelope: Envelope
}

export class Timers {
  private readonly heap = new Heap<Timer>((a, b) => a.due < b.due || (a.due === b.due && a.order < b.order))
  private armed = 0

  arm(due: Millis, envelope: Envelope): void {
    this.heap.push({ due, order: this.armed++, envelope })
  }

  /** Removes and returns the next timer that is due, or undefined if there is none. */
  next(now: Millis): Envelope | undefined {
    const first = this.heap.peek()
    if (first === undefined || first.due > now) return undefined
    this.heap.pop()
    return first.envelope
  }

  nextDue(): Millis | undefined {
    return this.heap.peek()?.due
  }
}

/** Returns the earlier of two due times. Undefined means never, as does an infinite `other`. */
export function earlier(due: Millis | undefined, other: Millis | undefined): Millis | undefined {
  return other !== undefined && other < (due ?? Number.POSITIVE_INFINITY) ? other : due
}
