// The connection of a home to NATS. When it has closed, the link opens another one by the function of the user.
//
// Invariant: `session` answers or fails within `waitMsMax`. After a failure it fails at once for a while, and so it does as long as the
// connection is lost. So callers may try again as often as they like.

import {
  JetStreamApiError,
  type JetStreamClient,
  type JetStreamManager,
  jetstreamManager,
  type StoredMsg,
} from '@nats-io/jetstream'
import { RingspunError } from '../../base/errors.js'
import type { Millis } from '../../base/units.js'
import { describe } from '../../client/keys.js'
import type { Revision } from '../../replication/home.js'
import { answerMsMax, backOff } from '../../replication/owed-keys.js'
import { clearInterval, clearTimeout, setInterval, setTimeout } from '../../runtime/threads/clock.js'
import { isOvertaken, type Message, type NatsConnection, newInbox, notEnabled } from './stream.js'

export interface Session {
  readonly connection: NatsConnection
  readonly manager: JetStreamManager
  readonly client: JetStreamClient
  readonly puts: Puts
}

const waitMsMax: Millis = 10_000
const managerMsMax: Millis = 3_000
const doubtEveryMs: Millis = 1_000
const pauseMsMin: Millis = 50
const pauseMsMax: Millis = 2_000

/** How long to wait after so many failures in a row. */
export function pauseAfter(failures: number): Millis {
  return backOff(failures, pauseMsMin, pauseMsMax, Math.random)
}

export class Link {
  /** How often the connection was lost or came back, or the stream was made again. What is stored may be less than before. */
  changes = 0
  private readonly connect: () => NatsConnection | Promise<NatsConnection>
  private readonly prepare: (session: Session) => Promise<void>
  private connecting: Promise<NatsConnection> | undefined
  private connection: NatsConnection | undefined
  /** Of the connection. */
  private puts: Puts | undefined
  private isLost = false
  private isClosed = false
  private isPrepared = false
  private isDoubting = false
  private current: Promise<Session> | undefined
  private failures = 0

  /** `prepare`: has the server ready for calls. Throws a RingspunError for what only a person can mend. */
  constructor(
    connect: () => NatsConnection | Promise<NatsConnection>,
    prepare: (session: Session) => Promise<void>,
  ) {
    this.connect = connect
    this.prepare = prepare
  }

  session(): Promise<Session> {
    if (this.current !== undefined) return this.current
    const begun = atMost(waitMsMax, this.begin())
    this.current = begun
    const begunFailed = () => {
      const retry = () => {
        if (this.current === begun) this.current = undefined
      }
      setTimeout(retry, pauseAfter(this.failures++)).unref()
    }
    begun.then(() => {
      this.failures = 0
    }, begunFailed)
    return begun
  }

  /**
   * A call has failed: prepares the server again, at most once a second. Other calls go on meanwhile. They may succeed sooner, because a
   * stream that elects its leader takes no questions.
   */
  doubt(session: Session): void {
    // Whatever comes after a lost connection is doubted anyway.
    if (this.isDoubting || this.isLost) return
    this.isDoubting = true
    const refuse = (error: unknown) => {
      if (!(error instanceof RingspunError)) return
      // The next call prepares first, and so fails with the reason.
      this.isPrepared = false
      this.current = undefined
    }
    const rest = () => {
      const again = () => {
        this.isDoubting = false
      }
      setTimeout(again, doubtEveryMs).unref()
    }
    this.prepare(session).catch(refuse).finally(rest)
  }

  /** After `close`, for the next cluster. */
  reopen(): void {
    if (!this.isClosed) return
    this.isClosed = false
    this.current = undefined
  }

  /** Does not wait for a connection that is being opened. That one is closed as soon as it is open. */
  async close(): Promise<void> {
    this.isClosed = true
    this.current = undefined
    await this.connection?.close()
  }

  private async begin(): Promise<Session> {
    if (this.isClosed) throw new RingspunError('closed', 'the home is closed')
    if (this.connecting === undefined) {
      const connecting = this.open()
      this.connecting = connecting
      connecting.catch(() => {
        this.connecting = undefined
      })
    }
    const connection = await this.connecting
    if (this.isLost) throw new Error('the connection to NATS is lost')
    const manager = await jetstreamManager(connection, { checkAPI: false, timeout: managerMsMax })
    this.puts ??= new Puts(connection, newInbox({ connection, manager }))
    const session = { connection, manager, client: manager.jetstream(), puts: this.puts }
    if (this.isPrepared) this.doubt(session)
    else await this.prepare(session)
    this.isPrepared = true
    return session
  }

  private async open(): Promise<NatsConnection> {
    const connection = await this.connectAsUser()
    if (typeof connection?.request !== 'function' || connection.isClosed()) {
      const what = typeof connection?.request === 'function' ? 'a closed one' : describe(connection)
      const reason = `connect must open a new connection to NATS at each call, and returned ${what}`
      throw new RingspunError('option-invalid', reason, { option: 'connect' })
    }
    if (this.isClosed) {
      await connection.close()
      throw new RingspunError('closed', 'the home is closed')
    }
    this.connection = connection
    void this.follow(connection)
    void connection.closed().then(() => {
      this.connection = undefined
      this.connecting = undefined
      this.setLost(false)
      this.puts = undefined
    })
    return connection
  }

  private async connectAsUser(): Promise<NatsConnection> {
    try {
      return await this.connect()
    } catch (error) {
      // The client library exports this class only beside a transport.
      if ((error as Error | undefined)?.name !== 'AuthorizationError') throw error
      const reason = 'NATS refuses the credentials with which connect opens its connections'
      throw new RingspunError('unavailable', reason, {}, error)
    }
  }

  private async follow(connection: NatsConnection): Promise<void> {
    for await (const status of connection.status()) {
      if (status.type === 'disconnect') this.setLost(true)
      if (status.type === 'reconnect') {
        this.setLost(false)
        // At once, because a server that has lost its disk gets back what describes the home before a new host comes.
        this.session().catch(() => {})
      }
      if (status.type === 'error') this.puts?.refused(status.error)
    }
  }

  private setLost(isLost: boolean): void {
    this.isLost = isLost
    this.changes++
    this.current = undefined
    this.puts?.fail(new Error('the connection to NATS was lost'))
  }
}

function atMost<T>(ms: Millis, work: Promise<T>): Promise<T> {
  return new Promise((resolve, reject) => {
    const late = () => reject(new Error(`NATS did not answer within ${ms} ms`))
    const timer = setTimeout(late, ms).unref()
    work.then(resolve, reject).finally(() => clearTimeout(timer))
  })
}

// Sends puts to a stream, and hears all answers by one subscription. A request of the client library costs much more: it has an inbox, a timer
// and an error of its own.
//
// Invariant: each put gets its answer, or fails: when the connection is lost, or `answerMsMax` later.

const expectedStream = 'Nats-Expected-Stream'
const expectedRevision = 'Nats-Expected-Last-Subject-Sequence'
const lookEveryMs: Millis = 1_000
const looksMax = answerMsMax / lookEveryMs

export type Headers = StoredMsg['header']

/** The client library has no function for headers, but gives those of a message that it has read. */
export function headersFrom(read: Headers, stream: string): Headers {
  for (const name of read.keys()) read.delete(name)
  read.set(expectedStream, stream)
  return read
}

interface Put {
  readonly subject: string
  /** The number of the last look at the time before it was sent. */
  readonly look: number
  resolve(answer: Revision | 'changed'): void
  reject(error: unknown): void
}

class Puts {
  private readonly connection: NatsConnection
  private readonly inbox: string
  /** By their numbers, the oldest first. */
  private readonly open = new Map<number, Put>()
  private lastNumber = 0
  private looks = 0
  /** The server lets this client hear no answers. */
  private refusal: Error | undefined

  constructor(connection: NatsConnection, inbox: string) {
    this.connection = connection
    this.inbox = inbox
    connection.subscribe(`${inbox}.*`, {
      callback: (error, message) => {
        if (error === null) return this.hear(message)
        this.refusal = error
        this.fail(error)
      },
    })
    const timer = setInterval(() => this.look(), lookEveryMs)
    timer.unref()
    void connection.closed().then(() => clearInterval(timer))
  }

  /** Stores a message if the last one of its subject has the revision `expected`. `headers`: of `headersFrom`, for all puts. */
  send(
    subject: string,
    bytes: Uint8Array,
    headers: Headers,
    expected: Revision,
  ): Promise<Revision | 'changed'> {
    return new Promise((resolve, reject) => {
      if (this.refusal !== undefined) throw this.refusal
      const number = ++this.lastNumber
      headers.set(expectedRevision, String(expected))
      // It encodes the headers at once.
      this.connection.publish(subject, bytes, { headers, reply: `${this.inbox}.${number}` })
      this.open.set(number, { subject, look: this.looks, resolve, reject })
    })
  }

  /** No answers come to what was sent. */
  fail(error: Error): void {
    for (const { reject } of this.open.values()) reject(error)
    this.open.clear()
  }

  /** The server has told an error. It names the subject of a put that this client must not send. */
  refused(error: Error): void {
    for (const [number, { subject, reject }] of this.open) {
      if (!error.message.includes(`"${subject}"`)) continue
      this.open.delete(number)
      reject(error)
    }
  }

  private look(): void {
    this.looks++
    for (const [number, { look, reject }] of this.open) {
      if (this.looks - look <= looksMax) return
      this.open.delete(number)
      reject(new Error(`JetStream did not answer a put within ${answerMsMax} ms`))
    }
  }

  private hear(message: Message): void {
    const number = Number(message.subject.slice(this.inbox.length + 1))
    const put = this.open.get(number)
    if (put === undefined) return
    this.open.delete(number)
    try {
      put.resolve(answerOf(message))
    } catch (error) {
      put.reject(error)
    }
  }
}

function answerOf(message: Message): Revision | 'changed' {
  if (message.headers?.code === 503) throw new Error(notEnabled)
  const { seq, error } = message.json<Answer>()
  if (error === undefined) return seq
  const refusal = new JetStreamApiError(error)
  if (isOvertaken(refusal)) return 'changed'
  throw refusal
}

interface Answer {
  readonly seq: Revision
  readonly error?: ConstructorParameters<typeof JetStreamApiError>[0]
}
