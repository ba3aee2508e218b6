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

// The queue of messages that a dispatcher has received but not yet handled.
//
// Invariant: `take(k)` is O(k) regardless of the queue's length, and releases the messages that it returns.

export class Inbox {
  private envelopes: Envelope[] = []
  /** How many of the envelopes have already been taken. */
  private taken = 0

  get length(): number {
    return this.envelopes.length - this.taken
  }

  push(envelope: Envelope): void {
    this.envelopes.push(envelope)
  }

  /** Removes and returns the oldest messages, up to the given number. */
  take(most: number): readonly Envelope[] {
    const { envelopes, taken } = this
    const end = taken + most
    const some = taken === 0 && end >= envelopes.length ? envelopes : envelopes.slice(taken, end)
    const isLittleLeft = end * 2 >= envelopes.length
    if (isLittleLeft) this.envelopes = envelopes.slice(end)
    this.taken = isLittleLeft ? 0 : end
    return some
  }
}
