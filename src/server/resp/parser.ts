// An incremental parser for Redis protocol requests. A request has the same form in RESP2 and RESP3: an array
// of bulk strings, or an inline command.
//
// Invariants: requests and errors do not depend on how the bytes are divided into chunks. A declared length
// takes no memory before its bytes arrive. An argument that lies within one chunk is a view of that chunk,
// and any other is copied at most twice. After a `ProtocolError`, the stream cannot be parsed any further, so
// the caller sends the error and closes the connection.

import { latin1Slice, viewIn } from '../../base/bytes.js'

/** An error that closes the connection. In the reply, its message follows "ERR Protocol error: ". */
export class ProtocolError extends Error {}

export interface ParserOptions {
  /** The maximum size of a bulk string. A longer one is refused as soon as its length is declared. */
  readonly bulkBytesMax: number
  /** The maximum number of bulk strings in a request. */
  readonly argumentsMax?: number
  /** The maximum total size of a request's bulk strings. */
  readonly requestBytesMax?: number
  /** Called with pipelined requests that arrived together, before `next` returns the first of them. */
  readonly onPipeline?: (requests: readonly (readonly Buffer[])[]) => void
}

/** The maximum number of requests to parse together. The data of this many reads fits in the CPU caches. */
const pipelineMax = 64

const KiB = 1024
/** The maximum size of an inline request or a header line. */
const lineBytesMax = 64 * KiB
export const argumentsMaxDefault = 1_048_576
export const requestBytesMaxDefault = 256 * KiB * KiB
/** The heap that a parsed argument takes, however short it is: a Buffer object and its array slot. */
const argumentOverheadBytes = 112

const carriageReturn = 13
const lineFeed = 10
const star = 42
const dollar = 36
const minus = 45
const zero = 48
const tlsHandshake = 22

/** The limits before AUTH, as in Redis. */
export const preAuthArgumentsMax = 10
export const preAuthBulkBytesMax = 16 * KiB

/** Command names longer than this are not cached for the next request. */
const nameBytesMax = 32

/** What `header` returns for an incomplete line. No valid count is this small. */
const incomplete = Number.MIN_SAFE_INTEGER
const empty = Buffer.alloc(0)

export class RequestParser {
  private readonly bulkBytesMax: number
  private readonly argumentsMax: number
  private readonly requestBytesMax: number
  private readonly onPipeline: ParserOptions['onPipeline']
  /** Complete requests that were parsed together, in reverse order. */
  private readonly parsed: Buffer[][] = []
  private chunk: Buffer = empty
  /**
   * The chunk's `buffer` and `byteOffset`. They are cached because reading them from a Buffer costs as much
   * as creating a view.
   */
  private memory: ArrayBufferLike = empty.buffer
  private offset = 0
  private at = 0
  /** A copy of the last command's name. */
  private lastName: Buffer = empty
  /** The chunks that follow the current one. */
  private readonly waiting: Buffer[] = []
  /** The first part of a line or bulk string that spans chunks. */
  private gathered: Buffer = empty
  private gatheredLength = 0
  private arguments: Buffer[] = []
  /** The number of bulk strings still missing from the current request, or 0 between requests. */
  private missing = 0
  /** The declared length of the current bulk string, or -1. */
  private bulkLength = -1
  /** The total size of the current request's bulk strings. */
  private requestBytes = 0
  /** True until the client has authenticated. Only short requests are accepted until then. */
  isUnauthenticated = false

  constructor(options: ParserOptions) {
    this.bulkBytesMax = options.bulkBytesMax
    this.argumentsMax = options.argumentsMax ?? argumentsMaxDefault
    this.requestBytesMax = options.requestBytesMax ?? requestBytesMaxDefault
    this.onPipeline = options.onPipeline
  }

  /** Adds the next bytes. The chunk must not be modified afterwards, because requests are views of it. */
  feed(chunk: Buffer): void {
    if (this.at >= this.chunk.length && this.waiting.length === 0) {
      this.use(chunk)
    } else {
      this.waiting.push(chunk)
    }
  }

  /** True if a request has been partly received. */
  get isMidRequest(): boolean {
    return this.missing > 0 || this.gatheredLength > 0
  }

  /** The size that the partly received request has declared so far. */
  get announcedBytes(): number {
    return this.missing > 0 ? this.requestBytes : 0
  }

  /** The heap that the arguments of the incomplete request take, in addition to their bytes. */
  get overheadBytes(): number {
    return this.arguments.length * argumentOverheadBytes
  }

  private use(chunk: Buffer): void {
    this.chunk = chunk
    this.memory = chunk.buffer
    this.offset = chunk.byteOffset
    this.at = 0
  }

  /**
   * Returns the next complete request, which has at least one argument, or undefined if more bytes are
   * needed. Throws `ProtocolError`. While a client repeats a command, the same Buffer is returned for its
   * name.
   */
  next(): Buffer[] | undefined {
    const parsed = this.parsed.pop()
    if (parsed !== undefined) return parsed
    for (;;) {
      if (this.at >= this.chunk.length && !this.advance()) return undefined
      if (this.missing === 0) {
        const request = this.gatheredLength > 0 || this.isUnauthenticated ? undefined : this.pipeline()
        if (request !== undefined) return request
        const first = this.gatheredLength > 0 ? this.gathered[0] : this.chunk[this.at]
        if (first === star) this.startRequest()
        else {
          const parts = this.inline(first as number)
          if (parts !== undefined && parts.length > 0) return parts
        }
        continue
      }
      if (this.bulkLength < 0 && !this.startBulk()) continue
      const value = this.bulk()
      if (value === undefined) continue
      this.arguments.push(value)
      if (--this.missing === 0) return this.takeArguments()
    }
  }

  /** The parser keeps no reference, or an idle connection would hold on to its last large request. */
  private takeArguments(): Buffer[] {
    const request = this.arguments
    this.arguments = []
    return request
  }

  private advance(): boolean {
    const chunk = this.waiting.shift()
    this.use(chunk ?? empty)
    return chunk !== undefined
  }

  /** Parses the requests entirely within the chunk. Returns the first, and queues the others in `parsed`. */
  private pipeline(): Buffer[] | undefined {
    const first = this.wholeRequest()
    if (first === undefined || this.at === this.chunk.length) return first
    const { parsed } = this
    for (let request: Buffer[] | undefined = first; request !== undefined; request = this.wholeRequest()) {
      if (parsed.push(request) === pipelineMax) break
    }
    if (parsed.length > 1) this.onPipeline?.(parsed)
    parsed.reverse()
    return parsed.pop()
  }

  /**
   * The fast path: parses a request of up to nine arguments that lies entirely within the chunk. Returns
   * undefined for any other request, including an invalid one.
   */
  private wholeRequest(): Buffer[] | undefined {
    const { chunk, memory, offset } = this
    const end = chunk.length
    let at = this.at
    if (end - at < 4 || chunk[at] !== star) return undefined
    const count = (chunk[at + 1] as number) - zero
    if (count < 1 || count > 9 || chunk[at + 2] !== carriageReturn || chunk[at + 3] !== lineFeed)
      return undefined
    at += 4
    const request: Buffer[] = []
    let bytes = 0
    while (request.length < count) {
      if (end - at < 4 || chunk[at] !== dollar) return undefined
      let length = (chunk[at + 1] as number) - zero
      if (length < 0 || length > 9) return undefined
      for (at += 2; chunk[at] !== carriageReturn; at++) {
        // Give up at the end of the chunk, on a leading zero, or if the length is too large.
        if (at >= end || length === 0 || length > this.bulkBytesMax) return undefined
        const digit = (chunk[at] as number) - zero
        if (digit < 0 || digit > 9) return undefined
        length = length * 10 + digit
      }
      const start = at + 2
      at = start + length
      if (at + 2 > end || length > this.bulkBytesMax || chunk[start - 1] !== lineFeed) return undefined
      if (chunk[at] !== carriageReturn || chunk[at + 1] !== lineFeed) return undefined
      at += 2
      bytes += length
      request.push(
        request.length === 0
          ? this.nameAt(start, length)
          : viewIn(memory, offset + start, offset + start + length),
      )
    }
    if (bytes > this.requestBytesMax) return undefined
    this.at = at
    return request
  }

  private nameAt(start: number, length: number): Buffer {
    const { chunk, lastName } = this
    if (length === lastName.length && length > 0) {
      let at = 0
      while (at < length && chunk[start + at] === lastName[at]) at++
      if (at === length) return lastName
    }
    if (length > nameBytesMax) return chunk.subarray(start, start + length)
    // Copy the name, because a view would keep the chunk alive while the client is idle.
    this.lastName = Buffer.from(latin1Slice(chunk, start, start + length), 'latin1')
    return this.lastName
  }

  private startRequest(): void {
    const count = this.header('too big mbulk count string')
    if (count === incomplete) return
    if (Number.isNaN(count) || count > this.argumentsMax) throw new ProtocolError('invalid multibulk length')
    if (count <= 0) return
    if (this.isUnauthenticated && count > preAuthArgumentsMax) {
      throw new ProtocolError('unauthenticated multibulk length')
    }
    this.missing = count
    this.requestBytes = 0
  }

  private startBulk(): boolean {
    const first = (this.gatheredLength > 0 ? this.gathered[0] : this.chunk[this.at]) as number
    if (first !== dollar) {
      throw new ProtocolError(`expected '$', got '${String.fromCharCode(first)}'`)
    }
    const length = this.header('too big bulk count string')
    if (length === incomplete) return false
    if (Number.isNaN(length) || length < 0 || length > this.bulkBytesMax) {
      throw new ProtocolError('invalid bulk length')
    }
    if (this.isUnauthenticated && length > preAuthBulkBytesMax) {
      throw new ProtocolError('unauthenticated bulk length')
    }
    this.requestBytes += length
    if (this.requestBytes > this.requestBytesMax) throw new ProtocolError('too big request')
    this.bulkLength = length
    return true
  }

  /**
   * Parses the number in a line such as `*3` or `$5`. Returns NaN if it is invalid, and `incomplete` if the
   * line has not ended.
   */
  private header(tooLong: string): number {
    if (this.gatheredLength === 0) {
      const chunk = this.chunk
      let at = this.at + 1
      let value = 0
      let byte = chunk[at] as number
      const start = at
      // Up to nine digits stay below 2^31. Other lines take the slow path.
      while (byte >= zero && byte <= 57 && at - start < 9) {
        value = value * 10 + byte - zero
        byte = chunk[++at] as number
      }
      const digits = at - start
      if (byte === carriageReturn && chunk[at + 1] === lineFeed && digits > 0) {
        if (digits > 1 && chunk[start] === zero) return Number.NaN
        this.at = at + 2
        return value
      }
    }
    const line = this.line(tooLong)
    return line === undefined ? incomplete : strictInteger(line)
  }

  /** Returns the next line without its line feed, or undefined while it is incomplete. */
  private line(tooLong: string): Buffer | undefined {
    const chunk = this.chunk
    const start = this.at
    const end = chunk.indexOf(lineFeed, start)
    const part = (end < 0 ? chunk.length : end) - start
    // The carriage return counts toward the limit and the line feed does not, regardless of chunk boundaries.
    if (this.gatheredLength + part > lineBytesMax) throw new ProtocolError(tooLong)
    this.at = end < 0 ? chunk.length : end + 1
    if (end >= 0 && this.gatheredLength === 0) return chunk.subarray(start, end)
    this.gather(chunk, start, part, lineBytesMax)
    if (end < 0) return undefined
    return this.ungather()
  }

  private inline(first: number): Buffer[] | undefined {
    if (first === tlsHandshake) throw new ProtocolError('this port speaks plain RESP, not TLS')
    const line = this.line('too big inline request')
    if (line === undefined) return undefined
    const length = line.length
    const text = length > 0 && line[length - 1] === carriageReturn ? line.subarray(0, length - 1) : line
    const parts = splitInline(text)
    if (parts === undefined) throw new ProtocolError('unbalanced quotes in request')
    return parts
  }

  /** Returns the current bulk string without its CRLF, or undefined while it is incomplete. */
  private bulk(): Buffer | undefined {
    const length = this.bulkLength
    const chunk = this.chunk
    const start = this.at
    const available = chunk.length - start
    if (this.gatheredLength === 0 && available >= length + 2) {
      this.at = start + length + 2
      this.bulkLength = -1
      expectLineEnd(chunk, start + length)
      return length === 0 ? empty : chunk.subarray(start, start + length)
    }
    const wanted = length + 2
    const part = Math.min(available, wanted - this.gatheredLength)
    this.gather(chunk, start, part, wanted)
    this.at = start + part
    if (this.gatheredLength < wanted) return undefined
    this.bulkLength = -1
    const value = this.ungather()
    expectLineEnd(value, length)
    return value.subarray(0, length)
  }

  /** Appends to `gathered`. Its capacity grows with the bytes received, not with the declared length. */
  private gather(source: Buffer, start: number, count: number, capacityMax: number): void {
    const length = this.gatheredLength + count
    if (length > this.gathered.length) {
      const capacity = Math.max(length, Math.min(capacityMax, Math.max(length * 2, 256)))
      const grown = Buffer.allocUnsafeSlow(capacity)
      this.gathered.copy(grown, 0, 0, this.gatheredLength)
      this.gathered = grown
    }
    source.copy(this.gathered, this.gatheredLength, start, start + count)
    this.gatheredLength = length
  }

  private ungather(): Buffer {
    const whole = this.gathered.subarray(0, this.gatheredLength)
    this.gathered = empty
    this.gatheredLength = 0
    return whole
  }
}

/** Stricter than Redis, which skips any two bytes. A missing CRLF means the declared lengths are wrong. */
function expectLineEnd(bytes: Buffer, at: number): void {
  if (bytes[at] !== carriageReturn || bytes[at + 1] !== lineFeed) {
    throw new ProtocolError('expected CRLF after the bytes of a bulk string')
  }
}

/**
 * Parses the number after a line's first byte, or returns NaN. The line must end with a carriage return, and
 * a plus sign or leading zero is invalid.
 */
function strictInteger(line: Buffer): number {
  const end = line.length - 1
  if (line[end] !== carriageReturn) return Number.NaN
  const negative = line[1] === minus
  const start = negative ? 2 : 1
  const digits = end - start
  if (digits < 1 || digits > 15 || (line[start] === zero && (digits > 1 || negative))) return Number.NaN
  let value = 0
  for (let at = start; at < end; at++) {
    const digit = (line[at] as number) - zero
    if (digit < 0 || digit > 9) return Number.NaN
    value = value * 10 + digit
  }
  return negative ? -value : value
}

// Splits an inline request (a line typed into telnet or netcat) into arguments, as Redis does. Whitespace
// separates the arguments. "Double quotes" allow the escapes \n \r \t \b \a \\ \" and \xHH, and 'single
// quotes' allow \'. A closing quote must be followed by whitespace or the end of the line.

const doubleQuote = 34
const singleQuote = 39
const backslash = 92

function isBlank(byte: number | undefined): boolean {
  return byte === 32 || (byte !== undefined && byte >= 9 && byte <= 13)
}

function hexDigit(byte: number | undefined): number {
  if (byte === undefined) return -1
  if (byte >= 48 && byte <= 57) return byte - 48
  const lower = byte | 32
  return lower >= 97 && lower <= 102 ? lower - 87 : -1
}

/** The control character for each letter that may follow a backslash. */
const escapes: Readonly<Record<string, number>> = { n: 10, r: 13, t: 9, b: 8, a: 7 }

/** Returns the line's arguments (none for a blank line), or undefined if the quotes are unbalanced. */
export function splitInline(line: Buffer): Buffer[] | undefined {
  const parts: Buffer[] = []
  const scratch = Buffer.allocUnsafe(line.length)
  let at = 0
  for (;;) {
    while (isBlank(line[at])) at++
    if (at >= line.length) return parts
    let length = 0
    while (at < line.length && !isBlank(line[at])) {
      const byte = line[at] as number
      if (byte !== doubleQuote && byte !== singleQuote) {
        scratch[length++] = byte
        at++
        continue
      }
      const closed = quoted(line, at + 1, byte, scratch, length)
      if (closed === undefined) return undefined
      at = closed.at
      length = closed.length
    }
    parts.push(Buffer.from(scratch.subarray(0, length)))
  }
}

/**
 * Copies a quoted string to `scratch`. Returns the next offset in `line` and in `scratch`, or undefined if
 * the quote is not properly closed.
 */
function quoted(
  line: Buffer,
  start: number,
  quote: number,
  scratch: Buffer,
  written: number,
): { at: number; length: number } | undefined {
  let at = start
  let length = written
  while (at < line.length) {
    const byte = line[at] as number
    if (byte === quote) {
      if (at + 1 < line.length && !isBlank(line[at + 1])) return undefined
      return { at: at + 1, length }
    }
    if (byte === backslash && at + 1 < line.length) {
      const next = line[at + 1] as number
      if (quote === singleQuote) {
        // Only \' is an escape here. Any other backslash is literal.
        scratch[length++] = next === singleQuote ? singleQuote : backslash
        at += next === singleQuote ? 2 : 1
        continue
      }
      const high = next === 120 ? hexDigit(line[at + 2]) : -1
      const low = high < 0 ? -1 : hexDigit(line[at + 3])
      scratch[length++] = low < 0 ? (escapes[String.fromCharCode(next)] ?? next) : high * 16 + low
      at += low < 0 ? 2 : 4
      continue
    }
    scratch[length++] = byte
    at++
  }
  return undefined
}
