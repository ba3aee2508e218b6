// Makes a backup of a cluster that goes on (storage/backup/frames.ts has its format). One bucket after the other is read as r replicas hold it, a
// page at a time.
//
// Invariants: every write that was acknowledged before the beginning is in the backup, in its bucket's w copies or more. A bucket that is
// cleared meanwhile begins anew, so none is there by half.

import { constants, deflateSync } from 'node:zlib'
import { RingspunError } from '../../base/errors.js'
import { bucketOf, bucketPrefix } from '../../base/internal-key.js'
import { limits } from '../../base/limits.js'
import type { Key, Partition } from '../../base/units.js'
import type { ScanAnswered } from '../../core/protocol/pages.js'
import type { Ring } from '../../core/ring/ring.js'
import { encodeObject } from '../../core/versions/object-codec.js'
import { liveSiblings } from '../../core/versions/read.js'
import { now, wall } from '../../runtime/threads/clock.js'
import { Rows } from '../../storage/backup/contents.js'
import { FrameWriter, type Summary } from '../../storage/backup/frames.js'
import { version } from '../../version.js'
import type { BucketProperties, Cluster, ClusterOptions } from '../api.js'
import { patientPages, readPatiently } from '../bucket/scan.js'
import { partitionsFrom, tally } from '../bucket/tally.js'
import type { ClusterCore } from '../core.js'
import { firstPropertiesOf } from '../databases.js'
import { checkDisk } from '../diskless.js'
import { isBucketName, isDatabaseBucket } from '../keys.js'
import { noOptions } from '../option-checks.js'
import { defaultNames } from '../options.js'
import { threadTiming } from '../watch/event-queue.js'

/** What a backup uses of a cluster, in the thread that has opened it or in another one. */
export interface BackedUp {
  readonly core: ClusterCore
  readonly ring: Ring
  readonly options: Cluster['options']
  hasBucket(name: string): boolean
  /** The properties that were set, by bucket. */
  givenProperties(): readonly (readonly [string, Partial<BucketProperties>])[]
}

/** How often a bucket begins anew. */
const beginningsMax = 20
/** Partitions that are searched for buckets at the same time. */
const searchedAtOnce = 16

const quickly = { level: constants.Z_BEST_SPEED, chunkSize: 64 * 1024 }

/** The bytes of a backup, a frame at a time, as fast as they are taken. `only`: this bucket alone, also one that is in memory only. */
export async function* backupOf(
  cluster: BackedUp,
  only?: string,
): AsyncGenerator<Buffer, Summary & { readonly bytes: number }> {
  const { core, ring, options } = cluster
  if (only === undefined) checkDisk('a backup', core.diskless)
  const begun = new Date(wall()).toISOString()
  const writer = new FrameWriter()
  const stored = await storedBuckets(cluster)
  const buckets = only === undefined ? stored : [knownBucket(only, cluster, stored)]
  const isRead = (name: string) => name === only || isKept(cluster, name)
  let keys = 0
  for (const name of buckets) if (isRead(name)) keys += (await livePartitions(cluster, name)).keys
  const { hash, seed } = ring
  yield writer.head({ by: version, begun, keys, hash, seed, options: { ...keptOptions(options) } })
  for (const name of buckets) yield* bucketFrames(cluster, name, isRead, String(seed), writer)
  const { bytes, summary } = writer.end()
  yield bytes
  return { ...summary, bytes: writer.size }
}

function knownBucket(name: string, cluster: BackedUp, stored: readonly string[]): string {
  if (cluster.hasBucket(name) || stored.includes(name)) return name
  const own = stored.filter((each) => isBucketName(each) || isDatabaseBucket(each))
  const others = own.length === 0 ? 'none' : own.slice(0, 20).join(', ')
  throw new RingspunError('option-invalid', `there is no bucket ${name}; there are: ${others}`, {
    bucket: name,
  })
}

const keptNames = ['nodes', 'partitions', 'memory', 'valueBytesMax', ...defaultNames]

/** Those that a restored cluster needs. Others belong to the machine: a backup must not choose a module to load. */
export function keptOptions(options: Readonly<Record<string, unknown>>): ClusterOptions {
  return Object.fromEntries(keptNames.map((name) => [name, options[name]]))
}

async function* bucketFrames(
  cluster: BackedUp,
  name: string,
  isRead: (name: string) => boolean,
  seed: string,
  writer: FrameWriter,
): AsyncGenerator<Buffer, void> {
  for (let beginnings = 1; beginnings <= beginningsMax; beginnings++) {
    const { core, ring } = cluster
    if (String(ring.seed) !== seed)
      throw new RingspunError(
        'closed',
        'the data directory now holds a different cluster than when the backup started',
      )
    const { generations } = core
    const generation = generations.of(name)
    // The process with the nodes may have been replaced.
    const isSame = () => core.generations === generations && generations.of(name) === generation
    const [, properties = {}] = cluster.givenProperties().find(([bucket]) => bucket === name) ?? []
    yield writer.bucket({ name, properties })
    if (!isRead(name)) return
    const rows = new Rows()
    let isWhole = true
    for await (const page of pagesOf(cluster, name, generation)) {
      // Nodes drop cleared keys at once.
      isWhole = isSame()
      if (!isWhole) break
      addPage(rows, page, core)
      if (rows.isFull) yield writer.objects(...packed(rows))
    }
    if (isWhole && rows.count > 0) yield writer.objects(...packed(rows))
    if (isWhole && isSame()) return
  }
  const reason = `bucket ${name} was cleared, or its nodes were replaced, ${beginningsMax} times while it was read`
  throw new RingspunError('unavailable', reason, { bucket: name })
}

/** Here and now: while nodes read and this thread compresses, requests would find no free processor on a machine with two. */
function packed(rows: Rows): [packed: Uint8Array, count: number] {
  const { count } = rows
  return [deflateSync(rows.take(), quickly), count]
}

function addPage(rows: Rows, page: ScanAnswered, core: ClusterCore): void {
  for (const { key, object } of page.rows) {
    if (liveSiblings(object, wall()).length === 0) continue
    rows.add(key.slice(key.indexOf('\0') + 1), encodeObject(object, core.hash(key)))
  }
}

/** So many replicas that one of them has each acknowledged write, also in a bucket where gets may read less. */
function quorumOf(cluster: BackedUp, name: string): BucketProperties {
  // To look at a bucket is no use of it: until then it can become exact.
  const isUsed = cluster.hasBucket(name)
  const properties = isUsed ? cluster.core.propertiesOf(name) : firstPropertiesOf(cluster.options, name)
  const { n, r, w } = properties
  return { ...properties, r: Math.max(r, n - w + 1) }
}

/** A restart would empty the others. */
function isKept(cluster: BackedUp, name: string): boolean {
  return quorumOf(cluster, name).durability !== 'memory'
}

async function livePartitions(cluster: BackedUp, name: string) {
  const { core } = cluster
  const prefix = bucketPrefix(name, core.generations.of(name))
  const bucket = { prefix, properties: quorumOf(cluster, name) }
  const { live, unknown, keys } = await tally(bucket, core, partitionsFrom(0, core.partitions), noOptions)
  return { partitions: [...live, ...unknown].sort((a, b) => a - b), keys }
}

async function* pagesOf(cluster: BackedUp, name: string, generation: number): AsyncGenerator<ScanAnswered> {
  const { partitions } = await livePartitions(cluster, name)
  const prefix = bucketPrefix(name, generation)
  const begunAt = now()
  for (const partition of partitions)
    yield* patientPages(cluster.core, threadTiming, {
      ...strictRead(cluster, name),
      partition,
      prefix,
      begunAt,
    })
}

/** What the requests for pages of this bucket have in common. */
function strictRead(cluster: BackedUp, name: string) {
  const { n, r, conflicts } = quorumOf(cluster, name)
  return { form: 'objects', conflicts, n, r, isStrict: true } as const
}

/**
 * All buckets. The data directory lists only those that were given properties, so each partition is asked for the first key of every
 * bucket. One that is not listed has the cluster's defaults.
 */
export async function storedBuckets(cluster: BackedUp): Promise<string[]> {
  const { core } = cluster
  const names = new Set(cluster.givenProperties().map(([name]) => name))
  const partitions = partitionsFrom(0, core.partitions)
  const search = async () => {
    for (let next = partitions.pop(); next !== undefined; next = partitions.pop())
      for await (const name of bucketsIn(cluster, next)) names.add(name)
  }
  await Promise.all(Array.from({ length: searchedAtOnce }, search))
  return [...names].sort()
}

async function* bucketsIn(cluster: BackedUp, partition: Partition): AsyncGenerator<string> {
  const question = {
    type: 'scan',
    ...strictRead(cluster, noBucket),
    partition,
    prefix: '',
    begunAt: now(),
  } as const
  let limit = 1
  for (let after: string | undefined = ''; after !== undefined; ) {
    const page = await readPatiently(cluster.core, threadTiming, { ...question, after, limit })
    const key: Key | undefined = page.rows[0]?.key
    if (key !== undefined) yield bucketOf(key)
    // Deleted keys may come first, and many of them.
    limit = key === undefined ? limits.walkRowsMax : 1
    after = key === undefined ? page.next : `${key.slice(0, key.indexOf('\0'))}\x01`
  }
}

/** Has the defaults of the cluster. */
const noBucket = '\0'
