// Decides whether the disk is too full for kept caches. A shortage must show in two measurements, because
// RocksDB briefly reserves space for each new log.
//
// Invariant: the reserve covers what the stores need in order to give the caches' space back.

import type { Millis } from '../../base/units.js'
import type { DiskSpace } from '../../storage/free-space.js'

const MiB = 1024 * 1024
/** The reserve for the logs and for the writes to buckets. On a small disk, it is half of the disk. */
export const reserveBytes = 256 * MiB
/** A compaction needs room for a copy of the rows that it merges, which are at most about this large. */
export const compactionBytesMax = 2048 * MiB
/** With less than this, a single measurement is enough to refuse an entry. */
const lastBytes = 16 * MiB
const measureEveryMs: Millis = 100
/** The space is measured earlier once this much has been written. */
const measureEveryBytes = MiB

export interface SpaceSources {
  /** Reports undefined if the file system does not tell. */
  measure(done: (space: DiskSpace | undefined) => void): void
  /** The bytes that this node has written for caches. The number only grows. */
  writtenBytes(): number
  storedBytes(): number
  unflushedBytes(): number
  /** The number of nodes on the disk. Keys are spread evenly, so each is assumed to write like this one. */
  nodes(): number
}

export class DiskReserve {
  private latest: DiskSpace | undefined
  private previous: DiskSpace | undefined
  private measuredAt: Millis = Number.NEGATIVE_INFINITY
  private writtenThen = 0
  private isMeasuring = false

  /** `onLow` is called after each measurement that finds too little space. */
  constructor(
    private readonly sources: SpaceSources,
    private readonly onLow: () => void,
  ) {}

  measureIfDue(now: Millis): void {
    const written = this.sources.writtenBytes()
    const isDue = now >= this.measuredAt + measureEveryMs || written >= this.writtenThen + measureEveryBytes
    if (!isDue || this.isMeasuring) return
    this.isMeasuring = true
    this.sources.measure((space) => {
      this.isMeasuring = false
      this.previous = this.latest
      this.latest = space
      this.measuredAt = now
      this.writtenThen = written
      if (this.seemsLow) this.onLow()
    })
  }

  /** Whether the last measurement started at this time or later. */
  isMeasuredSince(time: Millis): boolean {
    return this.measuredAt >= time
  }

  /** Whether the latest measurement has found too little space. */
  get seemsLow(): boolean {
    return this.missingIn(this.latest) > 0
  }

  /** Returns when to measure again, if a shortage has yet to be confirmed. */
  nextDue(): Millis | undefined {
    const isDue = !this.isMeasuring && this.seemsLow && this.missingBytes <= 0
    return isDue ? this.measuredAt + measureEveryMs : undefined
  }

  /** How far the free space is below the reserve. It is negative if there is more. */
  get missingBytes(): number {
    return Math.min(this.missingIn(this.latest), this.missingIn(this.previous))
  }

  private missingIn(space: DiskSpace | undefined): number {
    if (space === undefined) return Number.NEGATIVE_INFINITY
    const { sources } = this
    const reserve = Math.min(reserveBytes, space.sizeBytes / 2)
    const forCompaction = Math.min(sources.storedBytes(), compactionBytesMax)
    return reserve + forCompaction + sources.nodes() * sources.unflushedBytes() - space.freeBytes
  }

  /** Whether the reserve would remain after this write, and after those since the last measurement. */
  hasRoomFor(bytes: number): boolean {
    const { sources, latest } = this
    const added = bytes + sources.nodes() * (sources.writtenBytes() - this.writtenThen)
    return this.missingBytes + added <= 0 && (latest === undefined || latest.freeBytes - added >= lastBytes)
  }
}
