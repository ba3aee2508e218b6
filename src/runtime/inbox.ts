// The queue of messages that a dispatcher has received but not yet handled.
//
// Invariant: `take(k)` is O(k) regardless of the queue's length, and releases the messages that it returns.

import type { Envelope } from '../core/protocol/envelope.js'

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

  /** Adds a message ahead of all others. */
  pushFirst(envelope: Envelope): void {
    this.envelopes.splice(this.taken, 0, envelope)
  }

  /**
   * Like `take`, but a replication batch counts as its copies. A node that has fallen behind would otherwise
   * store thousands of them in one turn, and look hung meanwhile.
   */
  takeWork(most: number): readonly Envelope[] {
    const { envelopes, taken } = this
    let end = taken
    for (let work = 0; work < most && end < envelopes.length; end++) {
      const { message } = envelopes[end] as Envelope
      work += message.type === 'replicate-run' ? message.levels.length : 1
    }
    return this.take(end - taken)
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
