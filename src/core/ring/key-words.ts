// Packed keys. A key's bytes are stored as little-endian 32-bit words, which matches the memory layout of
// every machine that Node.js runs on. A key is packed once, and then hashed and compared with the object
// buffer four bytes at a time. The prefix shared by all keys of a bucket (the head) is packed only once.

import { codeAt } from '../../base/strings.js'

/** The initial capacity, which is enough for typical keys. Longer keys grow the array. */
const wordsUsual = 32

export class KeyWords {
  readonly head: string
  /** A string that starts with the prefix of the key's bucket, or '' if only `text` can tell. */
  prefix: string
  /** The last word that holds a byte is padded with zeros. If all words are full, a zero word follows. */
  words = new Int32Array(wordsUsual)
  /** The length in bytes, including the head. */
  length = 0
  /** The hash of the most recently packed key. The function that hashes the key sets it. */
  hash = 0
  /** True for a cache that writes no rows. A key that is not in memory then counts as absent. */
  isMemoryOnly = false
  /** True for a cache, which has no other replica to read while its node is slow or suspected. */
  acceptsSlowNode = false
  /**
   * The same keys without the bucket's generation in the head, which is the form that is hashed. Undefined if
   * the head has no generation.
   */
  readonly placed: KeyWords | undefined
  /** The trailing bytes of the head that do not fill a whole word. */
  private readonly headRest: number

  /** `head` is the prefix of every key, with one byte per character. */
  constructor(head = '', placed?: KeyWords) {
    this.head = head
    this.prefix = head
    this.placed = placed
    this.reserve(head.length)
    for (let at = 0; at < head.length; at++) {
      this.words[at >>> 2] = (this.words[at >>> 2] as number) | (codeAt(head, at) << (8 * (at & 3)))
    }
    this.headRest = (head.length & 3) === 0 ? 0 : (this.words[head.length >>> 2] as number)
  }

  /**
   * Packs a key with one byte per character. Returns the bitwise OR of all character codes. If that exceeds
   * 0xff, the key is not a binary string and `words` is invalid.
   */
  pack(key: string): number {
    const count = key.length
    const headLength = this.head.length
    this.length = headLength + count
    if (this.length >= this.words.length * 4) this.reserve(this.length)
    const { words } = this
    let index = headLength >>> 2
    let all = 0
    let at = 0
    let word = this.headRest
    let shift = (headLength & 3) * 8
    if (shift !== 0) {
      for (; shift < 32 && at < count; shift += 8) {
        const code = codeAt(key, at++)
        all |= code
        word |= code << shift
      }
      words[index] = word
      if (shift < 32) return all
      index++
    }
    for (; at + 4 <= count; at += 4) {
      const c0 = codeAt(key, at)
      const c1 = codeAt(key, at + 1)
      const c2 = codeAt(key, at + 2)
      const c3 = codeAt(key, at + 3)
      all |= c0 | c1 | c2 | c3
      words[index++] = c0 | (c1 << 8) | (c2 << 16) | (c3 << 24)
    }
    for (word = 0, shift = 0; at < count; shift += 8) {
      const code = codeAt(key, at++)
      all |= code
      word |= code << shift
    }
    words[index] = word
    return all
  }

  /** The key including its head, with one byte per character. */
  get text(): string {
    return Buffer.from(this.words.buffer, 0, this.length).toString('latin1')
  }

  /** Copies another instance's key and hash but not its head, so no further key can be packed here. */
  copyFrom(other: KeyWords): void {
    this.prefix = other.prefix
    const { length } = other
    if (length >= this.words.length * 4) this.reserve(length)
    const { words } = this
    const last = length >>> 2
    for (let at = 0; at <= last; at++) words[at] = other.words[at] as number
    this.length = length
    this.hash = other.hash
  }

  /** Ensures capacity for the bytes plus one extra word. */
  private reserve(bytes: number): void {
    const words = (bytes >>> 2) + 1
    if (words <= this.words.length) return
    const before = this.words
    this.words = new Int32Array(2 * words)
    this.words.set(before)
  }
}
