// Receives a connection's input without running it, while the client reads no replies. A blocking client such
// as redis-py sends its whole pipeline before it reads, so backpressure alone would deadlock it. The input is
// kept rather than its replies, which can be far larger and would take the memory of other clients' replies.
//
// Invariants: the input stays in order. When all connections together hold `readAheadBytesMax`, the largest
// holders are disconnected unless they read. A slow reader can keep its share for long, so the others may
// exceed the limit by half, plus one socket read each.

import { clearTimeout, setTimeout } from '../base/system/real-time.js'
import type { Millis } from '../base/units.js'

/** A client that reads while it writes seldom pauses for this long, so backpressure still paces it. */
const blockedAfterMs: Millis = 50
/** The heap that a chunk takes besides its bytes. */
const chunkOverheadBytes = 256

/** The memory that all connections share. */
export class ReadAheadBudget {
  bytes = 0
  /** The number of connections that hold any of it. */
  holders = 0

  constructor(readonly bytesMax: number) {}

  get isExhausted(): boolean {
    return this.bytes >= this.bytesMax
  }

  /** Whether a connection that holds this many bytes may take more. */
  hasRoomFor(held: number): boolean {
    if (!this.isExhausted) return true
    return held * this.holders < this.bytesMax && this.bytes < this.bytesMax * 1.5
  }
}

export class ReadAhead {
  bytes = 0
  private newer: Buffer[] = []
  /** The oldest chunks, in reverse order. */
  private older: Buffer[] = []
  private timer: NodeJS.Timeout | undefined
  private isBlocked = false
  private progress: number | undefined

  constructor(
    private readonly budget: ReadAheadBudget,
    /** Runs the next turn of the connection. */
    private readonly wake: () => void,
  ) {}

  /** Whether the socket should be read although no request can start. */
  get wantsInput(): boolean {
    return this.isBlocked && this.budget.hasRoomFor(this.bytes)
  }

  /** Whether the budget is used up, and this connection holds at least an equal share of it. */
  get isOverBudget(): boolean {
    const { budget } = this
    return budget.isExhausted && this.bytes * budget.holders >= budget.bytes
  }

  /** `progress` changes whenever the client reads. It is undefined unless the connection waits for that. */
  watch(progress: number | undefined): void {
    if (progress === this.progress) return
    this.progress = progress
    this.isBlocked = false
    clearTimeout(this.timer)
    if (progress === undefined) return
    this.timer = setTimeout(() => {
      this.isBlocked = true
      this.wake()
    }, blockedAfterMs).unref()
  }

  push(chunk: Buffer): void {
    this.newer.push(chunk)
    this.charge(this.bytes + chunk.length + chunkOverheadBytes)
  }

  /** Removes the oldest chunk. Call it only while `bytes` is positive. */
  shift(): Buffer {
    if (this.older.length === 0) [this.older, this.newer] = [this.newer.reverse(), this.older]
    const chunk = this.older.pop() as Buffer
    this.charge(this.bytes - chunk.length - chunkOverheadBytes)
    return chunk
  }

  close(): void {
    this.watch(undefined)
    this.newer = []
    this.older = []
    this.charge(0)
  }

  private charge(bytes: number): void {
    this.budget.holders += Math.sign(bytes) - Math.sign(this.bytes)
    this.budget.bytes += bytes - this.bytes
    this.bytes = bytes
  }
}
