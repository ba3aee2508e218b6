// One pipelined connection to a Redis server. All requests from one turn of the event loop are sent together,
// and the replies arrive in the same order.
//
// A broken connection is reopened. Its requests in flight fail, but may have taken effect.

import type { Socket } from 'node:net'
import { type Outcome, RingspunError } from '../../base/errors.js'
import type { Millis } from '../../base/units.js'
import { clearInterval, clearTimeout, now, setInterval, setTimeout } from '../../runtime/threads/clock.js'
import { dial, failureOf } from '../dial.js'
import { type Reply, ReplyError, ReplyReader } from '../resp/reply-reader.js'
import { nameOf, type RedisAddress } from './address.js'

type Word = string | Uint8Array

/** The error for a request that gets no reply because the connection is broken. */
class ConnectionError extends Error {
  readonly code = 'connection-lost'
  readonly outcome: Outcome

  constructor(outcome: Outcome) {
    super('the connection to the server is broken')
    this.outcome = outcome
  }
}

interface Waiting {
  readonly resolve: (reply: Reply) => void
  readonly reject: (error: Error) => void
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
const outBytes = 64 * 1024

export class Pipe {
  private readonly address: RedisAddress
  private readonly silentMsMax: Millis
  private readonly itemsMax: number | undefined
  private socket: Socket | undefined
  /**
   * The requests awaiting a reply. A ring buffer would save little, because the array is emptied whenever all
   * replies have arrived.
   */
  private waiting: Waiting[] = []
  private answered = 0
  private out: Buffer = Buffer.allocUnsafe(outBytes)
  private outLength = 0
  private readonly spares: Buffer[] = []
  private receivedAt: Millis = 0
  private watch: NodeJS.Timeout | undefined
  private retry: NodeJS.Timeout | undefined
  private isClosed = false

  private constructor(address: RedisAddress, silentMsMax: Millis, itemsMax: number | undefined) {
    this.itemsMax = itemsMax
    this.address = address
    this.silentMsMax = silentMsMax
  }

  /** `silentMsMax` limits the wait for the next byte of a reply, and `itemsMax` the array items in one. */
  static async open(
    address: RedisAddress,
    silentMsMax: Millis = silentMsDefault,
    itemsMax?: number,
  ): Promise<Pipe> {
    const pipe = new Pipe(address, silentMsMax, itemsMax)
    await pipe.connect().catch((error: unknown) => {
      pipe.close()
      throw error
    })
    pipe.watch = setInterval(() => pipe.endIfSilent(), 1_000)
    return pipe
  }

  /** Sends a request. Rejects with a `ReplyError` if the server replies with an error. */
  send(words: readonly Word[]): Promise<Reply> {
    return new Promise((resolve, reject) => {
      if (this.socket === undefined) {
        // The delay keeps callers from retrying in a tight loop.
        setTimeout(() => reject(new ConnectionError('refused')), reconnectMs)
        return
      }
      if (this.waiting.length === this.answered) this.receivedAt = now()
      this.waiting.push({ resolve, reject })
      this.write(words)
    })
  }

  close(): void {
    this.isClosed = true
    clearInterval(this.watch)
    clearTimeout(this.retry)
    this.socket?.destroy()
  }

  private async connect(): Promise<void> {
    const { username, password, database } = this.address
    const socket = await dial(this.address).catch((error: Error) => {
      if (error instanceof RingspunError) throw error
      const reason = `cannot connect to ${nameOf(this.address)}: ${failureOf(error)}`
      throw new RingspunError('server-unreachable', reason)
    })
    const reader = new ReplyReader((reply) => this.take(reply), this.itemsMax)
    socket.on('data', (chunk) => {
      this.receivedAt = now()
      try {
        reader.push(chunk)
      } catch {
        socket.destroy()
      }
    })
    socket.on('error', () => {})
    socket.once('close', () => this.broken())
    socket.resume()
    this.socket = socket
    // Send these together, so that no other request gets in before the database is selected.
    const greeting = [['PING']]
    if (database !== 0) greeting.unshift(['SELECT', String(database)])
    if (password !== '') greeting.unshift(username === '' ? ['AUTH', password] : ['AUTH', username, password])
    try {
      await Promise.all(greeting.map((words) => this.send(words).catch(unlessPingIsForbidden)))
    } catch (error) {
      socket.destroy()
      const reason =
        error instanceof ReplyError ? describeRefusal(error, password) : 'it closed the connection'
      throw new RingspunError('server-unreachable', `cannot use ${nameOf(this.address)}: ${reason}`)
    }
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

  private broken(): void {
    this.socket = undefined
    this.outLength = 0
    const lost = this.waiting.slice(this.answered)
    this.waiting = []
    this.answered = 0
    for (const { reject } of lost) reject(new ConnectionError('indeterminate'))
    this.reconnectLater()
  }

  private reconnectLater(): void {
    if (this.isClosed || this.retry !== undefined) return
    this.retry = setTimeout(() => {
      this.retry = undefined
      if (!this.isClosed) this.connect().catch(() => this.reconnectLater())
    }, reconnectMs)
  }

  /**
   * Drops the connection if the server has stopped replying, since the caller would otherwise wait forever.
   */
  private endIfSilent(): void {
    if (this.waiting.length > this.answered && now() - this.receivedAt > this.silentMsMax)
      this.socket?.destroy()
  }

  private write(words: readonly Word[]): void {
    if (this.outLength === 0) process.nextTick(() => this.flush())
    let text = `*${words.length}\r\n`
    for (const word of words) {
      if (typeof word === 'string') {
        text += `$${Buffer.byteLength(word)}\r\n${word}\r\n`
      } else {
        this.writeText(`${text}$${word.length}\r\n`)
        this.writeBytes(word)
        text = '\r\n'
      }
    }
    this.writeText(text)
  }

  private writeText(text: string): void {
    // A UTF-16 code unit takes at most three bytes in UTF-8.
    if (text.length * 3 > this.out.length - this.outLength) {
      this.writeBytes(Buffer.from(text))
      return
    }
    this.outLength += this.out.write(text, this.outLength)
  }

  private writeBytes(bytes: Uint8Array): void {
    if (bytes.length > this.out.length - this.outLength) this.flush()
    if (bytes.length > this.out.length) {
      this.socket?.write(Buffer.from(bytes))
      return
    }
    this.out.set(bytes, this.outLength)
    this.outLength += bytes.length
  }

  private flush(): void {
    if (this.outLength === 0 || this.socket === undefined) return
    const sent = this.out
    this.socket.write(sent.subarray(0, this.outLength), () => this.spares.push(sent))
    this.out = this.spares.pop() ?? Buffer.allocUnsafe(outBytes)
    this.outLength = 0
  }
}
