// Regroups objects by bucket. A store orders them by partition first, but a backup holds one bucket after
// another. The compressed frames wait in a temporary file next to the backup.
//
// Invariant: that file is unlinked as soon as it is open, so even a killed command leaves nothing behind.

import { closeSync, openSync, readSync, rmSync, writeFileSync } from 'node:fs'
import { packed } from '../../client/operator/backup.js'
import { cannotWrite } from '../../storage/atomic-file.js'
import { type BackupBucket, type BackupHead, Rows } from '../../storage/backup/contents.js'
import { FrameWriter } from '../../storage/backup/frames.js'

/** Each bucket with an unfinished frame holds a buffer of that frame's full size. */
const openFramesMax = 32

interface SpooledFrame {
  readonly at: number
  readonly length: number
  readonly count: number
}

export class BackupSpool {
  private readonly file: number
  private readonly open = new Map<string, Rows>()
  private readonly spooled = new Map<string, SpooledFrame[]>()
  private size = 0

  /** `target` is the path of the backup. */
  constructor(private readonly target: string) {
    const path = `${target}.${process.pid}.spool`
    this.file = this.explained(() => openSync(path, 'wx+', 0o600))
    rmSync(path)
  }

  add(bucket: string, key: string, object: Uint8Array): void {
    const rows = this.open.get(bucket) ?? this.startFrame(bucket)
    rows.add(key, object)
    if (rows.isFull) this.spill(bucket, rows)
  }

  /** The buckets recur in a cycle, so the one that started last is needed again last, and gives way. */
  private startFrame(bucket: string): Rows {
    const evicted = [...this.open][openFramesMax - 1]
    if (evicted !== undefined) {
      this.spill(...evicted)
      this.open.delete(evicted[0])
    }
    const rows = evicted?.[1] ?? new Rows()
    this.open.set(bucket, rows)
    return rows
  }

  private spill(bucket: string, rows: Rows): void {
    if (rows.count === 0) return
    const [bytes, count] = packed(rows)
    this.explained(() => writeFileSync(this.file, bytes))
    const frames = this.spooled.get(bucket) ?? []
    this.spooled.set(bucket, frames)
    frames.push({ at: this.size, length: bytes.length, count })
    this.size += bytes.length
  }

  /** Yields the bytes of the backup. */
  *frames(head: BackupHead, buckets: readonly BackupBucket[]): Generator<Buffer> {
    for (const [bucket, rows] of this.open) this.spill(bucket, rows)
    const writer = new FrameWriter()
    yield writer.head(head)
    for (const bucket of buckets) {
      yield writer.bucket(bucket)
      for (const { at, length, count } of this.spooled.get(bucket.name) ?? []) {
        const bytes = Buffer.allocUnsafe(length)
        this.explained(() => {
          if (readSync(this.file, bytes, 0, length, at) < length)
            throw new Error('a temporary file is truncated')
        })
        yield writer.objects(bytes, count)
      }
    }
    yield writer.end().bytes
  }

  private explained<T>(task: () => T): T {
    try {
      return task()
    } catch (error) {
      throw cannotWrite(this.target, error)
    }
  }

  close(): void {
    closeSync(this.file)
  }
}
