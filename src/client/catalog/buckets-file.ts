// The format of buckets.json, which holds the given properties and the generation of each bucket.

import { RingspunError } from '../../base/errors.js'
import { limits } from '../../base/limits.js'
import { corruptFile, type DirectoryFiles, bucketsFile as file } from '../../storage/data-directory.js'
import type { BucketProperties } from '../api/api.js'
import { isReservedName, isStoredName } from '../arguments/keys.js'

/** The key of the `FileSummary`. It is not a valid bucket name. */
export const everyBucket = '*'
/** The feature that a directory requires after its first clear. It then always has a buckets.json. */
export const generationsFeature = 'generations'

export interface FileSummary {
  /** The file has the mode of every bucket with objects. */
  readonly named?: true
  /** The file lists every bucket with objects. Releases that do not maintain the list remove this field. */
  readonly recorded?: true
  /** The names whose entry only keeps a generation. Earlier releases take them for empty buckets. */
  readonly dropped?: readonly string[]
  /** The creation number of each name that was ever dropped. Version 0.1.0 ignores and removes this field. */
  readonly creations?: Readonly<Record<string, number>>
}

interface StoredBucket extends Partial<BucketProperties> {
  readonly generation?: number
}

/** Returns true if the quorums are well-formed numbers, which then merely do not fit this cluster. */
export function hasQuorums({ n, r, w, dw }: Partial<BucketProperties>): boolean {
  const isQuorum = (value: unknown) => Number.isInteger(value) && Number(value) <= limits.replicasMax
  return [n, r, w, dw].every((value) => value === undefined || isQuorum(value))
}

/**
 * Reads the stored properties. A malformed file is refused, because falling back to defaults could weaken the
 * guarantees of writes.
 */
export function readBuckets(directory: DirectoryFiles): Readonly<Record<string, StoredBucket>> {
  const stored = directory.readJson(file)
  if (stored === undefined) {
    if (!directory.identity.needs.includes(generationsFeature)) return {}
    const { path: dir } = directory
    const reason = `${dir} has no ${file}, which records the cleared buckets: restore it from a backup`
    throw new RingspunError('data-dir-invalid', reason, { dir })
  }
  const isRecord = (value: unknown) => typeof value === 'object' && value !== null && !Array.isArray(value)
  if (!isRecord(stored) || !Object.values(stored as object).every(isRecord))
    throw corruptBucketsFile(directory, '')
  for (const name of Object.keys(stored as object)) {
    if (isStoredName(name) || name === everyBucket) continue
    if (!isReservedName(name)) throw corruptBucketsFile(directory, '')
    const reason = `${directory.path}/${file} has the bucket ${name}, which a later version of ringspun created`
    throw new RingspunError('data-dir-format', reason, { bucket: name })
  }
  return stored as Readonly<Record<string, StoredBucket>>
}

export function corruptBucketsFile(directory: DirectoryFiles, how: string, cause?: unknown): RingspunError {
  return corruptFile(directory.path, file, how, cause)
}
