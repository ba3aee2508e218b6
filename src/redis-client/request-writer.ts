// Encodes Redis requests into a buffer. Short ASCII strings are copied by a loop, because building a string
// and calling into Node.js for each request would cost more than all the rest of the encoding.

/** An argument of a request. A pair of strings stands for their concatenation, such as a prefix and a key. */
export type Word = string | Uint8Array | readonly [string, string]

const bufferBytes = 64 * 1024
const shortLengthMax = 64
/** An upper bound for a length line and the line break after the data. */
const framingBytes = 16
const [carriageReturn, lineFeed, dollar, asterisk, zero] = [13, 10, 36, 42, 48]

/** Writes a line such as `$12`, and returns the position after it. */
function writeLength(out: Uint8Array, start: number, kind: number, length: number): number {
  let last = start + 1
  for (let power = 10; power <= length; power *= 10) last++
  out[start] = kind
  for (let at = last, rest = length; at > start; at--, rest = (rest / 10) | 0) out[at] = zero + (rest % 10)
  return writeLineBreak(out, last + 1)
}

function writeLineBreak(out: Uint8Array, at: number): number {
  out[at] = carriageReturn
  out[at + 1] = lineFeed
  return at + 2
}

/** Returns false if the string is not ASCII, in which case the bytes written are meaningless. */
function writeAscii(out: Uint8Array, start: number, text: string): boolean {
  let bits = 0
  for (let at = 0; at < text.length; at++) {
    const code = text.charCodeAt(at)
    bits |= code
    out[start + at] = code
  }
  return bits < 0x80
}

export class RequestWriter {
  /** The number of bytes that are waiting to be sent. */
  length = 0
  private out: Buffer = Buffer.allocUnsafe(bufferBytes)
  private readonly spares: Buffer[] = []

  add(words: readonly Word[]): void {
    this.length = writeLength(this.reserve(0), this.length, asterisk, words.length)
    for (const word of words) {
      if (typeof word === 'string') this.addText('', word)
      else if (ArrayBuffer.isView(word)) this.addBytes(word)
      else this.addText(word[0], word[1])
    }
  }

  /** Writes the requests to a socket, which owns the buffer until it calls back. */
  flushTo(socket: { write(bytes: Uint8Array, done: () => void): unknown }): void {
    const { out, length } = this
    this.out = this.spares.pop() ?? Buffer.allocUnsafe(bufferBytes)
    this.length = 0
    socket.write(out.subarray(0, length), () => this.spares.push(out))
  }

  private addText(first: string, second: string): void {
    const length = first.length + second.length
    if (length <= shortLengthMax) {
      const out = this.reserve(length)
      const at = writeLength(out, this.length, dollar, length)
      if (writeAscii(out, at, first) && writeAscii(out, at + first.length, second)) {
        this.length = writeLineBreak(out, at + length)
        return
      }
    }
    this.addBytes(Buffer.from(first + second))
  }

  private addBytes(bytes: Uint8Array): void {
    const out = this.reserve(bytes.length)
    const at = writeLength(out, this.length, dollar, bytes.length)
    out.set(bytes, at)
    this.length = writeLineBreak(out, at + bytes.length)
  }

  private reserve(bytes: number): Buffer {
    const needed = this.length + bytes + framingBytes
    if (needed > this.out.length) {
      const larger = Buffer.allocUnsafe(Math.max(needed, 2 * this.out.length))
      this.out.copy(larger, 0, 0, this.length)
      this.out = larger
    }
    return this.out
  }
}
