// Writes messages to a mailbox (mailbox.ts). A message larger than a quarter of the ring is sent in pieces,
// in order with all other messages. A message that does not fit waits in an outbox, which accepts requests up
// to a limit and responses always.

import {
  frameHeader,
  headWord,
  jumpMark,
  padded,
  pieceFlag,
  pieceHeader,
  type Ring,
  ringOf,
  tailWord,
} from './mailbox.js'

/** Up to this many bytes, copying word by word beats the native copy, whose call costs 60 ns. */
const wordCopyMax = 384
/** Charged for each outbox message on top of its bytes, so that many tiny messages also reach the limit. */
const queuedOverhead = 256

/** 'sent': in the ring, visible after the next `publish`. 'queued': copied to the outbox. 'full': refused. */
export type Pushed = 'sent' | 'queued' | 'full'

/** An outbox message. Byte i is `bytes[i - base]`, as only the unsent part of a split message is kept. */
interface Queued {
  readonly from: number
  readonly to: number
  readonly length: number
  bytes: Uint8Array
  base: number
  /** How many of its bytes are already in the ring, if it is sent in pieces. */
  sent: number
}

/** The writer's end. There is one per incarnation of the sending thread. */
export class MailboxWriter {
  private readonly ring: Ring
  private readonly pieceMax: number
  private outbox: (Queued | undefined)[] = []
  private outboxHead = 0
  private outboxBytes = 0
  /** Where the next frame goes. Positions count bytes and wrap at 2^32. */
  private position: number
  private published: number
  /** The last source of a short copy, usually the sender's scratch buffer, and a view of it. */
  private source: Uint8Array
  private sourceView: DataView

  /** Each message counts against `outboxBytesMax` with its size plus 256 bytes. */
  constructor(
    memory: SharedArrayBuffer,
    private readonly outboxBytesMax: number,
  ) {
    this.ring = ringOf(memory)
    this.pieceMax = (this.ring.size >>> 2) - frameHeader
    this.position = Atomics.load(this.ring.words, tailWord)
    this.published = this.position
    this.source = this.ring.bytes
    this.sourceView = this.ring.view
  }

  get queuedFrames(): number {
    return this.outbox.length - this.outboxHead
  }

  get queuedBytes(): number {
    return this.outboxBytes
  }

  /**
   * Returns 'full' if the outbox would exceed its limit. The message currently being sent does not count, so
   * one large value does not lock out small requests.
   */
  push(from: number, to: number, bytes: Uint8Array, start: number, end: number): Pushed {
    const length = end - start
    if (this.isClear() && length <= this.pieceMax && this.write(from, to, bytes, start, length)) return 'sent'
    const sending = this.outbox[this.outboxHead]
    if (sending !== undefined) {
      const waiting = this.outboxBytes - sending.length - queuedOverhead
      if (waiting + length + queuedOverhead > this.outboxBytesMax) return 'full'
    }
    return this.enqueue(from, to, bytes, start, end)
  }

  /**
   * Queues the message even if the outbox is over its limit. Used for responses, whose number is bounded by
   * the requests already admitted.
   */
  pushAlways(from: number, to: number, bytes: Uint8Array, start: number, end: number): Pushed {
    const length = end - start
    if (this.isClear() && length <= this.pieceMax && this.write(from, to, bytes, start, length)) return 'sent'
    return this.enqueue(from, to, bytes, start, end)
  }

  /** Flushes the outbox. Returns true if it is now empty; only then may a new message bypass it. */
  private isClear(): boolean {
    return this.outbox.length === 0 || this.flush()
  }

  private enqueue(from: number, to: number, bytes: Uint8Array, start: number, end: number): Pushed {
    const length = end - start
    const next: Queued = { from, to, length, bytes, base: -start, sent: 0 }
    // Pieces are written straight from the caller's bytes while there is room; only the rest is copied.
    if (this.outbox.length === 0 && length > this.pieceMax && this.sendQueued(next)) return 'sent'
    next.bytes = Uint8Array.prototype.slice.call(bytes, start + next.sent, end)
    next.base = next.sent
    this.outbox.push(next)
    this.outboxBytes += length + queuedOverhead
    return 'queued'
  }

  private hasRoom(needed: number): boolean {
    const { words, size, mask, view } = this.ring
    const used = (this.position - Atomics.load(words, headWord)) >>> 0
    const at = this.position & mask
    // An empty ring restarts at its beginning, so that two threads with little traffic touch only a quarter
    // of it. After the jump, `at` bytes are free, which is enough for at least one frame. A jump is therefore
    // always followed by a frame.
    if (used === 0 && at >= size >>> 2) {
      view.setInt32(at, jumpMark, true)
      this.position = (this.position + size - at) | 0
      return true
    }
    return size - used >= needed
  }

  private write(from: number, to: number, bytes: Uint8Array, start: number, length: number): boolean {
    const needed = frameHeader + padded(length)
    if (!this.hasRoom(needed)) return false
    this.header(length, from, to)
    this.copyIn(bytes, start, length, frameHeader)
    this.position = (this.position + needed) | 0
    return true
  }

  private header(lengthWord: number, from: number, to: number): void {
    const { view, mask } = this.ring
    // Frames start at multiples of 8, so a header never wraps.
    const at = this.position & mask
    view.setInt32(at, lengthWord, true)
    view.setInt32(at + 4, (from & 0xffff) | (to << 16), true)
  }

  private copyIn(source: Uint8Array, start: number, length: number, skip: number): void {
    const { bytes, mask, size } = this.ring
    const at = (this.position + skip) & mask
    const first = size - at
    if (length <= wordCopyMax && length <= first) this.copyWords(source, start, length, at)
    else if (length <= first) bytes.set(source.subarray(start, start + length), at)
    else {
      bytes.set(source.subarray(start, start + first), at)
      bytes.set(source.subarray(start + first, start + length), 0)
    }
  }

  private copyWords(source: Uint8Array, start: number, length: number, at: number): void {
    if (source !== this.source) {
      this.source = source
      this.sourceView = new DataView(source.buffer, source.byteOffset, source.byteLength)
    }
    const { view } = this.ring
    const { sourceView } = this
    let i = 0
    for (; i + 4 <= length; i += 4) view.setInt32(at + i, sourceView.getInt32(start + i, true), true)
    for (; i < length; i++) view.setUint8(at + i, sourceView.getUint8(start + i))
  }

  /** Moves messages from the outbox to the ring while there is room. Returns true if the outbox is empty. */
  flush(): boolean {
    const { outbox } = this
    while (this.outboxHead < outbox.length) {
      const next = outbox[this.outboxHead] as Queued
      if (!this.sendQueued(next)) break
      this.outboxBytes -= next.length + queuedOverhead
      outbox[this.outboxHead++] = undefined
    }
    if (this.outboxHead === outbox.length) this.dropQueued()
    else if (this.outboxHead > 1024 && this.outboxHead * 2 > outbox.length) {
      outbox.splice(0, this.outboxHead)
      this.outboxHead = 0
    }
    return outbox.length === 0
  }

  private sendQueued(next: Queued): boolean {
    const { from, to, length, bytes, base } = next
    if (length <= this.pieceMax) return this.write(from, to, bytes, -base, length)
    const { view, mask } = this.ring
    while (next.sent < length) {
      const part = Math.min(this.pieceMax - pieceHeader, length - next.sent)
      const needed = frameHeader + padded(pieceHeader + part)
      if (!this.hasRoom(needed)) return false
      this.header((pieceHeader + part) | pieceFlag, from, to)
      const at = (this.position + frameHeader) & mask
      view.setUint32(at, length, true)
      view.setUint32(at + 4, next.sent, true)
      this.copyIn(bytes, next.sent - base, part, frameHeader + pieceHeader)
      this.position = (this.position + needed) | 0
      next.sent += part
    }
    return true
  }

  /** Makes all pushed frames visible with one atomic store. Returns false if there were none. */
  publish(): boolean {
    if (this.position === this.published) return false
    this.published = this.position
    Atomics.store(this.ring.words, tailWord, this.position)
    return true
  }

  /** Discards the outbox, for example because the recipient is dead. */
  dropQueued(): void {
    this.outbox.length = 0
    this.outboxHead = 0
    this.outboxBytes = 0
  }
}
