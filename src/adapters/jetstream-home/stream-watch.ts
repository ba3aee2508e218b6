// Delivers a stream's messages in order, including new ones as they arrive. It reads them from a consumer on
// the server, and replaces that consumer if it goes quiet, skips a message, or belongs to a lost connection.
// Consumers die silently with their server.
//
// Messages wait in a backlog while the receiver applies backpressure, and the flow control reply waits for
// them. NATS doubles a consumer's window with each reply, from 2 MiB to 32 MiB, so the watch replaces a
// consumer whose window no longer fits. A pull consumer would need an additional permission.
//
// Invariants: every message with a revision above `after` that is still in the stream is delivered exactly
// once. The backlog exceeds `backlogBytesMax` by at most one message.

import type { Millis } from '../../base/units.js'
import type { HomeEntry } from '../../replication/home.js'
import { clearInterval, now, setInterval } from '../../runtime/threads/clock.js'
import { hedge } from './hedge.js'
import { type Link, pauseAfter, type Session } from './link.js'
import { entryOf } from './publisher.js'
import { type Message, newInbox, type Subscription } from './stream.js'

export interface StreamMessage {
  readonly subject: string
  /** Its revision is the message's sequence number in the stream. */
  readonly entry: HomeEntry
  /** When the server stored the message, on its own clock. */
  readonly at: Millis
  /** The number of messages that the consumer has yet to send. */
  readonly pending: number
}

interface Consumer {
  readonly session: Session
  /** The value of `link.changes` when the consumer was created. */
  readonly changes: number
  subscription?: Subscription
  /** The name that the server chose for the consumer. */
  readonly name: string
  readonly inbox: string
  /** True if the consumer had no messages when it was created. */
  readonly isAtEnd: boolean
  readonly createdAt: Millis
  /** The number of messages that the consumer has sent. */
  sent: number
  receivedAt: Millis
  /** The subject for the flow control reply that is due once the backlog is empty. */
  pendingReply?: string | undefined
}

/** The interval at which an idle consumer sends heartbeats. */
const heartbeatMs: Millis = 1_000
const silentMsMax: Millis = 3_000
const checkEveryMs: Millis = 200
/** The server removes a consumer that has had no subscriber for this long. */
const inactiveMsMax: Millis = 10_000
/** The first window of a consumer fits, so only a window that has grown is cut short. */
const backlogBytesMax = 16_777_216
/** The approximate heap size of a waiting message, without its payload. */
const messageBytes = 512
/**
 * The time that a busy server gets per pending message to create a consumer. It visits every subject to count
 * them, so requests that are repeated sooner can pile up until none succeeds.
 */
const countMsPerMessage = 0.01

const nanosecondsOf = (ms: Millis): number => ms * 1_000_000

export class StreamWatch {
  /** True if the consumer had no messages when it was created. */
  isAtEnd = false
  private consumer: Consumer | undefined
  /** The last value of `link.changes` that was reported as an interruption. */
  private changes = 0
  private failures = 0
  private tryAt: Millis = 0
  private isOpening = false
  private timer: NodeJS.Timeout | undefined
  private isClosed = false
  private readonly backlog: StreamMessage[] = []
  private backlogBytes = 0
  /** True from the receiver's backpressure until the backlog is empty. */
  private isBehind = false

  constructor(
    private readonly link: Link,
    private readonly stream: string,
    private after: number,
    private readonly deliver: (message: StreamMessage) => void | Promise<void>,
    private readonly interrupted: () => void,
  ) {}

  /** Starts the watch. Rejects if the first consumer cannot be created. */
  async begin(): Promise<void> {
    this.changes = this.link.changes
    await this.open()
    if (this.isClosed) return
    this.timer = setInterval(() => this.check(), checkEveryMs)
    this.timer.unref()
  }

  close(): void {
    this.isClosed = true
    clearInterval(this.timer)
    this.drop()
  }

  private check(): void {
    const { consumer, link } = this
    if (this.changes !== link.changes) {
      this.changes = link.changes
      this.interrupted()
    }
    if (consumer?.changes === link.changes && now() - consumer.receivedAt < silentMsMax) {
      // Reset the backoff only after a while, because a consumer that keeps skipping messages is not healthy.
      if (now() - consumer.createdAt > silentMsMax) this.failures = 0
      return
    }
    if (now() >= this.tryAt) this.replace()
  }

  private replace(): void {
    if (this.isOpening || this.isBehind || this.isClosed) return
    // After a failure there is no consumer, so the next check retries.
    this.open().catch(() => {})
  }

  private async open(): Promise<void> {
    this.drop()
    this.isOpening = true
    this.tryAt = now() + pauseAfter(this.failures++)
    try {
      const session = await this.link.session()
      if (this.isClosed) return
      const consumer = await hedge(
        () => this.create(session),
        (spare) => this.remove(spare),
        this.link.pending * countMsPerMessage,
      )
      if (this.isClosed) this.remove(consumer)
      else this.consume(consumer)
    } catch (error) {
      this.drop()
      throw error
    } finally {
      this.isOpening = false
    }
  }

  private consume(consumer: Consumer): void {
    this.consumer = consumer
    this.isAtEnd = consumer.isAtEnd
    consumer.subscription = consumer.session.connection.subscribe(consumer.inbox, {
      callback: (error, message) => {
        if (consumer !== this.consumer) return
        if (error) this.drop()
        else this.receive(consumer, message)
      },
    })
  }

  /** Creates a consumer, which sends nothing until its inbox has a subscriber. */
  private async create(session: Session): Promise<Consumer> {
    const { changes } = this.link
    const inbox = newInbox(session)
    const { name, num_pending, delivered } = await session.manager.consumers.add(this.stream, {
      deliver_subject: inbox,
      deliver_policy: 'by_start_sequence',
      opt_start_seq: this.after + 1,
      ack_policy: 'none',
      replay_policy: 'instant',
      flow_control: true,
      idle_heartbeat: nanosecondsOf(heartbeatMs),
      inactive_threshold: nanosecondsOf(inactiveMsMax),
      mem_storage: true,
      num_replicas: 1,
    })
    const isAtEnd = num_pending === 0 && delivered.consumer_seq === 0
    return { session, changes, name, inbox, isAtEnd, createdAt: now(), sent: 0, receivedAt: now() }
  }

  private drop(): void {
    const { consumer } = this
    if (consumer === undefined) return
    this.consumer = undefined
    consumer.subscription?.unsubscribe()
    this.remove(consumer)
  }

  /** Deletes the consumer now. If the request fails, the server deletes it after `inactiveMsMax`. */
  private remove({ session, name }: Consumer): void {
    if (session.connection.isClosed()) return
    session.manager.consumers.delete(this.stream, name).catch(() => {})
  }

  private receive(consumer: Consumer, message: Message): void {
    consumer.receivedAt = now()
    const { reply = '' } = message
    if (!reply.startsWith('$JS.ACK.')) {
      this.receiveStatus(consumer, message)
      return
    }
    const [revision, number, nanoseconds, pending] = deliveryOf(reply)
    if (number !== consumer.sent + 1) {
      this.drop()
      return
    }
    consumer.sent = number
    this.after = revision
    this.link.pending = pending
    this.accept({
      subject: message.subject,
      entry: entryOf(revision, message.data, message.headers),
      at: Math.floor(nanoseconds / 1_000_000),
      pending,
    })
  }

  private accept(message: StreamMessage): void {
    if (this.isBehind) {
      this.backlog.push(message)
      this.backlogBytes += messageBytes + message.entry.bytes.length
      if (this.backlogBytes > backlogBytesMax) this.drop()
      return
    }
    const room = this.deliver(message)
    if (room instanceof Promise) void this.drain(room)
  }

  private async drain(firstRoom: Promise<void>): Promise<void> {
    this.isBehind = true
    await Promise.allSettled([firstRoom])
    while (this.backlog.length > 0) {
      for (const message of this.backlog.splice(0)) {
        if (this.isClosed) return
        this.backlogBytes -= messageBytes + message.entry.bytes.length
        const room = this.deliver(message)
        if (room instanceof Promise) await Promise.allSettled([room])
      }
    }
    this.isBehind = false
    if (this.consumer !== undefined) return this.sendPendingReply(this.consumer)
    this.failures = 0
    this.replace()
  }

  private receiveStatus(consumer: Consumer, { headers, reply }: Message): void {
    if (headers?.code !== 100) {
      // The consumer was deleted, or its server is shutting down.
      this.drop()
      return
    }
    const sent = headers.get('Nats-Last-Consumer')
    if (sent !== '' && Number(sent) !== consumer.sent) {
      this.drop()
      return
    }
    // A stall also occurs if the reply was lost, or if the user is not permitted to send it.
    if (headers.get('Nats-Consumer-Stalled') !== '' && consumer.pendingReply === undefined) this.drop()
    if (reply) consumer.pendingReply = reply
    if (!this.isBehind) this.sendPendingReply(consumer)
  }

  private sendPendingReply(consumer: Consumer): void {
    const { pendingReply, session } = consumer
    consumer.pendingReply = undefined
    if (pendingReply !== undefined && !session.connection.isClosed()) session.connection.publish(pendingReply)
  }
}

/** `number` is the message's sequence number within this consumer. */
type Delivery = [revision: number, number: number, nanoseconds: number, pending: number]

/**
 * Parses a reply subject of the form `$JS.ACK.STREAM.CONSUMER.TRIES.REVISION.NUMBER.NANOSECONDS.PENDING`.
 * Servers may add a domain and an account after `ACK`, and a token at the end.
 */
function deliveryOf(reply: string): Delivery {
  const parts = reply.split('.')
  const first = parts.length > 9 ? 7 : 5
  return parts.slice(first, first + 4).map(Number) as Delivery
}
