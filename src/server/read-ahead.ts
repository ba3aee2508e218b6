// Receives a connection's input without running it, while the client reads no replies. A blocking client such
// as redis-py sends its whole pipeline before it reads, so backpressure alone would deadlock it. The input is
// kept rather than its replies, which can be far larger and would take the memory of other clients' replies.
//
// Invariants: the input stays in order. When all connections together hold `readAheadBytesMax`, the largest
// holders are disconnected unless they read. The others may exceed the limit by half, plus one socket read
// each. A slow reader looks like a blocking client at first, and cannot return the memory that it took then.
// That memory therefore does not count against blocking clients, so the total can be twice as much.

import { clearTimeout, setTimeout } from '../base/system/real-time.js'
import type { Millis } from '../base/units.js'

/** A client that reads while it writes seldom pauses for this long, so backpressure still paces it. */
const blockedAfterMs: Millis = 50
/** The heap that a chunk takes besides its bytes. */
const chunkOverheadBytes = 256
/** The limit plus the reserve for the smaller holders, as a multiple of the limit. */
const withReserve = 1.5

/** The memory that all connections share. */
export class ReadAheadBudget {
  bytes = 0
  /** The number of connections that hold any of it. */
  holders = 0
  /** The parts of `bytes` and `holders` that belong to clients that read. */
  private readerBytes = 0
  private readers = 0

  constructor(readonly bytesMax: number) {}

  /** Whether a connection that holds this many bytes may take more. */
  hasRoomFor(held: number, isReader = false): boolean {
    const { bytes, holders } = this.countedFor(isReader)
    return bytes < this.bytesMax || (held * holders < this.bytesMax && bytes < this.bytesMax * withReserve)
  }

  /** Whether the budget is used up, and this many bytes are at least an equal share of it. */
  isExceededBy(held: number, isReader: boolean): boolean {
    const { bytes, holders } = this.countedFor(isReader)
    return bytes >= this.bytesMax && held * holders >= bytes
  }

  private countedFor(isReader: boolean): { readonly bytes: number; readonly holders: number } {
    if (isReader) return this
    const excused = Math.min(this.readerBytes, this.bytesMax * withReserve)
    return { bytes: this.bytes - excused, holders: this.holders - this.readers }
  }

  /** Adds a connection's bytes, or removes them if they are negative. */
  add(bytes: number, isReader: boolean): void {
    this.bytes += bytes
    this.holders += Math.sign(bytes)
    if (!isReader) return
    this.readerBytes += bytes
    this.readers += Math.sign(bytes)
  }
}

export class ReadAhead {
  bytes = 0
  private newer: Buffer[] = []
  /** The oldest chunks, in reverse order. */
  private older: Buffer[] = []
  private timer: NodeJS.Timeout | undefined
  private isBlocked = false
  private isReader = false
  private progress: number | undefined

  constructor(
    private readonly budget: ReadAheadBudget,
    /** Runs the next turn of the connection. */
    private readonly wake: () => void,
  ) {}

  /** Whether the socket should be read although no request can start. */
  get wantsInput(): boolean {
    return this.isBlocked && this.budget.hasRoomFor(this.bytes, this.isReader)
  }

  /** Whether the socket would be read if there were room. */
  get lacksRoom(): boolean {
    return this.isBlocked && !this.wantsInput
  }

  /** Whether the limit is reached, so that it matters which clients read. */
  get isScarce(): boolean {
    return this.budget.bytes >= this.budget.bytesMax
  }

  get isOverBudget(): boolean {
    return this.budget.isExceededBy(this.bytes, this.isReader)
  }

  setReading(isReader: boolean): void {
    this.charge(this.bytes, isReader)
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

  private charge(bytes: number, isReader = this.isReader): void {
    this.budget.add(-this.bytes, this.isReader)
    this.budget.add(bytes, isReader)
    this.bytes = bytes
    this.isReader = isReader
  }
}
