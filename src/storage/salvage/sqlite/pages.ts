// The pages of an SQLite database, with its write-ahead log (WAL) applied. SQLite ends the WAL at the first
// bad frame. Each checksum continues from the one stored before it, so later frames can still be verified.
//
//     WAL:    header (24), checksum (8), frames
//     frame:  page number (4), nonzero in a commit (4), salt (8), checksum (8), page
//
// Invariant: only intact frames up to the last intact commit replace the pages of the database file.

import { databaseFile, pageBytes } from '../../sqlite/row-table.js'
import type { Inspection, Steps, StoreFile } from '../inspection.js'

const walHeader = { bytes: 32, saltAt: 16, checksumAt: 24 } as const
const frameHeader = { bytes: 24, commitAt: 4, saltAt: 8, checksumAt: 16 } as const
const frameBytes = frameHeader.bytes + pageBytes

export class Pages {
  private readonly database: StoreFile
  private readonly wal: StoreFile
  /** The number of each page's latest frame. */
  private readonly frames = new Map<number, number>()
  private readonly frameCount: number
  /** The number of page images in both files, whether current or not. */
  readonly imageCount: number

  constructor(inspection: Inspection) {
    this.database = inspection.file(databaseFile)
    this.wal = inspection.file(`${databaseFile}-wal`)
    this.frameCount = Math.max(0, Math.floor((this.wal.size - walHeader.bytes) / frameBytes))
    this.imageCount = this.frameCount + Math.ceil(this.database.size / pageBytes)
  }

  *applyWal(inspection: Inspection): Steps<void> {
    if (this.database.size === 0) inspection.reportEvident(databaseFile, 'the file is missing or empty')
    if (this.frameCount === 0) return
    const read = this.wal.sequential()
    const header = read(0, walHeader.bytes)
    const salt = header.subarray(walHeader.saltAt, walHeader.checksumAt)
    let previous = header.subarray(walHeader.checksumAt)
    const hasHeader = previous.equals(checksum(Buffer.alloc(8), header.subarray(0, walHeader.checksumAt)))
    if (!hasHeader) inspection.reportBreak(this.wal.name, 'the header is corrupt')
    const uncommitted: [page: number, frame: number][] = []
    let bad: number | undefined
    for (let number = 0; number < this.frameCount; number++) {
      if (inspection.stopsAtBreak && (!hasHeader || bad !== undefined)) return
      const frame = read(walHeader.bytes + number * frameBytes, frameBytes)
      const sum = checksum(previous, frame.subarray(0, frameHeader.saltAt), frame.subarray(frameHeader.bytes))
      previous = frame.subarray(frameHeader.checksumAt, frameHeader.bytes)
      const isOwn = !hasHeader || salt.equals(frame.subarray(frameHeader.saltAt, frameHeader.checksumAt))
      yield frameBytes
      if (!isOwn || !sum.equals(previous)) {
        bad ??= number
        continue
      }
      uncommitted.push([frame.readUInt32BE(0), number])
      if (frame.readUInt32BE(frameHeader.commitAt) === 0) continue
      for (const [page, at] of uncommitted.splice(0)) this.frames.set(page, at)
      if (bad !== undefined) inspection.reportBreak(this.wal.name, `frame ${bad + 1} is corrupt`)
      bad = undefined
    }
  }

  /** Returns the current image of a page. A page that does not exist consists of zeros. */
  page(number: number): Buffer {
    if (number < 1) return Buffer.alloc(pageBytes)
    return this.image(this.frames.get(number) ?? this.frameCount + number - 1)
  }

  image(index: number): Buffer {
    const bytes =
      index < this.frameCount
        ? this.wal.read(walHeader.bytes + index * frameBytes + frameHeader.bytes, pageBytes)
        : this.database.read((index - this.frameCount) * pageBytes, pageBytes)
    return bytes.length === pageBytes ? bytes : Buffer.concat([bytes], pageBytes)
  }
}

/** SQLite sums words in the byte order of the writing machine. All supported machines are little-endian. */
function checksum(previous: Buffer, ...parts: Buffer[]): Buffer {
  let first = previous.readInt32BE(0)
  let second = previous.readInt32BE(4)
  for (const part of parts)
    for (let at = 0; at < part.length; at += 8) {
      first = (first + part.readInt32LE(at) + second) | 0
      second = (second + part.readInt32LE(at + 4) + first) | 0
    }
  const sum = Buffer.allocUnsafe(8)
  sum.writeInt32BE(first, 0)
  sum.writeInt32BE(second, 4)
  return sum
}
