// Position of a key on the ring: HalfSipHash-2-4 (Aumasson and Bernstein's SipHash on 32-bit words), with a 64-bit key and 32
// bits of output. Dynamo 4.2 uses MD5; called from Node, that costs more than a whole read (`md5Position`). The hash has a secret key,
// because without one a client could choose keys that all fall into one partition.
//
// Invariant: a function of seed and key alone, the same on every thread, engine and byte order.

import { createHash } from 'node:crypto'

/** The 64-bit key of the hash: low word, high word; each is an integer, 0 <= x < 2^32. A secret of the cluster. */
export type HashSeed = readonly [number, number]

// The bytes of a key as 32-bit words, lowest byte first, as in the memory of every machine that Node.js runs on. A key is
// packed once, then hashed and compared with the object buffer four bytes at a time. The prefix that all keys of a bucket share
// is packed once for all of them.

/** Enough for usual keys; longer ones grow the array. */
const wordsUsual = 32

export class KeyWords {
  readonly head: string
  /** The last word with a byte in it is padded with zeros. When all words are full, a word of zeros follows. */
  words = new Int32Array(wordsUsual)
  /** In bytes, with the head. */
  length = 0
  /** Of the key that was packed last; set by the function that hashes it. */
  hash = 0
  /** The same keys without the generation in their head, by which they are hashed. Undefined when the head has none. */
  readonly placed: KeyWords | undefined
  /** The bytes of the head that do not fill a word. */
  private readonly headRest: number

  /** `head`: prefix of every key, one byte a character. */
  constructor(head = '', placed?: KeyWords) {
    this.head = head
    this.placed = placed
    this.makeRoom(head.length)
    for (let at = 0; at < head.length; at++) {
      this.words[at >>> 2] = (this.words[at >>> 2] as number) | (head.charCodeAt(at) << (8 * (at & 3)))
    }
    this.headRest = (head.length & 3) === 0 ? 0 : (this.words[head.length >>> 2] as number)
  }

  /**
   * Packs a key, one byte a character. Returns all its character codes or'ed: above 0xff the key is not of bytes, and `words`
   * is useless.
   */
  pack(key: string): number {
    const count = key.length
    const headLength = this.head.length
    this.length = headLength + count
    if (this.length >= this.words.length * 4) this.makeRoom(this.length)
    const { words } = this
    let index = headLength >>> 2
    let all = 0
    let at = 0
    let word = this.headRest
    let shift = (headLength & 3) * 8
    if (shift !== 0) {
      for (; shift < 32 && at < count; shift += 8) {
        const code = key.charCodeAt(at++)
        all |= code
        word |= code << shift
      }
      words[index] = word
      if (shift < 32) return all
      index++
    }
    for (; at + 4 <= count; at += 4) {
      const c0 = key.charCodeAt(at)
      const c1 = key.charCodeAt(at + 1)
      const c2 = key.charCodeAt(at + 2)
      const c3 = key.charCodeAt(at + 3)
      all |= c0 | c1 | c2 | c3
      words[index++] = c0 | (c1 << 8) | (c2 << 16) | (c3 << 24)
    }
    for (word = 0, shift = 0; at < count; shift += 8) {
      const code = key.charCodeAt(at++)
      all |= code
      word |= code << shift
    }
    words[index] = word
    return all
  }

  /** The key with its head, one byte a character. */
  get text(): string {
    return Buffer.from(this.words.buffer, 0, this.length).toString('latin1')
  }

  /** Copies key and hash of another, but not its head: no further key can be packed behind it. */
  copyFrom(other: KeyWords): void {
    const { length } = other
    if (length >= this.words.length * 4) this.makeRoom(length)
    const { words } = this
    const last = length >>> 2
    for (let at = 0; at <= last; at++) words[at] = other.words[at] as number
    this.length = length
    this.hash = other.hash
  }

  /** One word more than the bytes need. */
  private makeRoom(bytes: number): void {
    const words = (bytes >>> 2) + 1
    if (words <= this.words.length) return
    const before = this.words
    this.words = new Int32Array(2 * words)
    this.words.set(before)
  }
}

const scratch = new KeyWords()

/** `key` has one byte a character. 0 <= hash < 2^32. */
export function hashKey(seed: HashSeed, key: string): number {
  scratch.pack(key)
  return hashWords(seed, scratch)
}

/** The same for a packed key. */
export function hashWords(seed: HashSeed, { words, length }: KeyWords): number {
  const last = length >>> 2
  let v0 = seed[0] | 0
  let v1 = seed[1] | 0
  let v2 = v0 ^ 0x6c796765
  let v3 = v1 ^ 0x74656462
  for (let at = 0; at <= last; at++) {
    // The last word holds the remaining bytes and, in its highest byte, the length.
    const word = at < last ? (words[at] as number) : (words[at] as number) | (length << 24)
    v3 ^= word
    // Two rounds, unrolled: a loop costs 5 to 8 percent more.
    v0 = (v0 + v1) | 0
    v1 = ((v1 << 5) | (v1 >>> 27)) ^ v0
    v2 = (v2 + v3) | 0
    v3 = ((v3 << 8) | (v3 >>> 24)) ^ v2
    v0 = (((v0 << 16) | (v0 >>> 16)) + v3) | 0
    v3 = ((v3 << 7) | (v3 >>> 25)) ^ v0
    v2 = (v2 + v1) | 0
    v1 = ((v1 << 13) | (v1 >>> 19)) ^ v2
    v2 = (v2 << 16) | (v2 >>> 16)
    v0 = (v0 + v1) | 0
    v1 = ((v1 << 5) | (v1 >>> 27)) ^ v0
    v2 = (v2 + v3) | 0
    v3 = ((v3 << 8) | (v3 >>> 24)) ^ v2
    v0 = (((v0 << 16) | (v0 >>> 16)) + v3) | 0
    v3 = ((v3 << 7) | (v3 >>> 25)) ^ v0
    v2 = (v2 + v1) | 0
    v1 = ((v1 << 13) | (v1 >>> 19)) ^ v2
    v2 = (v2 << 16) | (v2 >>> 16)
    v0 ^= word
  }
  v2 ^= 0xff
  for (let round = 0; round < 4; round++) {
    v0 = (v0 + v1) | 0
    v1 = ((v1 << 5) | (v1 >>> 27)) ^ v0
    v2 = (v2 + v3) | 0
    v3 = ((v3 << 8) | (v3 >>> 24)) ^ v2
    v0 = (((v0 << 16) | (v0 >>> 16)) + v3) | 0
    v3 = ((v3 << 7) | (v3 >>> 25)) ^ v0
    v2 = (v2 + v1) | 0
    v1 = ((v1 << 13) | (v1 >>> 19)) ^ v2
    v2 = (v2 << 16) | (v2 >>> 16)
  }
  return (v1 ^ v3) >>> 0
}

// Position of a key on the ring as in the paper: the first 32 bits of its MD5 (Dynamo 4.1: "MD5 hashing on the key to generate
// a 128-bit identifier"). 32 bits tell 65,536 partitions apart.
//
// MD5 has no seed, so a client can choose keys that all fall into one partition: use it for positions that match another
// Dynamo, not for clients that you do not trust.

/** The first four bytes, big-endian, of the MD5 of a key with one byte a character. 0 <= position < 2^32. */
export function md5Position(key: string): number {
  return createHash('md5').update(key, 'latin1').digest().readUInt32BE(0)
}
