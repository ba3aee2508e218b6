// Reads backup files, and writes backups to standard output. A file is read to its end before any of it is
// used.

import { createReadStream, statSync } from 'node:fs'
import { inflateSync } from 'node:zlib'
import { onlyMalformed } from '../../base/bytes.js'
import { RingspunError } from '../../base/errors.js'
import { limits } from '../../base/limits.js'
import { isStoredName } from '../../client/arguments/keys.js'
import { hashOf } from '../../core/ring/ring.js'
import type { StoredObject } from '../../core/versions/object.js'
import { decodeObject } from '../../core/versions/object-codec.js'
import type { BucketSurvey } from '../../owner/operator/restore.js'
import { cannotWrite } from '../../storage/atomic-file.js'
import { type BackupHead, type BackupRow, bucketOf, headOf, rowsIn } from '../../storage/backup/contents.js'
import { type Frame, FrameReader, invalidBackup, type Summary } from '../../storage/backup/frames.js'
import { UsageError } from '../terminal/arguments.js'
import { plural } from '../terminal/table.js'

export async function writeToOutput(pieces: AsyncIterable<Uint8Array>): Promise<void> {
  for await (const piece of pieces) {
    await new Promise<void>((resolve, reject) => {
      process.stdout.write(piece, (error) =>
        error ? reject(cannotWrite('to standard output', error)) : resolve(),
      )
    })
  }
}

/** A backup is checked completely before it is used, so it has to be read twice. */
export function refusePipe(path: string): void {
  if (path !== '-' && statSync(path, { throwIfNoEntry: false })?.isFile() !== false) return
  throw new UsageError(
    'the backup has to be read twice, so it cannot come from a pipe: save it to a file first',
  )
}

/** Fails at the first corrupt frame, or at the end of a truncated backup. `-` is standard input. */
export async function* framesIn(path: string): AsyncGenerator<Frame, Summary> {
  const reader = new FrameReader()
  const pieces = path === '-' ? process.stdin : createReadStream(path, { highWaterMark: 256 * 1024 })
  try {
    for await (const piece of pieces) yield* reader.push(piece as Buffer)
    return reader.end()
  } catch (error) {
    if (error instanceof RingspunError) throw new RingspunError(error.code, `${path}: ${error.message}`)
    const reason = `cannot read ${path}: ${(error as Error).message}`
    throw new RingspunError('option-invalid', reason, { file: path }, error)
  }
}

/** Room for the small objects that precede a large one in its frame. */
const frameMarginBytes = 16 * 1024 * 1024

/** Decompresses an object frame. No cluster can read an object of more than twice the memory of a node. */
export function unpacked({ contents }: Frame, { options: { memory } }: BackupHead): Buffer {
  const objectBytes = Number.isSafeInteger(memory)
    ? Math.max(0, 2 * Number(memory))
    : Number.POSITIVE_INFINITY
  const limit = Math.min(limits.backupObjectFrameBytesMax, objectBytes + frameMarginBytes)
  try {
    return inflateSync(contents, { maxOutputLength: limit })
  } catch (error) {
    const isTooLarge = (error as NodeJS.ErrnoException).code === 'ERR_BUFFER_TOO_LARGE'
    throw invalidBackup(
      isTooLarge
        ? `has a frame that expands to more than ${limit} bytes`
        : 'has a frame that cannot be decompressed',
    )
  }
}

export interface CheckedBucket extends BucketSurvey {
  /** The index of the frame in which the bucket starts for the last time. Earlier frames predate a clear. */
  readonly firstFrame: number
}

export interface CheckedBackup extends Summary {
  readonly head: BackupHead
  readonly byName: ReadonlyMap<string, CheckedBucket>
}

/** Reads the whole backup, and verifies the checksum that each object has carried since it was written. */
export async function checkBackup(path: string): Promise<CheckedBackup> {
  const byName = new Map<string, CheckedBucket>()
  const frames = framesIn(path)
  try {
    const first = await frames.next()
    if (first.done === true) throw invalidBackup('is empty')
    const head = headOf(first.value)
    let name = ''
    for (let index = 1; ; index++) {
      const { done, value } = await frames.next()
      if (done === true) return { head, byName, ...value }
      if (value.kind === 'bucket') {
        const bucket = bucketOf(value)
        name = bucket.name
        if (!isStoredName(name)) throw invalidBackup('has a bucket name that this version cannot use')
        byName.set(name, { ...bucket, firstFrame: index, largest: { key: '', bytes: 0 } })
      } else if (value.kind === 'objects')
        byName.set(name, checkObjects(value, byName.get(name) as CheckedBucket, head))
    }
  } finally {
    // This closes the file if a check has failed.
    await frames.return({ keys: 0, buckets: 0 })
  }
}

/** Returns the bucket with its largest object updated. */
function checkObjects(frame: Frame, bucket: CheckedBucket, head: BackupHead): CheckedBucket {
  let { largest } = bucket
  let count = 0
  for (const row of rowsIn(unpacked(frame, head))) {
    objectOf(row, bucket.name, head)
    if (row.object.length > largest.bytes) largest = { key: row.key, bytes: row.object.length }
    count++
  }
  if (count !== frame.objects) throw corruptObjects(bucket.name)
  return { ...bucket, largest }
}

export function objectOf({ key, object }: BackupRow, bucket: string, head: BackupHead): StoredObject {
  try {
    return decodeObject(object, hashOf(head, `${bucket}\0${key}`))
  } catch (error) {
    onlyMalformed(error)
    throw corruptObjects(bucket)
  }
}

export function corruptObjects(bucket: string): RingspunError {
  return invalidBackup(`has corrupt objects in bucket ${bucket}`)
}

export function describeKeys({ keys, buckets }: Summary): string {
  return `${plural(keys, 'key')} in ${plural(buckets, 'bucket')}`
}
