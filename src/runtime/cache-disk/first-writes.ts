// Makes the first writes to a cache wait while the node makes room for them. A program that exits right after
// its writes leaves no other time for an eviction, so its cache would keep the oldest entries forever.
//
// Invariant: a cache's writes stay in order, and wait only during `firstWritesMs` after the first of them.
// No other message waits.

import { bucketOf } from '../../base/internal-key.js'
import type { Millis } from '../../base/units.js'
import type { Envelope } from '../../core/protocol/envelope.js'
import { Inbox } from '../inbox.js'
import { isCacheEntry } from './cache-entry.js'

/** This is less than `coordinatorSilentMs`, after which a gateway would suspect the node. */
export const firstWritesMs: Millis = 300
/** The wait ends early once this much has been held for one cache. */
const heldBytesMax = 32 * 1024 * 1024
const pollMs: Millis = 5

interface Queue {
  readonly bucket: string
  readonly writes: Inbox
  endsAt: Millis
  heldBytes: number
}

export class FirstWrites {
  /** The number of writes that wait. */
  messages = 0
  private readonly queues = new Map<string, Queue>()
  private released: Envelope | undefined

  constructor(
    private readonly clock: { readonly now: Millis },
    private readonly needsRoom: (bucket: string) => boolean,
  ) {}

  /** Keeps the envelope and returns true if it is a write that must wait. */
  holds(envelope: Envelope): boolean {
    const { message, deadline } = envelope
    if (message.type !== 'put' || message.level === 'memory') return false
    if (!isCacheEntry(message.key) || envelope === this.released) return false
    const queue = this.queueOf(bucketOf(message.key))
    if (queue.writes.length === 0 && !this.mustWait(queue)) return false
    queue.writes.push(envelope)
    queue.heldBytes += message.key.length + message.value.length
    this.messages++
    // A write with a short timeout keeps most of it for the disk.
    const { now } = this.clock
    if (deadline !== 0) queue.endsAt = Math.min(queue.endsAt, now + (deadline - now) / 4)
    return true
  }

  private queueOf(bucket: string): Queue {
    const endsAt = this.clock.now + firstWritesMs
    return this.queues.getOrInsertComputed(bucket, () => ({
      bucket,
      writes: new Inbox(),
      endsAt,
      heldBytes: 0,
    }))
  }

  private mustWait({ bucket, endsAt, heldBytes }: Queue): boolean {
    return this.clock.now < endsAt && heldBytes < heldBytesMax && this.needsRoom(bucket)
  }

  nextDue(): Millis | undefined {
    return this.messages === 0 ? undefined : this.clock.now + pollMs
  }

  /** Passes on the writes that need not wait any longer. */
  release(dispatch: (envelope: Envelope) => void): void {
    if (this.messages === 0) return
    for (const queue of this.queues.values()) {
      while (queue.writes.length > 0 && !this.mustWait(queue)) {
        this.messages--
        this.released = queue.writes.take(1)[0] as Envelope
        dispatch(this.released)
      }
    }
    this.released = undefined
  }
}
