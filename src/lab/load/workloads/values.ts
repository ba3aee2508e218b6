// The values that workloads write. They are cheap to produce, because each is a view into one block of
// random bytes. The generator marks only copies, so the block never changes.
//
// Invariant: each value starts where the previous one ended, so bytes repeat only after a whole block. A
// store cannot compress the values unless its window is that large.

import type { Random } from '../../../base/random.js'

const blockBytes = 1024 * 1024
/** The number of start offsets. It is a prime, so values of any one size use them all before they repeat. */
const offsets = 1_048_573

export class Values {
  private block: ArrayBufferLike = new ArrayBuffer(0)
  /** The size of the largest value that fits into the block at every offset. */
  private bytesMax = -1
  private offset = 0

  constructor(private readonly random: Random) {}

  /** Returns a value of the given size. */
  next(bytes: number): Uint8Array {
    if (bytes > this.bytesMax) this.renewBlock(2 * bytes)
    const { offset } = this
    this.offset = (offset + (bytes % offsets || 1)) % offsets
    return new Uint8Array(this.block, offset, bytes)
  }

  private renewBlock(bytesMax: number): void {
    const words = new Uint32Array(Math.ceil((blockBytes + bytesMax) / 4))
    for (let i = 0; i < words.length; i++) words[i] = this.random() * 0x1_0000_0000
    this.block = words.buffer
    this.bytesMax = bytesMax
  }
}
