// Publishes puts to a stream, and receives all acknowledgements on one subscription. A request through the
// client library costs much more, because each has its own inbox, timer and error object.
//
// Invariant: every put gets a response, or fails when the connection is lost or after `responseMsMax`.

import { JetStreamApiError, type StoredMsg } from '@nats-io/jetstream'
import type { Millis } from '../../base/units.js'
import type { HomeEntry, Revision } from '../../replication/home.js'
import { responseMsMax } from '../../replication/timing.js'
import { clearInterval, setInterval } from '../../runtime/threads/clock.js'
import { isRevisionConflict, type Message, type NatsConnection, notEnabled } from './stream.js'

const expectedStream = 'Nats-Expected-Stream'
const expectedRevision = 'Nats-Expected-Last-Subject-Sequence'
/** Earlier releases ignore this header, and their puts do not have it. */
const lastExpiryHeader = 'Ringspun-Expiry'
const tickEveryMs: Millis = 1_000
const ticksMax = responseMsMax / tickEveryMs

export type Headers = StoredMsg['header']

/**
 * Creates the headers for puts by reusing those of a received message, because the client library exports no
 * way to create headers.
 */
export function headersFrom(read: Headers, stream: string): Headers {
  for (const name of read.keys()) read.delete(name)
  read.set(expectedStream, stream)
  return read
}

/** Returns the entry that a stored message represents. */
export function entryOf(revision: Revision, bytes: Uint8Array, headers: Headers | undefined): HomeEntry {
  const lastExpiry = Number(headers?.get(lastExpiryHeader) || undefined)
  return lastExpiry >= 0 ? { revision, bytes, lastExpiry } : { revision, bytes }
}

interface Put {
  readonly subject: string
  /** The value of the timeout tick counter when the put was sent. */
  readonly tick: number
  resolve(result: Revision | 'changed'): void
  reject(error: unknown): void
}

export class Puts {
  /** The puts in flight by sequence number, oldest first. */
  private readonly open = new Map<number, Put>()
  private lastNumber = 0
  private ticks = 0
  /** Set if the server does not allow this client to subscribe to the responses. */
  private refusal: Error | undefined

  constructor(
    private readonly connection: NatsConnection,
    private readonly inbox: string,
  ) {
    connection.subscribe(`${inbox}.*`, {
      callback: (error, message) => {
        if (error === null) return this.receive(message)
        this.refusal = error
        this.fail(error)
      },
    })
    const timer = setInterval(() => this.expire(), tickEveryMs)
    timer.unref()
    void connection.closed().then(() => clearInterval(timer))
  }

  /**
   * Stores a message if the subject's last message has the revision `expected`. `headers` comes from
   * `headersFrom`, and is shared by all puts.
   */
  send(
    subject: string,
    bytes: Uint8Array,
    headers: Headers,
    expected: Revision,
    lastExpiry: Millis | undefined,
  ): Promise<Revision | 'changed'> {
    return new Promise((resolve, reject) => {
      if (this.refusal !== undefined) throw this.refusal
      const number = ++this.lastNumber
      headers.set(expectedRevision, String(expected))
      if (lastExpiry === undefined) headers.delete(lastExpiryHeader)
      else headers.set(lastExpiryHeader, String(lastExpiry))
      // `publish` encodes the headers synchronously, so they can be reused.
      this.connection.publish(subject, bytes, { headers, reply: `${this.inbox}.${number}` })
      this.open.set(number, { subject, tick: this.ticks, resolve, reject })
    })
  }

  /** Fails all puts in flight, because their responses will never arrive. */
  fail(error: Error): void {
    for (const { reject } of this.open.values()) reject(error)
    this.open.clear()
  }

  /**
   * Handles a server error, by failing the puts whose subject it names. This client is not permitted to
   * publish to that subject.
   */
  refused(error: Error): void {
    for (const [number, { subject, reject }] of this.open) {
      if (!error.message.includes(`"${subject}"`)) continue
      this.open.delete(number)
      reject(error)
    }
  }

  private expire(): void {
    this.ticks++
    for (const [number, { tick, reject }] of this.open) {
      if (this.ticks - tick <= ticksMax) return
      this.open.delete(number)
      reject(new Error(`JetStream did not respond to a put within ${responseMsMax} ms`))
    }
  }

  private receive(message: Message): void {
    const number = Number(message.subject.slice(this.inbox.length + 1))
    const put = this.open.get(number)
    if (put === undefined) return
    this.open.delete(number)
    try {
      put.resolve(parseAck(message))
    } catch (error) {
      put.reject(error)
    }
  }
}

function parseAck(message: Message): Revision | 'changed' {
  if (message.headers?.code === 503) throw new Error(notEnabled)
  const { seq, error } = message.json<PublishAck>()
  if (error === undefined) return seq
  const refusal = new JetStreamApiError(error)
  if (isRevisionConflict(refusal)) return 'changed'
  throw refusal
}

interface PublishAck {
  readonly seq: Revision
  readonly error?: ConstructorParameters<typeof JetStreamApiError>[0]
}
