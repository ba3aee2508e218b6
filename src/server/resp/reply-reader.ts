// Reads the replies of a Redis server (RESP2) from the bytes that arrive, however they are cut: for the load generator and the
// command line.

import { type ErrorCode, errorTable, isErrorCode, type Outcome } from '../../base/errors.js'

/** An error that the server replied. */
export class ReplyError extends Error {
  /** A code of ringspun, or the first word of another server's error, such as OOM. */
  readonly code: string
  readonly outcome: Outcome

  constructor(text: string) {
    super(text)
    const [, prefix = 'ERR', code = ''] = /^([A-Z]+) (?:([a-z-]+): )?/.exec(text) ?? []
    this.code = isErrorCode(code) ? code : prefix
    // A read may fail with a code that is indeterminate for writes; the prefix tells.
    const isOpen = prefix === 'INDETERMINATE' && (!isErrorCode(code) || outcomeOf(code) === 'indeterminate')
    this.outcome = isOpen ? 'indeterminate' : 'refused'
  }
}

const outcomeOf = (code: ErrorCode): Outcome => errorTable[code].outcome

export type Reply = string | number | null | Buffer | ReplyError | readonly Reply[]

const carriageReturn = 13
const [colon, dollar, asterisk, minus, plus] = [58, 36, 42, 45, 43]

/** Stands for a reply that has not arrived as a whole. */
const incomplete = Symbol('incomplete')

export class ReplyReader {
  private readonly onReply: (reply: Reply) => void
  private chunks: Buffer[] = []
  private length = 0
  /** Bytes that the first open reply has at least. */
  private wanted = 1
  private bytes: Buffer = Buffer.alloc(0)
  private at = 0

  constructor(onReply: (reply: Reply) => void) {
    this.onReply = onReply
  }

  push(chunk: Buffer): void {
    this.chunks.push(chunk)
    this.length += chunk.length
    if (this.length < this.wanted) return
    this.bytes = this.chunks.length === 1 ? chunk : Buffer.concat(this.chunks)
    this.at = 0
    let start = 0
    while (this.at < this.bytes.length) {
      this.wanted = 1
      const reply = this.next()
      if (reply === incomplete) break
      start = this.at
      this.onReply(reply)
    }
    this.length = this.bytes.length - start
    this.chunks = this.length === 0 ? [] : [this.bytes.subarray(start)]
    this.wanted = Math.max(this.length + 1, this.wanted - start)
  }

  private next(): Reply | typeof incomplete {
    const kind = this.bytes[this.at]
    const end = this.bytes.indexOf(carriageReturn, this.at)
    if (end < 0 || end + 1 >= this.bytes.length) return incomplete
    const from = this.at + 1
    this.at = end + 2
    if (kind === dollar) return this.bulk(this.integer(from, end))
    if (kind === plus) return this.bytes.toString('latin1', from, end)
    if (kind === colon) return this.integer(from, end)
    if (kind === minus) return new ReplyError(this.bytes.toString('utf8', from, end))
    if (kind === asterisk) return this.array(this.integer(from, end))
    throw new ReplyError('ERR the server does not speak the Redis protocol')
  }

  private integer(from: number, end: number): number {
    const first = this.bytes[from]
    let value = 0
    for (let at = first === minus ? from + 1 : from; at < end; at++) {
      value = value * 10 + (this.bytes[at] as number) - 48
    }
    return first === minus ? -value : value
  }

  private bulk(length: number): Buffer | null | typeof incomplete {
    if (length < 0) return null
    const from = this.at
    const end = from + length + 2
    if (end > this.bytes.length) {
      this.wanted = end
      return incomplete
    }
    this.at = end
    return this.bytes.subarray(from, end - 2)
  }

  private array(length: number): readonly Reply[] | null | typeof incomplete {
    if (length < 0) return null
    const items: Reply[] = []
    for (let i = 0; i < length; i++) {
      if (this.at >= this.bytes.length) return incomplete
      const item = this.next()
      if (item === incomplete) return incomplete
      items.push(item)
    }
    return items
  }
}
