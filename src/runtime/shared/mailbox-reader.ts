// Reads messages from a mailbox (mailbox.ts), drops the frames of dead incarnations, and reassembles large
// messages from their pieces.

import { assert } from '../../base/assert.js'
import { freshBytes, int32At, setBytes, viewOf } from '../../base/bytes.js'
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

/** The reader's end. There is one per incarnation of the receiving thread. */
export class MailboxReader {
  private readonly ring: Ring
  private position: number
  /** The tail that `isEmpty` last read. */
  private seen: number
  private partial: Buffer | undefined
  private partialFilled = 0
  private partialFrom = 0
  /** The number of frames from a dead incarnation, or for an earlier incarnation of this thread. */
  dropped = 0
  /** The number of messages that exceeded `messageBytesMax`. */
  oversized = 0
  /** The number of messages left incomplete because their sender died. */
  cutOff = 0

  /** `messageBytesMax` limits the allocation for a message that arrives in pieces. */
  constructor(
    memory: SharedArrayBuffer,
    private readonly messageBytesMax: number,
  ) {
    this.ring = ringOf(memory)
    this.position = Atomics.load(this.ring.words, headWord)
    this.seen = this.position
  }

  /** Reads the tail. `drain` takes only the frames before that tail. */
  isEmpty(): boolean {
    this.seen = Atomics.load(this.ring.words, tailWord)
    return this.seen === this.position
  }

  /**
   * Takes the frames that the last `isEmpty` saw: at least one, and at most `countMax` frames and roughly
   * `bytesMax` bytes. Delivers the messages from the incarnation `producer` to the incarnation `mine`, and
   * returns their number. The bytes are copies, so callers may keep views of them. A `producer` of -1 drops
   * all frames.
   *
   * Call `isEmpty` first, then check that the producer is alive, then drain. An incarnation is fenced before
   * its thread is terminated, so frames that were seen before this check cannot come from a dying thread.
   */
  drain(
    countMax: number,
    bytesMax: number,
    mine: number,
    producer: number,
    deliver: (bytes: Buffer, start: number, end: number) => void,
  ): number {
    if (this.seen === this.position) return 0
    this.followJump()
    const taken = this.measure(countMax, bytesMax)
    const bytes = this.copyOut(taken)
    this.release((this.position + taken) | 0)
    const from = producer & 0xffff
    const wanted = from | (mine << 16)
    let delivered = 0
    for (let at = 0; at < taken;) {
      const word = int32At(bytes, at)
      const startCounts = int32At(bytes, at + 4)
      const start = at + frameHeader
      const end = start + (word & ~pieceFlag)
      at = padded(end)
      if (producer < 0 || startCounts !== wanted) {
        this.dropped++
        this.giveUpPartial()
      } else if (word >= 0) {
        // Pieces of different messages never interleave, so after a whole message, the rest of a partial
        // message will never arrive.
        this.giveUpPartial()
        deliver(bytes, start, end)
        delivered++
      } else if (this.assemble(bytes, start, end, from)) {
        const whole = this.partial as Buffer
        this.partial = undefined
        deliver(whole, 0, whole.length)
        delivered++
      }
    }
    return delivered
  }

  /** The writer jumps only in an empty ring, so a jump mark can appear only at the start of a drain. */
  private followJump(): void {
    const { view, mask, size } = this.ring
    const at = this.position & mask
    if (view.getInt32(at, true) === jumpMark) this.position = (this.position + size - at) | 0
  }

  private release(position: number): void {
    this.position = position
    Atomics.store(this.ring.words, headWord, position)
  }

  /** The length of the frames to take, in bytes. */
  private measure(countMax: number, bytesMax: number): number {
    const { view, mask } = this.ring
    const available = (this.seen - this.position) >>> 0
    let taken = 0
    for (let count = 0; count < countMax && taken < bytesMax && taken < available; count++) {
      const length = view.getInt32((this.position + taken) & mask, true) & ~pieceFlag
      taken += frameHeader + padded(length)
      if (length > mask || taken > available) {
        // The ring is corrupt. Skip its frames, so that this thread's next incarnation does not fail on them
        // too.
        this.release(this.seen)
        assert(false, 'the frames of a mailbox end where its tail says')
      }
    }
    return taken
  }

  private copyOut(length: number): Buffer {
    const { bytes, mask, size } = this.ring
    const copy = freshBytes(length)
    const at = this.position & mask
    const first = Math.min(length, size - at)
    setBytes(copy, viewOf(bytes, at, at + first), 0)
    if (first < length) setBytes(copy, viewOf(bytes, 0, length - first), first)
    return copy
  }

  private giveUpPartial(): void {
    if (this.partial === undefined) return
    this.partial = undefined
    this.cutOff++
  }

  /** Adds a piece to the partial message. Returns true if the message is complete. */
  private assemble(bytes: Buffer, start: number, end: number, from: number): boolean {
    const total = bytes.readUInt32LE(start)
    const offset = bytes.readUInt32LE(start + 4)
    if (offset === 0) {
      this.giveUpPartial()
      if (total > this.messageBytesMax) {
        this.oversized++
        return false
      }
      this.partial = Buffer.allocUnsafeSlow(total)
      this.partialFilled = 0
      this.partialFrom = from
    }
    const { partial } = this
    // This is a later piece of a message that was discarded, and counted, at its first piece.
    if (partial === undefined) return false
    const length = end - start - pieceHeader
    const follows = offset === this.partialFilled && total === partial.length && this.partialFrom === from
    if (!follows || offset + length > total) {
      this.giveUpPartial()
      return false
    }
    bytes.copy(partial, offset, start + pieceHeader, end)
    this.partialFilled += length
    return this.partialFilled === total
  }
}
