// Holds writes back while the object buffer has no room for more unflushed objects, so that a bulk load runs
// at the speed of the flush. The vnodes would refuse these writes, and still do if the disk fails or hangs.
//
// A write waits here before its row is read, and has its space reserved during the read. Otherwise, all
// waiting writes would read their rows whenever there is room for one of them.
//
// Invariant: the writes that wait leave in the order in which they were held, and take bounded memory.

import { assert } from '../base/assert.js'
import type { Millis } from '../base/units.js'
import type { Envelope } from '../core/protocol/envelope.js'
import type { Journal } from './commit/journal.js'
import { Inbox } from './inbox.js'
import type { NodeObjects } from './node-objects.js'
import type { TurnClock } from './router.js'

/** A disk hangs if one batch takes this long. A put with the default timeout is still refused in time. */
const commitMsMax: Millis = 3_000
const bytesMax = 32 * 1024 * 1024
const envelopeBytes = 256

export class Backpressure {
  private readonly waiting = new Inbox()
  private bytes = 0
  private reservedBytes = 0
  private released: Envelope | undefined

  constructor(
    private readonly clock: TurnClock,
    private readonly objects: Pick<NodeObjects, 'isFlushBehind' | 'unflushedBytesLeft'>,
    private readonly journal: Journal,
  ) {}

  get messages(): number {
    return this.waiting.length
  }

  /** Keeps the envelope and returns true if it is a write that must wait. */
  holds(envelope: Envelope): boolean {
    if ((this.waiting.length === 0 && !this.mustWait) || envelope === this.released) return false
    return this.hold(envelope)
  }

  /** Called for each message to a vnode that starts to wait for its row. */
  reserve(envelope: Envelope): void {
    this.reservedBytes += bytesOf(envelope) ?? 0
  }

  /** Ends a reservation. The write waits again only if its space was taken, for example by a repair. */
  holdsAfterRead(envelope: Envelope): boolean {
    this.reservedBytes -= bytesOf(envelope) ?? 0
    return this.objects.isFlushBehind && this.mustWait && this.hold(envelope)
  }

  private hold(envelope: Envelope): boolean {
    const bytes = bytesOf(envelope)
    if (bytes === undefined || this.bytes + bytes > bytesMax) return false
    this.bytes += bytes
    this.waiting.push(envelope)
    return true
  }

  private get mustWait(): boolean {
    const { clock, objects, journal } = this
    return this.reservedBytes > objects.unflushedBytesLeft && !journal.isEnding && clock.now < this.givesUpAt
  }

  private get givesUpAt(): Millis {
    return (this.journal.busySince ?? this.clock.now) + commitMsMax
  }

  nextDue(): Millis | undefined {
    if (this.waiting.length === 0) return undefined
    return this.mustWait ? this.givesUpAt : 0
  }

  /** Passes on the writes for which there is room now. */
  release(dispatch: (envelope: Envelope) => void): void {
    while (this.waiting.length > 0 && !this.mustWait) {
      this.released = this.waiting.take(1)[0] as Envelope
      this.bytes -= bytesOf(this.released) as number
      dispatch(this.released)
    }
    assert(this.waiting.length > 0 || this.bytes === 0, 'only waiting writes are counted')
    this.released = undefined
  }
}

/** Returns undefined for a message that is not a write. */
function bytesOf({ message }: Envelope): number | undefined {
  if (message.type === 'put') return envelopeBytes + message.key.length + message.value.length
  return message.type === 'replicate' ? envelopeBytes + message.key.length + message.object.length : undefined
}
