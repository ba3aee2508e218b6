// Memory for the entries that a reader copies from another thread's object buffer. A copy preserves the
// entry's words exactly, so that another replica's entry can be compared word by word, without a call or an
// allocation.
//
// Small copies share slabs, like Node's small buffers, so a value that the application retains keeps a 16 KiB
// slab alive. Smaller slabs would cost time, because allocating one takes 5 microseconds regardless of its
// size. For the same reason, large copies reuse one scratch buffer, and only a view of one allocates.

import { copyOf, viewIn } from '../../base/bytes.js'
import { entrySum, entryWord } from './layout.js'

const slabBytes = 16 * 1024
/** Larger entries go to the scratch buffer. */
const sharedBytesMax = 2 * 1024
/** Larger entries get their own allocation. It is a power of two. */
const scratchBytesMax = 256 * 1024
/** Each entry is followed by spare bytes, so that `aligned` can move its value to a multiple of this. */
const alignment = 8

const { copyWithin } = Uint8Array.prototype

/** An allocation, with its views. */
class Block {
  readonly bytes: Buffer
  readonly memory: ArrayBufferLike
  readonly words: Int32Array
  readonly data: DataView

  constructor(length: number) {
    this.bytes = Buffer.allocUnsafeSlow(length)
    this.memory = this.bytes.buffer
    this.words = new Int32Array(this.memory)
    this.data = new DataView(this.memory)
  }
}

export class ObjectCopy {
  private slab = new Block(slabBytes)
  private scratch: Block | undefined
  private block = this.slab
  /** The memory of the last copy, as bytes, words and a DataView. */
  bytes = this.slab.bytes
  words = this.slab.words
  data = this.slab.data
  /** The offset and length of the entry in `bytes`. */
  start = 0
  length = 0
  /** The offsets of the value in `bytes`. */
  valueStart = 0
  valueEnd = 0
  private used = 0

  /**
   * `bind` is called with each new slab. Several values share a slab, so it must not be transferred to
   * another thread along with one of them.
   */
  constructor(private readonly bind: (memory: ArrayBufferLike) => void = () => {}) {
    bind(this.slab.memory)
  }

  /** Makes room for an entry. `length` is a multiple of four. */
  reserve(length: number): void {
    this.length = length
    if (length > sharedBytesMax) {
      this.use(length > scratchBytesMax ? new Block(length + alignment) : this.scratchFor(length))
      this.start = 0
      return
    }
    // Check the actual length rather than the constant, because a slab that was transferred anyway has no
    // bytes left.
    if (this.used + length + alignment > this.slab.words.length * 4) {
      this.slab = new Block(slabBytes)
      this.bind(this.slab.memory)
      this.used = 0
    }
    this.start = this.used
    this.use(this.slab)
  }

  private scratchFor(length: number): Block {
    if (this.scratch === undefined || this.scratch.bytes.length < length)
      this.scratch = new Block(2 ** Math.ceil(Math.log2(length)))
    return this.scratch
  }

  private use(block: Block): void {
    // This is the common case, and the comparison is cheaper than four writes.
    if (this.block === block) return
    this.block = block
    this.bytes = block.bytes
    this.words = block.words
    this.data = block.data
  }

  /** Whether a later copy will overwrite `bytes`. The results of `value`, `view` and `aligned` stay valid. */
  get isTransient(): boolean {
    return this.block === this.scratch
  }

  /** Retains the copy, so that the next one is placed after it. */
  keep(): void {
    if (this.block === this.slab) this.used = this.start + this.length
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
    return this.isTransient ? copyOf(this.bytes, start, end) : viewIn(this.block.memory, start, end)
  }

  /**
   * Like `view`, but the result starts at a multiple of eight, which suits typed arrays of any element size.
   * It may move the bytes, overwriting those that follow them in the entry.
   */
  aligned(start: number, end: number): Buffer {
    const shift = -start & (alignment - 1)
    if (shift === 0 || this.isTransient) return this.view(start, end)
    copyWithin.call(this.bytes, start + shift, start, end)
    if (this.block === this.slab) this.used = Math.max(this.used, (end + shift + 3) & ~3)
    return viewIn(this.block.memory, start + shift, end + shift)
  }
}
