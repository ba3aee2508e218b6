// The frames of a backup: the stream that backup and restore have in common. docs/operations/backup.md describes it for other programs.
//
//     ringspun backup 1 LF          the number is the version of this format
//     for each frame:               u32 length of its contents, u8 kind, u32 objects in it, u32 crc32 of the contents,
//                                   u32 crc32 of the 13 bytes so far, contents
//
//     head, then for each bucket: bucket, objects ..., and at last: end
//
// Invariants: every later version reads what this one has written. A stream that was cut off or changed anywhere is never read to its
// end without an error.

import { createHash } from 'node:crypto'
import { Writer } from '../base/bytes.js'
import { crc32 } from '../base/crc.js'
import { RingspunError } from '../base/errors.js'

const kinds = ['head', 'bucket', 'objects', 'end'] as const
export type FrameKind = (typeof kinds)[number]

export interface Frame {
  readonly kind: FrameKind
  /** In a frame of objects their number, otherwise 0. */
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

/** What the last frame says of all others. */
export interface Summary {
  /** Without those of which a later frame says that their bucket begins anew. */
  readonly keys: number
  readonly buckets: number
}

/** Counts keys and buckets. Writer and reader must come to the same. */
class Census {
  private readonly keysOf = new Map<string, number>()
  private bucket = ''

  /** A bucket that begins a second time was cleared: what came of it before does not count. */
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

/** Makes the bytes of a backup, in the order of its calls. */
export class FrameWriter {
  private readonly digest = createHash('sha256')
  private readonly census = new Census()
  /** All bytes so far. */
  size = 0

  head(head: object): Buffer {
    return Buffer.concat([this.noted(firstLine), this.frame('head', jsonBytes(head))])
  }

  bucket(bucket: { readonly name: string; readonly properties: object }): Buffer {
    this.census.begin(bucket.name)
    return this.frame('bucket', jsonBytes(bucket))
  }

  /** `packed`: the compressed rows (contents.ts). */
  objects(packed: Uint8Array, count: number): Buffer {
    this.census.add(count)
    return this.frame('objects', packed, count)
  }

  end(): { readonly bytes: Buffer; readonly summary: Summary } {
    const { summary } = this.census
    const sha256 = this.digest.copy().digest('hex')
    return { bytes: this.frame('end', jsonBytes({ ...summary, sha256 })), summary }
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
    // Said below.
  }
  throw invalidBackup(`has a frame '${kind}' that cannot be read`)
}

/** Takes a backup in pieces of any size, and gives its frames back. Throws `backup-invalid` at the first fault. */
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
    if (this.stage === 'ended' && this.bytes > 0) throw invalidBackup('goes on behind its end')
    return frames
  }

  /** Call it behind the last piece. */
  end(): Summary {
    if (this.found !== undefined) return this.found
    const [piece = firstLine] = this.pieces
    if (this.stage === 'line' && piece[0] !== firstLine[0]) throw notOurs()
    throw invalidBackup(this.stage === 'line' && this.bytes === 0 ? 'is empty' : 'was cut off before its end')
  }

  private next(all: Buffer): Frame | undefined {
    if (this.stage === 'line') {
      checkFirstLine(all)
      this.take(all, firstLine.length)
      this.expectHeader()
      return undefined
    }
    if (this.stage === 'header') {
      if (crc32(all, 0, 0, sealedBytes) !== all.readUInt32LE(sealedBytes)) throw this.damaged()
      this.needed = headerBytes + all.readUInt32LE(0)
      this.stage = 'contents'
      return undefined
    }
    const contents = all.subarray(headerBytes, this.needed)
    const kind = kinds[(all[4] as number) - 1]
    if (kind === undefined || crc32(contents) !== all.readUInt32LE(9)) throw this.damaged()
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
    if ((kind === 'head') !== (this.frames === 0)) throw invalidBackup('has its frames in a wrong order')
    if (kind === 'bucket') this.census.begin(String(jsonOf(frame)['name']))
    else if (kind === 'objects') this.census.add(objects)
    else if (kind === 'end') this.found = this.checkEnd(jsonOf(frame))
  }

  private checkEnd({ keys, buckets, sha256 }: Record<string, unknown>): Summary {
    const { summary } = this.census
    if (keys === summary.keys && buckets === summary.buckets && sha256 === this.digest.digest('hex'))
      return summary
    throw invalidBackup('lacks some of its frames, or has others')
  }

  private expectHeader(): void {
    this.stage = 'header'
    this.needed = headerBytes
  }

  private take(all: Buffer, count: number): void {
    // The last frame has the digest of all others.
    if (this.found === undefined) this.digest.update(all.subarray(0, count))
    this.pieces = count === all.length ? [] : [all.subarray(count)]
    this.bytes = all.length - count
  }

  private damaged(): RingspunError {
    return invalidBackup(`is damaged in frame ${this.frames + 1}`)
  }
}

const notOurs = () => invalidBackup('is none of ringspun: it begins with other bytes')

function checkFirstLine(all: Buffer): void {
  const line = all.toString('latin1', 0, firstLine.length)
  if (line === firstLine.toString('latin1')) return
  const later = line.startsWith(name) ? /^\d+/.exec(line.slice(name.length)) : null
  if (later === null) throw notOurs()
  throw invalidBackup(`has format ${later[0]}, and this version of ringspun reads format ${version}`)
}
