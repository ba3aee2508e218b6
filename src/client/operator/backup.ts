// Creates a backup of a running cluster, in the format of storage/backup/frames.ts. The buckets are read one
// after another, a page at a time, with quorum reads.
//
// Invariants: the backup contains every write that was acknowledged before it started, by at least its
// bucket's w replicas. A bucket that is cleared or dropped during the backup is restarted, so the backup
// never contains a part of it, or its keys with the properties of another bucket.
// Each transaction is in it whole or not at all (transactions/snapshots.ts).

import { constants, deflateSync } from 'node:zlib'
import { RingspunError } from '../../base/errors.js'
import { bucketOf, bucketPrefix } from '../../base/internal-key.js'
import { limits } from '../../base/limits.js'
import type { Key, Partition } from '../../base/units.js'
import { version } from '../../base/version.js'
import type { Scan, ScanResponse } from '../../core/protocol/pages.js'
import { type Ring, remainingNodeCount } from '../../core/ring/ring.js'
import { encodeObject } from '../../core/versions/object-codec.js'
import { liveSiblings } from '../../core/versions/read.js'
import { now, wall } from '../../runtime/threads/clock.js'
import { type BackupHead, Rows } from '../../storage/backup/contents.js'
import { FrameWriter, type Summary } from '../../storage/backup/frames.js'
import { receiptsBucket } from '../../transactions/ports.js'
import type { Snapshot, SnapshotObject } from '../../transactions/snapshot.js'
import type { BucketProperties, ClusterOptions } from '../api/api.js'
import { isBucketName, isCacheBucket, isDatabaseBucket, isSelectable } from '../arguments/keys.js'
import { noOptions } from '../arguments/option-checks.js'
import { defaultNames } from '../arguments/options.js'
import { countPartitions, partitionsFrom } from '../bucket/partition-counts.js'
import { pagesWithRetries, readPageWithRetries } from '../bucket/scan.js'
import { isBackedUp } from '../catalog/internal-buckets.js'
import type { ClusterBase } from '../cluster/cluster-base.js'
import type { ClusterCore } from '../cluster/core.js'
import { checkDisk } from '../cluster/diskless.js'
import { untilStarted } from '../home/catching-up.js'
import { visibleRows } from '../transactions/locked-keys.js'
import { openSnapshot } from '../transactions/reads.js'
import { threadTiming } from '../watch/event-clock.js'

/** The maximum number of attempts to read one bucket. */
const attemptsMax = 20
/** The number of partitions that are searched for buckets concurrently. */
const searchedAtOnce = 16

/** The timeout for each step of a snapshot, which must outlast restarting nodes. */
const snapshotMsMax = 60_000
/** How long a backup waits for a host that is still downloading the buckets of its home. */
const startMsMax = 60_000

const deflateOptions = { level: constants.Z_BEST_SPEED, chunkSize: 64 * 1024 }

/**
 * Yields the bytes of a backup one frame at a time, at the pace of the consumer. With `only`, it backs up
 * just that bucket, even if it is memory-only. `skipsCorrupt` leaves out the ranges that would fail it.
 */
export async function* backupOf(
  cluster: ClusterBase,
  only?: string,
  skipsCorrupt = false,
): AsyncGenerator<Buffer, Summary & { readonly bytes: number }> {
  const { core, ring, options } = cluster
  if (only === undefined) {
    checkDisk('a backup', core.current.diskless)
    await untilStarted(core, startMsMax)
  }
  const begun = new Date(wall()).toISOString()
  const writer = new FrameWriter()
  const skipped = skipsCorrupt ? new Set<Partition>() : undefined
  const isRead = (name: string) => name === only || isPersistent(cluster, name)
  const snapshot = await openSnapshot(core, only, { timeout: snapshotMsMax })
  try {
    // The search for buckets could meet corruption in other buckets.
    const stored = only !== undefined && cluster.hasBucket(only) ? [only] : await storedBuckets(cluster)
    const buckets =
      only === undefined ? await backedUp(cluster, stored) : [knownBucket(only, cluster, stored)]
    let keys = 0
    for (const name of buckets)
      if (isRead(name) && !skipsCorrupt) keys += (await livePartitions(cluster, name)).keys
    yield writer.head({ by: version, begun, keys, ...describeCluster(ring, options, cluster.nodesAtFirst()) })
    for (const name of buckets)
      yield* bucketFrames(cluster, name, isRead, String(ring.seed), writer, { snapshot, skipped })
  } finally {
    snapshot.close()
  }
  const { bytes, summary } = writer.end(skipped?.size)
  yield bytes
  return { ...summary, bytes: writer.size }
}

/** Leaves out an empty bucket of transaction IDs, which versions without transactions could not restore. */
async function backedUp(cluster: ClusterBase, stored: readonly string[]): Promise<string[]> {
  const hasIds =
    stored.includes(receiptsBucket) && (await livePartitions(cluster, receiptsBucket)).partitions.length > 0
  return stored.filter((name) => isBackedUp(name) && (hasIds || name !== receiptsBucket))
}

/** Redis databases always exist, even before their first write. */
function knownBucket(name: string, cluster: ClusterBase, stored: readonly string[]): string {
  if (isSelectable(name) || cluster.hasBucket(name) || stored.includes(name)) return name
  const own = stored.filter((each) => isBucketName(each) || isDatabaseBucket(each))
  const others = own.length === 0 ? 'none' : own.slice(0, 20).join(', ')
  throw new RingspunError('option-invalid', `there is no bucket ${name}; there are: ${others}`, {
    bucket: name,
  })
}

const keptNames = ['nodes', 'partitions', 'memory', 'valueBytesMax', ...defaultNames]

/**
 * Returns the options that a restored cluster needs. The rest are specific to the machine: for example, a
 * backup must not be able to choose a module to load.
 */
export function keptOptions(options: Readonly<Record<string, unknown>>): ClusterOptions {
  return Object.fromEntries(keptNames.map((name) => [name, options[name]]))
}

/** Describes a cluster for the head of a backup. A membership change in progress counts as complete. */
export function describeCluster(
  ring: Ring,
  options: ClusterBase['options'],
  nodesAtFirst: number,
): Omit<BackupHead, 'by' | 'begun' | 'keys'> {
  const { hash, seed } = ring
  const nodes = remainingNodeCount(ring)
  return {
    hash,
    seed,
    options: { ...keptOptions(options), nodes },
    ...(nodesAtFirst !== nodes && { nodesAtFirst }),
  }
}

interface Reading {
  readonly snapshot: Snapshot
  /** If set, corruption does not fail the backup, and the affected partitions are collected here. */
  readonly skipped: Set<Partition> | undefined
}

async function* bucketFrames(
  cluster: ClusterBase,
  name: string,
  isRead: (name: string) => boolean,
  seed: string,
  writer: FrameWriter,
  reading: Reading,
): AsyncGenerator<Buffer, void> {
  for (let attempt = 1; attempt <= attemptsMax; attempt++) {
    const { core, ring } = cluster
    if (String(ring.seed) !== seed)
      throw new RingspunError(
        'closed',
        'the data directory now holds a different cluster than when the backup started',
      )
    const { generations } = core.current
    const generation = generations.of(name)
    // Another holder has a new table of generations, and may have lost a bucket that is kept only in memory.
    const isKept = () => core.current.generations === generations || isPersistent(cluster, name)
    const creation = cluster.creationOf(name)
    const effective = cluster.inspectBucket(name)
    const { exact, conflicts, ttl } = effective
    const [, stored] = cluster.givenProperties().find(([bucket]) => bucket === name) ?? []
    // A bucket that is not stored yet may get its first write during the backup.
    const properties = stored ?? (exact ? effective : isCacheBucket(name) ? {} : { conflicts })
    // A name that was reopened after a drop may get its properties later. Any other change of the ttl is
    // routine, and must not keep the backup from finishing.
    const isTtlPending = creation !== 0 && stored?.ttl === undefined
    const isSameBucket = () => {
      const current = cluster.inspectBucket(name)
      const isAlike = current.exact === exact && current.conflicts === conflicts
      return isAlike && (!isTtlPending || current.ttl === ttl) && cluster.creationOf(name) === creation
    }
    const isSame = () =>
      isKept() &&
      isSameBucket() &&
      core.current.generations.of(name) === generation &&
      String(cluster.ring.seed) === seed
    // Only a new frame can take back the objects of an earlier attempt.
    if (creation !== undefined || attempt > 1) yield writer.bucket({ name, properties })
    if (creation === undefined || !isRead(name)) return
    const rows = new Rows()
    let isWhole = true
    for await (const page of pagesOf(cluster, name, generation, reading)) {
      // The nodes drop cleared keys immediately, so after a clear this page may be incomplete.
      isWhole = isSame()
      if (!isWhole) break
      addPage(rows, page, core)
      if (rows.isFull) yield writer.objects(...packed(rows))
    }
    if (isWhole && rows.count > 0) yield writer.objects(...packed(rows))
    if (isWhole && isSame()) return
  }
  const reason = `bucket ${name} was cleared, or its nodes were replaced, ${attemptsMax} times while it was read`
  throw new RingspunError('unavailable', reason, { bucket: name })
}

/**
 * Compresses synchronously. If the nodes were reading while this thread compresses, requests would find no
 * free CPU on a two-core machine.
 */
export function packed(rows: Rows): [packed: Uint8Array, count: number] {
  const { count } = rows
  return [deflateSync(rows.take(), deflateOptions), count]
}

function addPage(rows: Rows, page: readonly SnapshotObject[], core: ClusterCore): void {
  for (const { key, object } of page) {
    if (liveSiblings(object, wall()).length === 0) continue
    rows.add(key.slice(key.indexOf('\0') + 1), encodeObject(object, core.current.hash(key)))
  }
}

/**
 * Returns the bucket's properties with r raised so that every read overlaps every acknowledged write, even if
 * its gets use a smaller quorum.
 */
function quorumOf(cluster: ClusterBase, name: string): BucketProperties {
  const properties = cluster.inspectBucket(name)
  const { n, r, w } = properties
  return { ...properties, r: Math.max(r, n - w + 1) }
}

/** Whether a bucket is persistent. Memory-only buckets are skipped, as a restart would empty them anyway. */
function isPersistent(cluster: ClusterBase, name: string): boolean {
  return quorumOf(cluster, name).durability !== 'memory'
}

async function livePartitions(cluster: ClusterBase, name: string) {
  const { core } = cluster
  const prefix = bucketPrefix(name, core.current.generations.of(name))
  const bucket = { prefix, properties: quorumOf(cluster, name) }
  const { live, unknown, keys } = await countPartitions(
    bucket,
    core,
    partitionsFrom(0, core.current.partitions),
    noOptions,
  )
  return { partitions: [...live, ...unknown].sort((a, b) => a - b), keys }
}

async function* pagesOf(
  cluster: ClusterBase,
  name: string,
  generation: number,
  { snapshot, skipped }: Reading,
): AsyncGenerator<readonly SnapshotObject[]> {
  const { core } = cluster
  const prefix = bucketPrefix(name, generation)
  const partitions = await snapshot.step(name, async (view) => {
    if (skipped !== undefined) return partitionsFrom(0, core.current.partitions)
    const live = (await livePartitions(cluster, name)).partitions
    return view.snapshot?.partitions(prefix, live) ?? live
  })
  const begunAt = now()
  for (const partition of partitions) {
    const request = { ...strictRead(cluster, name), partition, prefix, begunAt }
    let after = ''
    const pages = skipped
      ? readablePages(core, request, skipped)
      : pagesWithRetries(core, threadTiming, request)
    for await (const { rows, next } of pages) {
      const span = { prefix, partition, after, last: next }
      yield await snapshot.step(name, (view) => visibleRows(core, view, span, rows, snapshotMsMax))
      after = next ?? ''
    }
  }
}

/**
 * Yields the pages of a partition despite corruption. A node that meets a corrupt block rebuilds its store,
 * and the retries outlast that. If it has no space to do so, the rest of the partition cannot be listed.
 */
async function* readablePages(
  core: ClusterCore,
  request: Omit<Scan, 'type' | 'after' | 'limit'>,
  skipped: Set<Partition>,
): AsyncGenerator<ScanResponse> {
  let scan: Scan = { type: 'scan', ...request, after: '', limit: limits.walkRowsMax }
  for (;;) {
    try {
      const page = await readPageWithRetries(core, threadTiming, scan)
      yield page
      if (page.next === undefined) return
      scan = { ...scan, after: page.next }
    } catch (error) {
      const { code } = error as RingspunError
      const isLost = code === 'data-lost' && !scan.skipsLost
      if (!isLost && !(code === 'unavailable' && core.current.hasCorruptStore())) throw error
      skipped.add(request.partition)
      if (!isLost) return
      scan = { ...scan, skipsLost: true }
    }
  }
}

/** Returns the fields that all page requests for this bucket share. */
function strictRead(cluster: ClusterBase, name: string) {
  const { n, r, conflicts } = quorumOf(cluster, name)
  return { form: 'objects', conflicts, n, r, isStrict: true } as const
}

/**
 * Returns the names of all buckets. The data directory lists only buckets with explicit properties, so each
 * partition is also searched for the first key of every bucket. An unlisted bucket has the cluster's
 * defaults.
 */
export async function storedBuckets(cluster: ClusterBase): Promise<string[]> {
  const { core } = cluster
  const names = new Set(cluster.givenProperties().map(([name]) => name))
  const partitions = partitionsFrom(0, core.current.partitions)
  const search = async () => {
    for (let next = partitions.pop(); next !== undefined; next = partitions.pop())
      for await (const name of bucketsIn(cluster, next)) names.add(name)
  }
  await Promise.all(Array.from({ length: searchedAtOnce }, search))
  // The nodes may not have purged the keys of a dropped bucket yet.
  return [...names].filter((name) => cluster.creationOf(name) !== undefined).sort()
}

async function* bucketsIn(cluster: ClusterBase, partition: Partition): AsyncGenerator<string> {
  const request = {
    type: 'scan',
    ...strictRead(cluster, noBucket),
    partition,
    prefix: '',
    begunAt: now(),
  } as const
  let limit = 1
  for (let after: string | undefined = ''; after !== undefined;) {
    const page = await readPageWithRetries(cluster.core, threadTiming, { ...request, after, limit })
    const key: Key | undefined = page.rows[0]?.key
    if (key !== undefined) yield bucketOf(key)
    // There may be many deleted keys before the first live one.
    limit = key === undefined ? limits.walkRowsMax : 1
    after = key === undefined ? page.next : `${key.slice(0, key.indexOf('\0'))}\x01`
  }
}

/** An impossible bucket name, which gets the cluster's defaults. */
const noBucket = '\0'
