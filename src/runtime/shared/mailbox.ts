// A mailbox is a bounded ring buffer in shared memory for one ordered pair of threads, with a single writer
// (mailbox-writer.ts) and a single reader (mailbox-reader.ts). It lives as long as the cluster.
//
//     header: tail, head (each on its own cache line)
//     frame:  u32 length | flag, u16 from, u16 to, payload, padding to a multiple of 8
//
// Invariant: the tail and head are all that one end knows about the other, so either thread may die at any
// instruction, and its next incarnation continues from there. `from` and `to` identify the incarnations of
// the sender and recipient. The reader drops a frame if either has ended (the fence). See
// docs/internals/threads.md.

import { assert } from '../../base/assert.js'
import { createSharedMemory } from '../../base/system/shared-memory.js'

const headerBytes = 256
export const tailWord = 0
export const headWord = 32
export const frameHeader = 8
/** Set in the length word of a frame that holds a piece of a larger message. */
export const pieceFlag = 0x8000_0000 | 0
/** Written in place of a length, to show that the next frame is at the start of the ring. */
export const jumpMark = -1
/** A piece starts with the length of the whole message and the piece's offset. */
export const pieceHeader = 8

/** `bytes` is the space for frames, a power of two from 256 to 2^30. */
export function createMailbox(bytes: number): SharedArrayBuffer {
  assert(bytes >= 256 && bytes <= 2 ** 30 && (bytes & (bytes - 1)) === 0, 'a mailbox is a power of two')
  return createSharedMemory('mailbox', headerBytes + bytes)
}

export function padded(length: number): number {
  return (length + 7) & ~7
}

export interface Ring {
  readonly words: Int32Array
  readonly bytes: Buffer
  readonly view: DataView
  readonly size: number
  readonly mask: number
}

export function ringOf(memory: SharedArrayBuffer): Ring {
  const size = memory.byteLength - headerBytes
  return {
    words: new Int32Array(memory, 0, headerBytes / 4),
    bytes: Buffer.from(memory, headerBytes, size),
    view: new DataView(memory, headerBytes, size),
    size,
    mask: size - 1,
  }
}
