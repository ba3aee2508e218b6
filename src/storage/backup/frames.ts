// The frames of a backup. docs/internals/backup-format.md specifies the format for other programs. The
// frames are written and compressed by client/operator/backup.ts, and read by cli/recovery/backup-file.ts.
//
//     ringspun backup 1 LF     the number is the format version
//     each frame:              u32 content length, u8 kind, u32 object count, u32 CRC-32 of the contents,
//                              u32 CRC-32 of the preceding 13 bytes, contents
//
// A head frame comes first, then a bucket frame and object frames for each bucket, and finally an end frame.
//
// Invariants: every later version reads what this version writes. Reading a truncated or modified stream
// always fails. A frame's length is checked before its contents are buffered.

import { createHash } from 'node:crypto'
import { Writer } from '../../base/bytes.js'
import { crc32 } from '../../base/crc.js'
import { RingspunError } from '../../base/errors.js'
import { limits } from '../../base/limits.js'

const kinds = ['head', 'bucket', 'objects', 'end'] as const
export type FrameKind = (typeof kinds)[number]

export interface Frame {
  readonly kind: FrameKind
  /** The number of objects in an object frame, and 0 in any other frame. */
  readonly objects: number
  readonly contents: Buffer
}

const version = 1
const name = 'ringspun backup '
const firstLine = Buffer.from(`${name}${version}\n`, 'latin1')
const sealedBytes = 13
const headerBytes = sealedBytes + 4

export function invalidBackup(reason: string): RingspunError {
  return new RingspunError('backup-invalid', `the backup ${reason}`)
}

/** The totals in the end frame. */
export interface Summary {
  /** Excludes the keys of a bucket that was restarted later in the backup. */
  readonly keys: number
  readonly buckets: number
}

/** Counts keys and buckets. The writer and the reader must arrive at the same totals. */
class Census {
  private readonly keysOf = new Map<string, number>()
  private bucket = ''

  /** A bucket that starts a second time was cleared, so its earlier objects do not count. */
  begin(bucket: string): void {
    this.bucket = bucket
    this.keysOf.set(bucket, 0)
  }

  add(objects: number): void {
    this.keysOf.set(this.bucket, (this.keysOf.get(this.bucket) ?? 0) + objects)
  }

  get summary(): Summary {
    let keys = 0
    for (const count of this.keysOf.values()) keys += count
    return { keys, buckets: this.keysOf.size }
  }
}

/** Encodes the frames of a backup. The caller writes them in the order of the calls. */
export class FrameWriter {
  private readonly digest = createHash('sha256')
  private readonly census = new Census()
  /** The number of bytes encoded so far. */
  size = 0

  head(head: object): Buffer {
    return Buffer.concat([this.noted(firstLine), this.frame('head', jsonBytes(head))])
  }

  bucket(bucket: { readonly name: string; readonly properties: object }): Buffer {
    this.census.begin(bucket.name)
    return this.frame('bucket', jsonBytes(bucket))
  }

  /** `packed` holds the compressed rows (contents.ts). */
  objects(packed: Uint8Array, count: number): Buffer {
    this.census.add(count)
    return this.frame('objects', packed, count)
  }

  /** `skipped` is the number of partitions in which corrupt ranges were left out on request. */
  end(skipped = 0): { readonly bytes: Buffer; readonly summary: Summary } {
    const { summary } = this.census
    const sha256 = this.digest.copy().digest('hex')
    return {
      bytes: this.frame('end', jsonBytes({ ...summary, sha256, ...(skipped > 0 && { skipped }) })),
      summary,
    }
  }

  private frame(kind: FrameKind, contents: Uint8Array, objects = 0): Buffer {
    const header = new Writer(headerBytes)
    header.u32(contents.length)
    header.u8(kinds.indexOf(kind) + 1)
    header.u32(objects)
    header.u32(crc32(contents))
    header.u32(crc32(header.bytes, 0, 0, sealedBytes))
    return this.noted(Buffer.concat([header.bytes.subarray(0, headerBytes), contents]))
  }

  private noted(bytes: Buffer): Buffer {
    this.digest.update(bytes)
    this.size += bytes.length
    return bytes
  }
}

function jsonBytes(value: object): Buffer {
  return Buffer.from(JSON.stringify(value), 'utf8')
}

export function jsonOf({ kind, contents }: Frame): Record<string, unknown> {
  try {
    const value: unknown = JSON.parse(contents.toString('utf8'))
    if (typeof value === 'object' && value !== null) return value as Record<string, unknown>
  } catch {
    // Reported below.
  }
  throw invalidBackup(`has an unreadable ${kind} frame`)
}

export function bucketNameOf(frame: Frame): string {
  const { name } = jsonOf(frame)
  if (typeof name === 'string') return name
  throw invalidBackup('has a bucket without a name')
}

/** Parses a backup from chunks of any size. Throws `backup-invalid` at the first problem. */
export class FrameReader {
  private readonly digest = createHash('sha256')
  private readonly census = new Census()
  private pieces: Buffer[] = []
  private bytes = 0
  /** How many bytes the next part needs: the first line, a header, or a whole frame. */
  private needed = firstLine.length
  private stage: 'line' | 'header' | 'contents' | 'ended' = 'line'
  private frames = 0
  private found: Summary | undefined

  push(piece: Uint8Array): Frame[] {
    this.pieces.push(Buffer.from(piece.buffer, piece.byteOffset, piece.length))
    this.bytes += piece.length
    const frames: Frame[] = []
    while (this.bytes >= this.needed && this.stage !== 'ended') {
      const all = this.pieces.length === 1 ? (this.pieces[0] as Buffer) : Buffer.concat(this.pieces)
      this.pieces = [all]
      const frame = this.next(all)
      if (frame !== undefined) frames.push(frame)
    }
    if (this.stage === 'ended' && this.bytes > 0) throw invalidBackup('has extra bytes after its end')
    return frames
  }

  /** Call this after the last chunk. */
  end(): Summary {
    if (this.found !== undefined) return this.found
    const [piece = firstLine] = this.pieces
    if (this.stage === 'line' && piece[0] !== firstLine[0]) throw notOurs()
    throw invalidBackup(this.stage === 'line' && this.bytes === 0 ? 'is empty' : 'is truncated')
  }

  private next(all: Buffer): Frame | undefined {
    if (this.stage === 'line') {
      checkFirstLine(all)
      this.take(all, firstLine.length)
      this.expectHeader()
      return undefined
    }
    if (this.stage === 'header') {
      if (crc32(all, 0, 0, sealedBytes) !== all.readUInt32LE(sealedBytes)) throw this.corrupt()
      const length = all.readUInt32LE(0)
      const holdsObjects = kinds[(all[4] as number) - 1] === 'objects'
      const limit = holdsObjects ? limits.backupObjectFrameBytesMax : limits.backupJsonFrameBytesMax
      if (length > limit) throw invalidBackup(`has a frame of ${length} bytes, and the limit is ${limit}`)
      this.needed = headerBytes + length
      this.stage = 'contents'
      return undefined
    }
    const contents = all.subarray(headerBytes, this.needed)
    const kind = kinds[(all[4] as number) - 1]
    if (kind === undefined || crc32(contents) !== all.readUInt32LE(9)) throw this.corrupt()
    const frame: Frame = { kind, objects: all.readUInt32LE(5), contents }
    this.note(frame)
    this.take(all, this.needed)
    if (kind === 'end') this.stage = 'ended'
    else this.expectHeader()
    this.frames++
    return frame
  }

  private note(frame: Frame): void {
    const { kind, objects } = frame
    const precedesBucket = kind === 'objects' && this.frames === 1
    if ((kind === 'head') !== (this.frames === 0) || precedesBucket)
      throw invalidBackup('has its frames in the wrong order')
    if (kind === 'bucket') this.census.begin(bucketNameOf(frame))
    else if (kind === 'objects') this.census.add(objects)
    else if (kind === 'end') this.found = this.checkEnd(jsonOf(frame))
  }

  private checkEnd({ keys, buckets, sha256 }: Record<string, unknown>): Summary {
    const { summary } = this.census
    if (keys === summary.keys && buckets === summary.buckets && sha256 === this.digest.digest('hex'))
      return summary
    throw invalidBackup('has missing or extra frames')
  }

  private expectHeader(): void {
    this.stage = 'header'
    this.needed = headerBytes
  }

  private take(all: Buffer, count: number): void {
    // The end frame holds the digest of everything before it.
    if (this.found === undefined) this.digest.update(all.subarray(0, count))
    this.pieces = count === all.length ? [] : [all.subarray(count)]
    this.bytes = all.length - count
  }

  private corrupt(): RingspunError {
    return invalidBackup(`is corrupt in frame ${this.frames + 1}`)
  }
}

const notOurs = () => invalidBackup('was not written by ringspun: its first line is wrong')

function checkFirstLine(all: Buffer): void {
  const line = all.toString('latin1', 0, firstLine.length)
  if (line === firstLine.toString('latin1')) return
  const later = line.startsWith(name) ? /^\d+/.exec(line.slice(name.length)) : null
  if (later === null) throw notOurs()
  throw invalidBackup(`has format ${later[0]}, and this version of ringspun reads format ${version}`)
}
