// The state that the parsers of one store share: read-only access to its files, and the faults found so far.
//
// Invariant: files are opened only for reading. Bytes that the disk cannot return read as zeros, which fail
// their checksums like any other corruption.

import { closeSync, openSync, readdirSync, readSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { viewOf } from '../../base/bytes.js'
import { RingspunError } from '../../base/errors.js'
import type { Ring } from '../../core/ring/ring.js'
import type { Range } from '../redo-log/logged-store.js'
import type { Row } from '../store.js'
import { allRows, unionOf } from './gaps.js'
import type { Scan } from './sorted-changes.js'

export interface Fault {
  /** The path within the store's folder. It is empty if the fault concerns the whole store. */
  readonly file: string
  readonly reason: string
}

/** A long task that yields the number of bytes that each step has read, so that its caller can pause it. */
export type Steps<Result> = Generator<number, Result>

/** The contents of a storage engine or of the redo log. */
export interface Contents {
  /** Yields the newest readable value of each row, in order. */
  rows(range: Range): Iterable<Row>
  /** Finds the remnants: intact objects of unknown age in corrupt or obsolete parts of the files. */
  readonly remnants: Scan
}

const openFilesMax = 16
const faultsPerFileMax = 8
const sectorBytes = 4096
const readAheadBytes = 256 * 1024

export class Inspection {
  readonly faults: Fault[] = []
  /** True if a fault keeps the store from opening, so that every start notices it. */
  isEvident = false
  hasBrokenLog = false
  /** True if the redo log proves that fsynced batches are missing. */
  hasLostBatches = false
  private readonly ranges: Range[] = []
  private readonly faultCounts = new Map<string, number>()
  private readonly descriptors = new Map<string, number>()

  constructor(
    readonly dir: string,
    readonly ring: Ring,
    /** Whether to end the write-ahead log at its first break, as the engines do. */
    readonly stopsAtBreak = false,
    /** True if the store is already known to have lost batches. */
    readonly isOutdated = false,
  ) {}

  /** `gap` holds the rows that the fault may have affected. */
  report(file: string, reason: string, gap?: Range): void {
    if (gap !== undefined) this.ranges.push(...unionOf([...this.ranges.splice(-1), gap]))
    const count = this.faultCounts.get(file) ?? 0
    this.faultCounts.set(file, count + 1)
    if (count < faultsPerFileMax) this.faults.push({ file, reason })
    if (count === faultsPerFileMax) this.faults.push({ file, reason: 'further faults are not listed' })
  }

  reportEvident(file: string, reason: string, gap?: Range): void {
    this.isEvident = true
    this.report(file, reason, gap)
  }

  /** Reports that the engine's write-ahead log is missing, or corrupt from some point on. */
  reportBreak(file: string, reason: string): void {
    this.hasBrokenLog = true
    if (!this.stopsAtBreak) this.report(file, reason, allRows)
  }

  gaps(): Range[] {
    return unionOf(this.ranges)
  }

  /** Returns the names of the files in a subfolder, or none if that folder is missing. */
  list(folder = ''): string[] {
    const path = join(this.dir, folder)
    if (!statSync(path, { throwIfNoEntry: false })?.isDirectory()) return []
    const entries = readdirSync(path, { withFileTypes: true })
    return entries.filter((entry) => !entry.isDirectory()).map(({ name }) => name)
  }

  /** A missing file is empty. */
  file(name: string): StoreFile {
    const path = join(this.dir, name)
    const stats = statSync(path, { throwIfNoEntry: false })
    return new StoreFile(name, stats?.isFile() ? stats.size : 0, () => this.descriptorOf(path))
  }

  private descriptorOf(path: string): number {
    let descriptor = this.descriptors.get(path)
    if (descriptor === undefined) {
      if (this.descriptors.size >= openFilesMax) this.close()
      descriptor = openSync(path, 'r')
      this.descriptors.set(path, descriptor)
    }
    return descriptor
  }

  close(): void {
    for (const descriptor of this.descriptors.values()) closeSync(descriptor)
    this.descriptors.clear()
  }
}

/** Returns `length` bytes from offset `at`, or fewer at the end of the file. They stay valid. */
export type ReadBytes = (at: number, length: number) => Buffer

export class StoreFile {
  constructor(
    readonly name: string,
    readonly size: number,
    private readonly open: () => number,
  ) {}

  read(at = 0, length = this.size): Buffer {
    const bytes = Buffer.allocUnsafe(Math.max(0, Math.min(length, this.size - at)))
    for (let filled = 0; filled < bytes.length;) filled += this.fill(bytes, filled, at + filled)
    return bytes
  }

  private fill(bytes: Buffer, from: number, at: number, length = bytes.length - from): number {
    try {
      const count = readSync(this.open(), bytes, from, length, at)
      if (count > 0) return count
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'EIO') throw error
      const restOfSector = sectorBytes - (at % sectorBytes)
      if (length > restOfSector) return this.fill(bytes, from, at, restOfSector)
    }
    bytes.fill(0, from, from + length)
    return length
  }

  /** Returns a function that reads the bytes when they are needed. */
  lazy(at: number, length: number): () => Buffer {
    return () => this.read(at, length)
  }

  /** Returns a buffered reader for many small reads in ascending order. */
  sequential(): ReadBytes {
    let start = 0
    let chunk: Buffer = Buffer.alloc(0)
    return (at, length) => {
      const end = Math.max(at, Math.min(at + length, this.size))
      if (at < start || end > start + chunk.length) {
        start = at
        chunk = this.read(at, Math.max(length, readAheadBytes))
      }
      return viewOf(chunk, at - start, end - start)
    }
  }

  /** The error for bytes that were intact when the store was opened, and no longer are. */
  changedError(): Error {
    const reason = `${this.name} changed, or became unreadable, while it was being read`
    return new RingspunError('storage-unavailable', reason, { file: this.name })
  }
}
