// A histogram of stored bytes by the timestamp of their write. It tells an eviction how far to go without
// holding any key.
//
// Invariant: the number of bins is bounded. When there are too many, their width doubles.

import type { Timestamp } from '../../core/versions/object.js'
import { clockTimestamp } from '../../core/versions/timestamp.js'

const binsMax = 512

/** A saved bin: its distance from the previous one, in widths, and its bytes. */
type Bin = readonly [distance: number, bytes: number]

export class BytesByAge {
  total = 0
  width: Timestamp = clockTimestamp(1)
  private bytesByStart = new Map<Timestamp, number>()

  /** A negative size removes bytes. */
  add(stamp: Timestamp, bytes: number): void {
    this.total += bytes
    this.addToBin(stamp, bytes)
    while (this.bytesByStart.size > binsMax) this.widenTo(2 * this.width)
  }

  private addToBin(stamp: Timestamp, bytes: number): void {
    const from = stamp - (stamp % this.width)
    const sum = (this.bytesByStart.get(from) ?? 0) + bytes
    if (sum === 0) this.bytesByStart.delete(from)
    else this.bytesByStart.set(from, sum)
  }

  private widenTo(width: Timestamp): void {
    const narrow = this.bytesByStart
    this.width = width
    this.bytesByStart = new Map()
    for (const [from, bytes] of narrow) this.addToBin(from, bytes)
  }

  /** Returns a timestamp before which at least this many bytes were written, and at most one bin more. */
  cutoff(bytes: number): Timestamp {
    let left = bytes
    for (const [from, size] of this.bins().sort(([a], [b]) => a - b)) {
      left -= size
      if (left <= 0) return from + this.width
    }
    return Number.POSITIVE_INFINITY
  }

  bins(): [from: Timestamp, bytes: number][] {
    return [...this.bytesByStart]
  }

  save(): SavedBytes {
    const { width } = this
    const bins: Bin[] = []
    let previous = 0
    for (const [from, bytes] of this.bytesByStart) {
      bins.push([(from - previous) / width, bytes])
      previous = from
    }
    return { width, bins }
  }

  /** Adds the bytes of a saved histogram. */
  restore({ width, bins }: SavedBytes): void {
    if (width > this.width) this.widenTo(width)
    let from = 0
    for (const [distance, bytes] of bins) {
      from += distance * width
      this.add(from, bytes)
    }
  }
}

export interface SavedBytes {
  readonly width: Timestamp
  readonly bins: readonly Bin[]
}
