// Holds writes back while the object buffer has no room for more unflushed objects, so that a bulk load runs
// at the speed of the flush. The vnodes would refuse these writes, and still do if the disk fails.
//
// If the disk hangs, each write waits until its own deadline. The supervisor meanwhile marks the node as
// slow, so that writes bypass it if the other nodes can take them.
//
// A write waits here before its row is read, and has its space reserved during the read. Otherwise, all
// waiting writes would read their rows whenever there is room for one of them.
//
// Invariant: the writes that wait get room in the order in which they were held, and take bounded memory.

import { assert } from '../base/assert.js'
import type { Millis } from '../base/units.js'
import type { Envelope } from '../core/protocol/envelope.js'
import { isRead } from '../core/protocol/write.js'
import type { FirstWrites } from './cache-disk/first-writes.js'
import type { Journal } from './commit/journal.js'
import { Inbox } from './inbox.js'
import type { NodeObjects } from './node-objects.js'
import type { TurnClock } from './router.js'

/** A disk hangs if one batch takes this long. A put with the default timeout can still go elsewhere. */
const hungAfterMs: Millis = 3_000
const sweepEveryMs: Millis = 100
/** A put is refused this long before its deadline, so that its client learns that it had no effect. */
const refusalMs: Millis = 250
const bytesMax = 32 * 1024 * 1024
const envelopeBytes = 256

export class Backpressure {
  private readonly waiting = new Inbox()
  private bytes = 0
  private reservedBytes = 0
  private released: Envelope | undefined
  private sweptAt: Millis = 0

  constructor(
    private readonly clock: TurnClock,
    private readonly objects: Pick<NodeObjects, 'isFlushBehind' | 'unflushedBytesLeft'>,
    private readonly journal: Journal,
    /** Called repeatedly while writes have to wait for a disk that hangs. */
    private readonly reportHang: () => void,
    /** The writes that wait for room in a cache's disk budget, before they ask for room in memory. */
    private readonly firstWrites?: FirstWrites,
  ) {}

  get messages(): number {
    return this.waiting.length + (this.firstWrites?.messages ?? 0)
  }

  /** Keeps the envelope and returns true if it is a write that must wait. */
  holds(envelope: Envelope): boolean {
    if (envelope === this.released) return false
    if (this.firstWrites?.holds(envelope)) return true
    return (this.waiting.length > 0 || this.mustWait) && this.hold(envelope)
  }

  /** Called for each message that starts to wait for its row. */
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
    if (bytes === undefined || this.bytes + bytes > bytesMax || this.isOutOfTime(envelope)) return false
    this.bytes += bytes
    this.waiting.push(envelope)
    return true
  }

  private get mustWait(): boolean {
    return this.reservedBytes > this.objects.unflushedBytesLeft && !this.journal.isEnding
  }

  /** When the disk counts as hung, unless the batch in flight has completed by then. */
  private get hungAt(): Millis {
    return (this.journal.busySince ?? this.clock.now) + hungAfterMs
  }

  /** An exact get stays until it has expired, because it must not overtake a write. */
  private isOutOfTime({ deadline, message }: Envelope): boolean {
    const { now } = this.clock
    const marginMs = message.type === 'put' && !isRead(message) ? refusalMs : 0
    return now >= this.hungAt && deadline !== 0 && now > deadline - marginMs
  }

  private get sweepDue(): Millis {
    return Math.max(this.hungAt, this.sweptAt + sweepEveryMs)
  }

  nextDue(): Millis | undefined {
    if (this.mustWait) return this.sweepDue
    return this.waiting.length === 0 ? undefined : 0
  }

  /** Passes on the writes for which there is room now, and those that can wait no longer. */
  release(dispatch: (envelope: Envelope) => void): void {
    this.firstWrites?.release(dispatch)
    while (this.waiting.length > 0 && !this.mustWait) this.pass(this.waiting.take(1)[0] as Envelope, dispatch)
    if (this.mustWait && this.clock.now >= this.sweepDue) this.sweep(dispatch)
    assert(this.waiting.length > 0 || this.bytes === 0, 'only waiting writes are counted')
  }

  private sweep(dispatch: (envelope: Envelope) => void): void {
    this.sweptAt = this.clock.now
    this.reportHang()
    for (const envelope of this.waiting.take(this.waiting.length)) {
      if (this.isOutOfTime(envelope)) this.pass(envelope, dispatch)
      else this.waiting.push(envelope)
    }
  }

  private pass(envelope: Envelope, dispatch: (envelope: Envelope) => void): void {
    this.bytes -= bytesOf(envelope) as number
    this.released = envelope
    dispatch(envelope)
    this.released = undefined
  }
}

/** Returns undefined for a message that is not a write, and for a hint that no quorum depends on. */
function bytesOf({ message }: Envelope): number | undefined {
  if (message.type === 'put') return envelopeBytes + message.key.length + message.value.length
  const isCopy = message.type === 'replicate' || (message.type === 'store-hint' && message.neededForQuorum)
  return isCopy ? envelopeBytes + message.key.length + message.object.length : undefined
}
