// Maps SCAN cursors to numbers. Redis clients expect a decimal number, whereas a bucket's cursor is a string
// that can be as long as a key.
//
// Invariant: the table holds at most 4,096 cursors and 16 MiB of strings, and evicts the least recently used
// first. Each iteration keeps its two latest cursors, so that a client can retry its last request. Numbers
// issued by an earlier process are unknown.

interface StoredCursor {
  readonly bucket: string
  readonly cursor: string
  /** The number of the preceding cursor in the same iteration. */
  readonly previous: number
}

export interface CursorLimits {
  readonly cursorsMax?: number
  readonly bytesMax?: number
}

export class CursorTable {
  private readonly entries = new Map<number, StoredCursor>()
  private readonly cursorsMax: number
  private readonly bytesMax: number
  private bytes = 0
  private last: number

  /** All issued numbers are greater than `first`, which must be below 2^52. */
  constructor(first: number, limits: CursorLimits = {}) {
    this.last = first
    this.cursorsMax = limits.cursorsMax ?? 4096
    this.bytesMax = limits.bytesMax ?? 16 * 1024 * 1024
  }

  get size(): number {
    return this.entries.size
  }

  /** Returns the cursor for `number`, or undefined if it is unknown or was evicted. */
  find(number: number, bucket: string): string | undefined {
    const entry = this.entries.get(number)
    if (entry === undefined || entry.bucket !== bucket) return undefined
    this.entries.delete(number)
    this.entries.set(number, entry)
    return entry.cursor
  }

  /** Issues a number for the cursor that follows `previous`, which is 0 for the first page. */
  add(cursor: string, bucket: string, previous: number): number {
    this.forget(this.entries.get(previous)?.previous)
    const number = ++this.last
    this.entries.set(number, { bucket, cursor, previous })
    this.bytes += cursor.length
    for (const oldest of this.entries.keys()) {
      if (this.entries.size <= this.cursorsMax && this.bytes <= this.bytesMax) break
      if (oldest !== number) this.forget(oldest)
    }
    return number
  }

  /** Ends an iteration whose last page was read with `number`, which is kept in case the client retries. */
  end(number: number): void {
    this.forget(this.entries.get(number)?.previous)
  }

  private forget(number: number | undefined): void {
    const entry = number === undefined ? undefined : this.entries.get(number)
    if (number === undefined || entry === undefined) return
    this.entries.delete(number)
    this.bytes -= entry.cursor.length
  }
}
