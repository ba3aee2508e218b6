// Memory for the entries that a reader copies from another thread's object buffer. A copy preserves the
// entry's words exactly, so that another replica's entry can be compared word by word, without a call or an
// allocation.
//
// Small copies share slabs, like Node's small buffers, so a value that the application retains keeps a 16 KiB
// slab alive. Smaller slabs would cost time, because allocating one takes 5 microseconds regardless of its
// size.

import { viewIn } from '../../base/bytes.js'
import { entrySum, entryWord } from './layout.js'

const slabBytes = 16 * 1024
/** Larger entries get their own allocation. */
const sharedBytesMax = 2 * 1024
/** Each entry is followed by spare bytes, so that `aligned` can move its value to a multiple of this. */
const alignment = 8

const { copyWithin } = Uint8Array.prototype

export class ObjectCopy {
  /** The memory of the last copy, as bytes, words and a DataView. */
  bytes = Buffer.allocUnsafeSlow(slabBytes)
  words = new Int32Array(this.bytes.buffer)
  private memory = this.bytes.buffer
  data = new DataView(this.memory)
  /** The offset and length of the entry in `bytes`. */
  start = 0
  length = 0
  /** The offsets of the value in `bytes`. */
  valueStart = 0
  valueEnd = 0
  private slab = this.bytes
  private slabWords = this.words
  private slabMemory = this.memory
  private slabData = this.data
  private used = 0
  private readonly bind: (memory: ArrayBufferLike) => void

  /**
   * `bind` is called with each new slab. Several values share a slab, so it must not be transferred to
   * another thread along with one of them.
   */
  constructor(bind: (memory: ArrayBufferLike) => void = () => {}) {
    this.bind = bind
    bind(this.memory)
  }

  /** Makes room for an entry. `length` is a multiple of four. */
  reserve(length: number): void {
    this.length = length
    if (length > sharedBytesMax) {
      this.bytes = Buffer.allocUnsafeSlow(length + alignment)
      this.memory = this.bytes.buffer
      this.words = new Int32Array(this.memory)
      this.data = new DataView(this.memory)
      this.start = 0
      return
    }
    // Check the actual length rather than the constant, because a slab that was transferred anyway has no
    // bytes left.
    if (this.used + length + alignment > this.slabWords.length * 4) {
      this.slab = Buffer.allocUnsafeSlow(slabBytes)
      this.slabMemory = this.slab.buffer
      this.slabWords = new Int32Array(this.slabMemory)
      this.slabData = new DataView(this.slabMemory)
      this.bind(this.slabMemory)
      this.used = 0
    }
    this.start = this.used
    // This is the common case, and the comparison is cheaper than four writes.
    if (this.bytes === this.slab) return
    this.bytes = this.slab
    this.words = this.slabWords
    this.memory = this.slabMemory
    this.data = this.slabData
  }

  /** Retains the copy, so that the next one is placed after it. */
  keep(): void {
    if (this.bytes === this.slab) this.used = this.start + this.length
  }

  /** Whether the entry matches the checksum that its node wrote. False for large entries, which have none. */
  get isWhole(): boolean {
    const { words, start, valueEnd } = this
    const from = start >>> 2
    const sum = entrySum(words, from, valueEnd - start)
    return sum !== 0 && sum === words[from + entryWord.sum]
  }

  /** A view of the value. */
  get value(): Buffer {
    return this.view(this.valueStart, this.valueEnd)
  }

  /** A view of a part of `bytes`. */
  view(start: number, end: number): Buffer {
    return viewIn(this.memory, start, end)
  }
  /**
   * Like `view`, but the result starts at a multiple of eight, which suits typed arrays of any element size.
   * It may move the bytes, overwriting those that follow them in the entry.
   */
  aligned(start: number, end: number): Buffer {
    const shift = -start & (alignment - 1)
    if (shift === 0) return viewIn(this.memory, start, end)
    copyWithin.call(this.bytes, start + shift, start, end)
    if (this.bytes === this.slab) this.used = Math.max(this.used, (end + shift + 3) & ~3)
    return viewIn(this.memory, start + shift, end + shift)
  }
}
