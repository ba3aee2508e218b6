// Parses the replies of a Redis server (RESP2), for the load generator and the command line.
//
// Invariants: the replies do not depend on how the bytes are divided into chunks. Time is linear in the
// input, because a partly received array is resumed and not parsed again. A declared length takes no memory
// before its bytes arrive. After an error, the stream cannot be parsed any further.

import { type ErrorCode, errorTable, isErrorCode, type Outcome } from '../base/errors.js'
import { limits } from '../base/limits.js'

/**
 * The errors with which Redis rejects a command before executing it. Any other error may follow a write that
 * took effect, such as the timeout of a proxy.
 */
const rejection =
  /^(OOM|NOPERM|NOAUTH|READONLY|WRONGTYPE|LOADING|BUSY|MISCONF|NOREPLICAS|MASTERDOWN|MOVED|ASK|TRYAGAIN|CLUSTERDOWN|CROSSSLOT)$/

/** An error reply from the server. */
export class ReplyError extends Error {
  /** A ringspun error code, or the first word of another server's error, such as OOM. */
  readonly code: string
  readonly outcome: Outcome

  constructor(text: string) {
    super(text)
    const [, prefix = 'ERR', code = ''] = /^([A-Z]+) (?:([a-z-]+): )?/.exec(text) ?? []
    this.code = isErrorCode(code) ? code : prefix
    // A read may fail with a code that would be indeterminate for a write, so the prefix must say so too.
    const isOpen = isErrorCode(code)
      ? prefix === 'INDETERMINATE' && outcomeOf(code) === 'indeterminate'
      : !rejection.test(prefix)
    this.outcome = isOpen ? 'indeterminate' : 'refused'
  }
}

const outcomeOf = (code: ErrorCode): Outcome => errorTable[code].outcome

export type Reply = string | number | null | Buffer | ReplyError | readonly Reply[]

const [carriageReturn, lineFeed] = [13, 10]
const [colon, dollar, asterisk, minus, plus] = [58, 36, 42, 45, 43]
const [letterO, letterK] = [79, 75]

/** The limit for a status, an error or a length. */
const lineBytesMax = 1024 * 1024
/** The limit for a bulk string. The largest one that ringspun sends is a frame of a backup. */
const bulkBytesMax = 2 ** 31 - 1

/** More bytes are needed. */
const incomplete = Symbol('incomplete')
/** An array has started, and its items follow. */
const opened = Symbol('opened')

function malformed(): never {
  throw new ReplyError('ERR the server does not speak the Redis protocol')
}

/** Most lines are so short that a loop finds their end faster than a call into Node.js. */
function findLineFeed(bytes: Buffer, start: number): number {
  const near = Math.min(bytes.length, start + 12)
  for (let at = start; at < near; at++) if (bytes[at] === lineFeed) return at
  return bytes.indexOf(lineFeed, near)
}

export class ReplyReader {
  /** The bytes of the item that has not arrived completely. */
  private chunks: Buffer[] = []
  private length = 0
  /** The size of that item if it is a bulk string, or 0 while its first line is incomplete. */
  private wanted = 0
  /** The arrays that are still missing items, outermost first. */
  private readonly arrays: { readonly items: Reply[]; missing: number }[] = []
  /** The declared lengths of all arrays in the current reply. */
  private itemCount = 0
  private bytes: Buffer = Buffer.alloc(0)
  private at = 0

  /** A reply with more than `itemsMax` array items is skipped, and delivered as the error TOOLARGE. */
  constructor(
    private readonly onReply: (reply: Reply) => void,
    private readonly itemsMax: number = limits.replyItemsMaxDefault,
  ) {}

  /** Throws a `ReplyError` if the bytes are not RESP2. */
  push(chunk: Buffer): void {
    const isInLine = this.length > 0 && this.wanted === 0
    this.chunks.push(chunk)
    this.length += chunk.length
    if (isInLine && !chunk.includes(lineFeed) && this.length <= lineBytesMax) return
    if (this.length < this.wanted) return
    this.bytes = this.chunks.length === 1 ? chunk : Buffer.concat(this.chunks)
    this.wanted = 0
    let start = 0
    for (; start < this.bytes.length; start = this.at) {
      const item = this.next(start)
      if (item === incomplete) break
      if (item !== opened) this.deliver(item)
    }
    this.length = this.bytes.length - start
    this.chunks = this.length === 0 ? [] : [this.bytes.subarray(start)]
  }

  /** Adds an item to the innermost array, and closes every array that this completes. */
  private deliver(item: Reply): void {
    const isTooLarge = this.itemCount > this.itemsMax
    let reply = item
    for (let array = this.arrays.at(-1); array !== undefined; array = this.arrays.at(-1)) {
      if (!isTooLarge) array.items.push(reply)
      if (--array.missing > 0) return
      reply = array.items
      this.arrays.pop()
    }
    this.itemCount = 0
    this.onReply(
      isTooLarge ? new ReplyError(`TOOLARGE the reply has more than ${this.itemsMax} items`) : reply,
    )
  }

  private next(start: number): Reply | typeof incomplete | typeof opened {
    const { bytes } = this
    const kind = bytes[start] as number
    if (kind !== dollar && kind !== plus && kind !== colon && kind !== asterisk && kind !== minus) malformed()
    const end = findLineFeed(bytes, start) - 1
    if ((end < 0 ? bytes.length : end + 1) - start > lineBytesMax) malformed()
    if (end < 0) return incomplete
    if (bytes[end] !== carriageReturn) malformed()
    this.at = end + 2
    if (kind === plus) {
      const isOk = end === start + 3 && bytes[start + 1] === letterO && bytes[start + 2] === letterK
      return isOk ? 'OK' : bytes.toString('latin1', start + 1, end)
    }
    if (kind === minus) return new ReplyError(bytes.toString('utf8', start + 1, end))
    const number = this.integer(start + 1, end)
    if (kind === colon) return number
    if (number < 0) return null
    return kind === dollar ? this.bulk(start, number) : this.array(number)
  }

  private integer(from: number, end: number): number {
    const isNegative = this.bytes[from] === minus
    const first = isNegative ? from + 1 : from
    if (first >= end || end - first > 20) malformed()
    let value = 0
    for (let at = first; at < end; at++) {
      const digit = (this.bytes[at] as number) - 48
      if (digit < 0 || digit > 9) malformed()
      value = value * 10 + digit
    }
    return isNegative ? -value : value
  }

  private bulk(start: number, length: number): Buffer | typeof incomplete {
    if (length > bulkBytesMax) malformed()
    const { bytes, at: from } = this
    const end = from + length
    if (end + 2 > bytes.length) {
      this.wanted = end + 2 - start
      return incomplete
    }
    if (bytes[end] !== carriageReturn || bytes[end + 1] !== lineFeed) malformed()
    this.at = end + 2
    return bytes.subarray(from, end)
  }

  private array(length: number): readonly Reply[] | typeof opened {
    if (length === 0) return []
    if (this.arrays.length === limits.nestingMax) malformed()
    this.itemCount += length
    this.arrays.push({ items: [], missing: length })
    return opened
  }
}
