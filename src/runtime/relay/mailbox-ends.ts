// The two ends of a mailbox (runtime/shared/mailbox.ts) that is mirrored from one process to another. Each
// process has its own copy of the whole ring. The bytes of new frames travel in one direction, and the read
// position travels back.
//
// Invariant: a frame has the same position at both ends, and the writer's end never reuses bytes before the
// reader has read them. Writer and reader therefore behave as if they shared memory, regardless of the delay.

import { headWord, jumpMark, type Ring, ringOf, tailWord } from '../shared/mailbox.js'

/** A contiguous run of frames. */
export interface Section {
  readonly start: number
  readonly length: number
}

/** The end in the writer's process. */
export class SentMailbox {
  private readonly ring: Ring
  /** All frames before this position have been taken. */
  private position: number

  constructor(memory: SharedArrayBuffer) {
    this.ring = ringOf(memory)
    this.position = Atomics.load(this.ring.words, tailWord)
  }

  get hasFrames(): boolean {
    return Atomics.load(this.ring.words, tailWord) !== this.position
  }

  /** The frames that were published since the last call. */
  take(): Section | undefined {
    const { words, view, mask, size } = this.ring
    const tail = Atomics.load(words, tailWord)
    if (tail === this.position) return undefined
    const at = this.position & mask
    // The writer jumps only in an empty ring, so never in the middle of a section.
    if (view.getInt32(at, true) === jumpMark) this.position = (this.position + size - at) | 0
    const start = this.position
    this.position = tail
    return { start, length: (tail - start) >>> 0 }
  }

  copyOut({ start, length }: Section, target: Buffer, offset: number): void {
    const { bytes, mask, size } = this.ring
    const at = start & mask
    const first = Math.min(length, size - at)
    bytes.copy(target, offset, at, at + first)
    if (first < length) bytes.copy(target, offset + first, 0, length - first)
  }

  /** Records that the reader has read up to `head`, so the writer may reuse that space. */
  release(head: number): void {
    Atomics.store(this.ring.words, headWord, head)
  }
}

/** The end in the reader's process. */
export class ReceivedMailbox {
  private readonly ring: Ring
  private position: number
  /** The head that was last reported to the writer's end. */
  private reportedHead: number

  constructor(memory: SharedArrayBuffer) {
    this.ring = ringOf(memory)
    this.position = Atomics.load(this.ring.words, tailWord)
    this.reportedHead = Atomics.load(this.ring.words, headWord)
  }

  /** Makes a section's frames visible to the reader. They are in `bytes`, starting at `offset`. */
  write({ start, length }: Section, bytes: Buffer, offset: number): void {
    const { words, view, bytes: ring, mask, size } = this.ring
    if (start !== this.position) view.setInt32(this.position & mask, jumpMark, true)
    const at = start & mask
    const first = Math.min(length, size - at)
    bytes.copy(ring, at, offset, offset + first)
    if (first < length) bytes.copy(ring, 0, offset + first, offset + length)
    this.position = (start + length) | 0
    Atomics.store(words, tailWord, this.position)
  }

  /** True if so much data has not been reported as read that the writer may soon run out of space. */
  get isOverdue(): boolean {
    return (this.position - this.reportedHead) >>> 0 >= this.ring.size >>> 2
  }

  /** Returns how far the reader has read, or undefined if the writer's end already knows. */
  takeHead(): number | undefined {
    const head = Atomics.load(this.ring.words, headWord)
    if (head === this.reportedHead) return undefined
    this.reportedHead = head
    return head
  }
}

/** A mailbox's current positions, at which a copy of it must start. */
export interface Positions {
  readonly tail: number
  readonly head: number
}

export function positionsOf(memory: SharedArrayBuffer): Positions {
  const { words } = ringOf(memory)
  return { tail: Atomics.load(words, tailWord), head: Atomics.load(words, headWord) }
}

export function beginAt(memory: SharedArrayBuffer, { tail, head }: Positions): void {
  const { words } = ringOf(memory)
  Atomics.store(words, tailWord, tail)
  Atomics.store(words, headWord, head)
}

/** Skips all frames on behalf of the reader. */
export function skipAll(memory: SharedArrayBuffer): Positions {
  const { words } = ringOf(memory)
  const tail = Atomics.load(words, tailWord)
  Atomics.store(words, headWord, tail)
  return { tail, head: tail }
}
