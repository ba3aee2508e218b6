// Fills a new data directory from a backup. Objects are merged in like those from another host, so their
// versions, clocks and contexts are preserved.
//
// Invariant: if a bucket or a value does not fit the requested cluster, the restore fails before it writes
// any object, and the error names that bucket or value.

import { RingspunError } from '../../base/errors.js'
import { bucketPrefix } from '../../base/internal-key.js'
import { limits } from '../../base/limits.js'
import { retry } from '../../base/retry.js'
import type { Key, Millis } from '../../base/units.js'
import { version } from '../../base/version.js'
import type { BucketOptions, ClusterOptions } from '../../client/api/api.js'
import { describe, isCacheBucket } from '../../client/arguments/keys.js'
import { checkClusterOptions } from '../../client/arguments/options.js'
import { mergeObject } from '../../client/bucket/make-put.js'
import { impliedMode } from '../../client/catalog/given-properties.js'
import { isBackedUp, isManaged } from '../../client/catalog/internal-buckets.js'
import { keptOptions } from '../../client/operator/backup.js'
import { replicaCountOf, withPlace } from '../../core/versions/mode.js'
import { decodeObject, encodeObject } from '../../core/versions/object-codec.js'
import { now, threadClock } from '../../runtime/threads/clock.js'
import { type BackupBucket, type BackupHead, type BackupRow, rowsIn } from '../../storage/backup/contents.js'
import { mergedMarginBytes, objectBytesMaxOf } from '../../storage/buffer/layout.js'
import { type DataDirectory, openDataDirectory } from '../../storage/data-directory.js'
import type { LocalCluster } from '../cluster/cluster.js'
import { openCluster } from '../cluster/open-cluster.js'

const concurrentWrites = 512
const MiB = 1024 * 1024

export type RestoreOptions = Pick<ClusterOptions, 'nodes' | 'partitions' | 'store' | 'memory' | 'log'>

/** A bucket of a backup, with its largest object. The key is a binary string. */
export interface BucketSurvey extends BackupBucket {
  readonly largest: { readonly key: string; readonly bytes: number }
}

/** Starts a restore into `dir`, which must be missing or empty. Omitted options are taken from the backup. */
export async function beginRestore(
  dir: string,
  { hash, seed, options: kept, nodesAtFirst }: BackupHead,
  surveyed: readonly BucketSurvey[],
  given: RestoreOptions,
): Promise<Restore> {
  const options = { ...fitting({ ...keptOptions(kept), ...given }), dir }
  const { nodes, memory } = checkClusterOptions(options)
  // Older backups contain the locks that were held.
  const buckets = surveyed.filter(({ name }) => isBackedUp(name))
  const misfits = buckets.flatMap((bucket) => misfitsOf(bucket, nodes, memory))
  if (misfits.length > 0) throw cannotRestore(misfits)
  const layout = { nodes, partitions: options.partitions, hash, seed }
  openDataDirectory(dir, layout, version).close()
  if (nodesAtFirst !== undefined) {
    // A resized directory must have a stored ring, which the first open creates.
    await (await openCluster({ ...options, threads: 0 })).close()
    recordNodesAtFirst(openDataDirectory(dir, layout, version), nodesAtFirst)
  }
  const cluster = await openCluster(options)
  try {
    for (const bucket of buckets) createBucket(cluster, bucket)
  } catch (error) {
    await cluster.close().catch(() => {})
    throw error
  }
  return new Restore(cluster)
}

/** Lets the application open the directory with its original `nodes`, and closes the directory. */
function recordNodesAtFirst(directory: DataDirectory, nodesAtFirst: number): void {
  try {
    directory.queue.runNow(directory.steps.setNodes(directory.identity.nodes, nodesAtFirst))
  } finally {
    directory.close()
  }
}

/** Lowers the cluster's defaults to fit fewer nodes or less memory. A bucket's own settings never change. */
function fitting(options: ClusterOptions): ClusterOptions {
  const { nodes = limits.nodesMax, n = nodes, r = n, w = n, dw = w } = options
  const { memory = Number.POSITIVE_INFINITY, valueBytesMax = 1 } = options
  const least = (value: number) => Math.min(value, nodes)
  const fitted = { n: least(n), r: least(r), w: least(w), dw: least(dw) }
  return { ...options, ...fitted, valueBytesMax: Math.min(valueBytesMax, Math.floor(memory / 16)) }
}

function misfitsOf({ name, properties, largest }: BucketSurvey, nodes: number, memory: number): string[] {
  const misfits: string[] = []
  const quorum = ['n', 'r', 'w', 'dw'].find(
    (each) => Number.isInteger(properties[each]) && Number(properties[each]) > nodes,
  )
  if (quorum !== undefined && !isManaged(name, properties)) {
    const needed = Number(properties[quorum])
    misfits.push(`bucket ${name} has ${quorum} = ${needed} and needs --nodes ${needed} or more`)
  }
  // A node accepts merged objects of up to twice the usual size, less the margin.
  const room = 2 * objectBytesMaxOf(memory)
  if (largest.bytes + mergedMarginBytes > room) {
    const needed = Math.ceil(((largest.bytes + mergedMarginBytes) / room) * (memory / MiB))
    const value = `${describeKey(largest.key, name)} has ${largest.bytes} bytes`
    misfits.push(`${value} and needs --memory ${needed} or more`)
  }
  return misfits
}

function describeKey(key: string, bucket: string): string {
  return `key ${describe(Buffer.from(key, 'latin1').toString())} in bucket ${bucket}`
}

const misfitsShownMax = 10

function cannotRestore(misfits: readonly string[]): RingspunError {
  const more = misfits.length > misfitsShownMax ? `; and ${misfits.length - misfitsShownMax} more` : ''
  const reason = `the backup does not fit this cluster: ${misfits.slice(0, misfitsShownMax).join('; ')}${more}`
  return new RingspunError('option-invalid', reason)
}

function createBucket(cluster: LocalCluster, { name, properties }: BackupBucket): void {
  // The bucket gets its home back when an application opens the directory with that home.
  const { home: _home, ...own } = properties as BucketOptions<unknown>
  try {
    // A bucket that was stored without a mode is not exact.
    cluster.storedBucket(name, hasMode(name, own) ? own : { ...own, conflicts: impliedMode(name) })
  } catch (error) {
    const isMemory = error instanceof RingspunError && error.details['option'] === 'memory'
    throw naming(`bucket ${name}${isMemory ? ' with this --memory and --nodes' : ''}`, error)
  }
}

function hasMode(name: string, { exact, conflicts }: BucketOptions<unknown>): boolean {
  return exact === true || conflicts !== undefined || isCacheBucket(name)
}

function naming(subject: string, error: unknown): unknown {
  if (!(error instanceof RingspunError)) return error
  return new RingspunError(error.code, `cannot restore ${subject}: ${error.message}`, error.details, error)
}

export class Restore {
  constructor(private readonly cluster: LocalCluster) {}

  /** Writes the objects of a decompressed frame. */
  async add(bucket: string, bytes: Uint8Array): Promise<void> {
    if (!isBackedUp(bucket)) return
    const rows: BackupRow[] = []
    const write = (row: BackupRow) =>
      this.write(bucket, row).catch((error: unknown) => {
        throw naming(describeKey(row.key, bucket), error)
      })
    for (const row of rowsIn(bytes))
      if (rows.push(row) === concurrentWrites) await Promise.all(rows.splice(0).map(write))
    await Promise.all(rows.map(write))
  }

  /** Everything is on disk when this resolves. */
  async end(): Promise<void> {
    await this.cluster.admin.flush()
    await this.cluster.close()
  }

  async abandon(): Promise<void> {
    await this.cluster.close().catch(() => {})
  }

  private async write(bucket: string, { key: text, object: stored }: BackupRow): Promise<void> {
    const { core } = this.cluster
    const key = (bucketPrefix(bucket) + text) as Key
    const hash = core.current.hash(key)
    const object = decodeObject(stored, hash)
    // The object may have been written before its bucket's n changed.
    const { conflicts, n } = core.current.propertiesOf(bucket)
    const placed = n === replicaCountOf(object) ? object : withPlace(object, false, n)
    if (object.siblings.some(({ type }) => type !== undefined)) await core.current.declareTypes()
    // No write waits for a log, because `end` flushes them all.
    const needs = { conflicts, n, r: n, w: n, dw: 0, level: 'memory', clockEntriesMax } as const
    const encoded = encodeObject(placed, hash)
    await writeWithRetries(() => mergeObject(core, { key, hash }, encoded, needs))
  }
}

const clockEntriesMax = limits.clockEntriesCeiling
const triesMsMax: Millis = 60_000

/** Retries an idempotent write. The usual cause of a failure is input that arrives faster than the disk. */
export function writeWithRetries<T>(write: () => Promise<T>): Promise<T> {
  return retry(threadClock, { deadline: now() + triesMsMax, isWrite: true }, () => write())
}
