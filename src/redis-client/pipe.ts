// One pipelined connection to a Redis server. The requests from one turn of the event loop are sent in
// batches, and the replies arrive in the same order.
//
// A broken connection is reopened. Its requests in flight fail, but may have taken effect.

import type { Socket } from 'node:net'
import { Malformed } from '../base/bytes.js'
import { type Outcome, RingspunError } from '../base/errors.js'
import { sleep } from '../base/retry.js'
import type { Millis } from '../base/units.js'
import {
  clearInterval,
  clearTimeout,
  now,
  setInterval,
  setTimeout,
  threadClock,
} from '../runtime/threads/clock.js'
import { nameOf, type RedisAddress } from './address.js'
import { dial, failureOf } from './dial.js'
import { type Reply, ReplyError, ReplyReader } from './reply-reader.js'
import { RequestWriter, type Word } from './request-writer.js'

/** The error for a request that gets no reply because the connection is broken. */
export class ConnectionError extends Error {
  readonly code = 'connection-lost'

  /** `cause` is the socket's error, a `Malformed` for an invalid reply, or undefined after a clean close. */
  constructor(
    readonly outcome: Outcome,
    cause?: Error,
  ) {
    super('the connection to the server is broken', { cause })
  }
}

/** Receives the result of a request. Unlike a promise, it can be reused and needs no microtask. */
export interface Receiver<T> {
  resolve(result: T): void
  reject(error: unknown): void
}

/** Fails a request that cannot be sent. The delay keeps callers from retrying in a tight loop. */
export function refuseLater(receiver: Receiver<never>): void {
  setTimeout(() => receiver.reject(new ConnectionError('refused')), reconnectMs)
}

/** A user that may not run PING has still logged in successfully. */
function unlessPingIsForbidden(error: unknown): void {
  if (!(error instanceof ReplyError && error.code === 'NOPERM' && /'ping'/i.test(error.message))) throw error
}

/** A server that does not know AUTH quotes the arguments in its reply, possibly shortened. */
function describeRefusal({ message }: ReplyError, password: string): string {
  const text = message.replace(/, with args beginning with.*/s, '')
  return `the server replied: ${password === '' ? text : text.replaceAll(password, '***')}`
}

const silentMsDefault: Millis = 10_000
const reconnectMs: Millis = 100
const batchBytesMax = 48 * 1024
/** A smaller batch is not worth a system call of its own. */
const batchRequestsMin = 16

export class Pipe {
  private socket: Socket | undefined
  /**
   * The requests awaiting a reply. A ring buffer would save little, because the array is emptied whenever all
   * replies have arrived.
   */
  private waiting: Receiver<Reply>[] = []
  private answered = 0
  private readonly writer = new RequestWriter()
  private unsent = 0
  /** When the last bytes arrived, or when the wait for a reply started if that is later. */
  receivedAt: Millis = 0
  /** False until the server has answered the greeting. A frozen server still accepts connections. */
  isReady = false
  private readonly watch: NodeJS.Timeout
  private retry: NodeJS.Timeout | undefined
  private isClosed = false

  private constructor(
    /** Where to reconnect. Undefined for a pipe that ends with its socket. */
    readonly address: RedisAddress | undefined,
    private readonly silentMsMax: Millis,
    private readonly itemsMax: number | undefined,
  ) {
    this.watch = setInterval(() => this.endIfSilent(), 1_000)
  }

  /** `silentMsMax` limits the wait for the next byte of a reply, and `itemsMax` the array items in one. */
  static async open(
    address: RedisAddress,
    silentMsMax: Millis = silentMsDefault,
    itemsMax?: number,
  ): Promise<Pipe> {
    const pipe = new Pipe(address, silentMsMax, itemsMax)
    await pipe.connect(address).catch((error: unknown) => {
      pipe.close()
      throw error
    })
    return pipe
  }

  /** Uses a socket from `dial` as it is: the pipe neither logs in nor reconnects. */
  static over(socket: Socket, silentMsMax: Millis): Pipe {
    const pipe = new Pipe(undefined, silentMsMax, undefined)
    pipe.use(socket)
    pipe.isReady = true
    return pipe
  }

  /** Sends a request. Rejects with a `ReplyError` if the server replies with an error. */
  send(words: readonly Word[]): Promise<Reply> {
    return new Promise((resolve, reject) => this.request(words, { resolve, reject }))
  }

  /**
   * Sends a command that the server may not support, and resolves with the reply or the error. Some proxies
   * close the connection instead of replying, so this also waits until it is open again.
   */
  async probe(words: readonly Word[]): Promise<Reply | Error> {
    const reply = await this.send(words).catch((error: Error) => error)
    const deadline = now() + this.silentMsMax
    while (!this.isReady && !this.isClosed && now() < deadline) await sleep(threadClock, reconnectMs / 4)
    return reply
  }

  get inFlight(): number {
    return this.waiting.length - this.answered
  }

  /** Like `send`, with a receiver that must not throw. The words are copied before the call returns. */
  request(words: readonly Word[], receiver: Receiver<Reply>): void {
    if (this.isReady) this.enqueue(words, receiver)
    else refuseLater(receiver)
  }

  private enqueue(words: readonly Word[], receiver: Receiver<Reply>): void {
    const inFlight = this.waiting.push(receiver) - this.answered
    if (inFlight === 1) this.receivedAt = now()
    this.writer.add(words)
    const unsent = ++this.unsent
    // Half of the requests in flight are sent early, so that the server works on one half while the caller
    // handles the other. With a single batch, each side would be idle while the other one works.
    if ((unsent >= batchRequestsMin && 2 * unsent >= inFlight) || this.writer.length >= batchBytesMax)
      this.flush()
    else if (unsent === 1) process.nextTick(this.flush)
  }

  close(): void {
    this.isClosed = true
    clearInterval(this.watch)
    clearTimeout(this.retry)
    this.socket?.destroy()
  }

  private async connect(address: RedisAddress): Promise<void> {
    const { username, password, database } = address
    const socket = await dial(address).catch((error: Error) => {
      if (error instanceof RingspunError) throw error
      const reason = `cannot connect to ${nameOf(address)}: ${failureOf(error)}`
      throw new RingspunError('server-unreachable', reason)
    })
    if (this.isClosed) return void socket.destroy()
    this.use(socket)
    const greet = (words: string[]) =>
      new Promise((resolve, reject) => this.enqueue(words, { resolve, reject }))
    const greeting = [['PING']]
    if (database !== 0) greeting.unshift(['SELECT', String(database)])
    if (password !== '') greeting.unshift(username === '' ? ['AUTH', password] : ['AUTH', username, password])
    try {
      await Promise.all(greeting.map((words) => greet(words).catch(unlessPingIsForbidden)))
      this.isReady = this.socket === socket
    } catch (error) {
      socket.destroy()
      const reason =
        error instanceof ReplyError ? describeRefusal(error, password) : 'it closed the connection'
      throw new RingspunError('server-unreachable', `cannot use ${nameOf(address)}: ${reason}`)
    }
  }

  private use(socket: Socket): void {
    const reader = new ReplyReader((reply) => this.take(reply), this.itemsMax)
    socket.on('data', (chunk: Buffer) => {
      this.receivedAt = now()
      try {
        reader.push(chunk)
      } catch {
        socket.destroy(new Malformed('the reply is not valid in the Redis protocol'))
      }
    })
    socket.on('error', () => {})
    socket.once('close', () => this.broken(socket.errored ?? undefined))
    socket.resume()
    this.socket = socket
  }

  private take(reply: Reply): void {
    const next = this.waiting[this.answered++]
    if (this.answered === this.waiting.length || this.answered === 4096) {
      this.waiting.splice(0, this.answered)
      this.answered = 0
    }
    if (reply instanceof ReplyError) next?.reject(reply)
    else next?.resolve(reply)
  }

  private broken(cause: Error | undefined): void {
    this.socket = undefined
    this.isReady = false
    this.writer.length = 0
    this.unsent = 0
    const lost = this.waiting.slice(this.answered)
    this.waiting = []
    this.answered = 0
    for (const receiver of lost) receiver.reject(new ConnectionError('indeterminate', cause))
    this.reconnectLater()
  }

  private reconnectLater(): void {
    const { address } = this
    if (address === undefined || this.isClosed || this.retry !== undefined) return
    this.retry = setTimeout(() => {
      this.retry = undefined
      if (!this.isClosed) this.connect(address).catch(() => this.reconnectLater())
    }, reconnectMs)
  }

  /** Drops the connection if the server has stopped replying, so that the caller does not wait forever. */
  private endIfSilent(): void {
    if (this.inFlight > 0 && now() - this.receivedAt > this.silentMsMax)
      this.socket?.destroy(new Error('the server did not respond'))
  }

  private readonly flush = (): void => {
    if (this.unsent === 0 || this.socket === undefined) return
    this.unsent = 0
    this.writer.flushTo(this.socket)
  }
}
