// Identifies values by a fingerprint, which is a 32-bit hash of the key and of every byte of the value.
//
// If the workload allows it, the last eight bytes of a value are replaced by a mark: a write number, which
// makes the value unique, and the fingerprint. A marked value can then be recognized as intact without any
// record of its write, which distinguishes an old value from a corrupt one.

import { int32At } from '../../../base/bytes.js'

/** A shorter value would consist mostly of its mark. */
const markedBytesMin = 16
/** Views of larger values are not cached, because creating a view costs little compared with hashing. */
const viewBytesMax = 4096
const multiplier = 0x9e3779b1 | 0

function mix(hash: number, word: number): number {
  const product = Math.imul(hash ^ word, multiplier)
  return (product << 15) | (product >>> 17)
}

function writeInt32(bytes: Uint8Array, at: number, word: number): void {
  bytes[at] = word
  bytes[at + 1] = word >> 8
  bytes[at + 2] = word >> 16
  bytes[at + 3] = word >> 24
}

export class Marker {
  /** The fingerprint of the value that `mark` last returned. */
  last = 0
  /** An aligned copy of the current value, so that it can be hashed a word at a time. */
  private words = new Int32Array(viewBytesMax)
  private bytes = new Uint8Array(this.words.buffer)
  private readonly views = new Array<Uint8Array | undefined>(viewBytesMax + 1)

  /** The clients of a run start at consecutive write numbers. */
  constructor(
    private number: number,
    private readonly clients: number,
    private readonly isMarking: boolean,
  ) {}

  /** Returns the bytes to write, which are valid until the next call. The workload's value is not changed. */
  mark(keyHash: number, value: Uint8Array): Uint8Array {
    if (!this.hasMark(value)) {
      this.last = this.fingerprintOf(keyHash, value)
      return value
    }
    const { length } = value
    this.load(value)
    this.number = (this.number + this.clients) | 0
    writeInt32(this.bytes, length - 8, this.number)
    this.last = this.hash(keyHash, length - 4)
    writeInt32(this.bytes, length - 4, this.last)
    if (length > viewBytesMax) return this.bytes.subarray(0, length)
    this.views[length] ??= this.bytes.subarray(0, length)
    return this.views[length]
  }

  fingerprintOf(keyHash: number, value: Uint8Array): number {
    this.load(value)
    return this.hash(keyHash, this.hasMark(value) ? value.length - 4 : value.length)
  }

  hasMark(value: Uint8Array): boolean {
    return this.isMarking && value.length >= markedBytesMin
  }

  /** Whether the value's mark contradicts its fingerprint. */
  isCorrupt(value: Uint8Array, fingerprint: number): boolean {
    return this.hasMark(value) && int32At(value, value.length - 4) !== fingerprint
  }

  private load(value: Uint8Array): void {
    if (value.length > this.bytes.length) {
      this.words = new Int32Array(value.length >>> 1)
      this.bytes = new Uint8Array(this.words.buffer)
      this.views.fill(undefined)
    }
    this.bytes.set(value)
  }

  /**
   * Hashes four independent lanes, which the CPU computes in parallel. Every value is hashed when it is
   * written and whenever it is read, and CRC-32 would take more than twice as long.
   */
  private hash(keyHash: number, length: number): number {
    const { words, bytes } = this
    const count = length >> 2
    let a = keyHash | 0
    let b = length | 0
    let c = 1
    let d = 2
    let at = 0
    for (; at + 4 <= count; at += 4) {
      a = mix(a, words[at] as number)
      b = mix(b, words[at + 1] as number)
      c = mix(c, words[at + 2] as number)
      d = mix(d, words[at + 3] as number)
    }
    let hash = mix(mix(mix(mix(0, a), b), c), d)
    for (; at < count; at++) hash = mix(hash, words[at] as number)
    for (at *= 4; at < length; at++) hash = mix(hash, bytes[at] as number)
    return hash
  }
}
