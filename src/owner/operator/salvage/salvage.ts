// The work that `ringspun check` and `ringspun salvage` share: it reads a closed directory, passes on every
// live key, and reports the faults of each node and the ranges in which keys may be lost.
//
// Invariants: the directory is locked but never changed. A key that a transaction had locked gets the value
// that its commit record decides.

import { RingspunError } from '../../../base/errors.js'
import type { Key, NodeId } from '../../../base/units.js'
import { version } from '../../../base/version.js'
import { checkClusterOptions, publicOptions } from '../../../client/arguments/options.js'
import { isBackedUp } from '../../../client/catalog/internal-buckets.js'
import { lastOptionsOf } from '../../../client/cluster/last-options.js'
import { describeCluster } from '../../../client/operator/backup.js'
import { createRing, type Ring } from '../../../core/ring/ring.js'
import { isLocked, type LockVersion, lockIn } from '../../../core/versions/lock-version.js'
import type { StoredObject } from '../../../core/versions/object.js'
import { decodeVerified, encodeObject } from '../../../core/versions/object-codec.js'
import { liveSiblings } from '../../../core/versions/read.js'
import { coverageOf } from '../../../runtime/repair/coverage.js'
import { RepairLedger } from '../../../runtime/repair/ledger.js'
import { wall } from '../../../runtime/threads/clock.js'
import {
  type Examination,
  type ExaminedStore,
  examineStores,
} from '../../../runtime/threads/examine-stores.js'
import { refusalOf } from '../../../runtime/threads/store-verdict.js'
import type { BackupBucket, BackupHead } from '../../../storage/backup/contents.js'
import type { DamageRecord } from '../../../storage/damage-record.js'
import { type ClosedDirectory, readDataDirectory } from '../../../storage/data-directory.js'
import { purgedUntilOf } from '../../../storage/meta.js'
import { bytesIn, objectsFolder } from '../../../storage/missing-store.js'
import { partitionOfRow } from '../../../storage/row-keys.js'
import type { Fault } from '../../../storage/salvage/inspection.js'
import { valueIn } from '../../../transactions/exact-keys.js'
import { recordsBucket } from '../../../transactions/ports.js'
import { type CommitRecord, decodeRecord, recordKey } from '../../../transactions/records.js'
import { withOutcome } from '../../../transactions/resolver.js'
import { replicasWritten } from '../../catalog/quorum-changes.js'
import { storedTransitions } from '../../catalog/quorums-file.js'
import { readRing } from '../membership.js'
import { durableBuckets, readDamageRecord } from '../repair-options.js'
import { type BucketLoss, type ClosedBucket, ClosedBuckets } from './closed-buckets.js'
import { openStores } from './closed-stores.js'
import { type MergedObject, mergedObjects } from './merged-objects.js'

export interface NodeFindings {
  readonly node: NodeId
  /** The number of keys with an intact object or hint in the stores that were read, including tombstones. */
  readonly objects: number
  readonly faults: readonly Fault[]
}

export interface DirectoryReport {
  /** `repairable` means that there are faults, but that a replica vouches for every key. */
  readonly verdict: 'intact' | 'repairable' | 'lost'
  /** Whether `Cluster.open` accepts the directory, given enough free space for its repairs. */
  readonly opens: boolean
  /** The error of `Cluster.open`, if the directory does not open. The verdict is then `lost`. */
  readonly refusal?: { readonly message: string; readonly remedy: string }
  /** The number of live keys that `salvage` saves, and that `accept-loss` keeps. */
  readonly keys: number
  readonly buckets: number
  readonly nodes: readonly NodeFindings[]
  readonly losses: readonly BucketLoss[]
}

export interface SalvageListener {
  /** Receives each live key once, as a binary string. The buckets are interleaved. */
  readonly onObject?: (bucket: string, key: string, object: Uint8Array) => void
  /** `share` is an estimate from 0 to 1. */
  readonly onProgress?: (stage: 'verifying files' | 'merging replicas', share: number) => void
}

export interface Salvaged {
  readonly report: DirectoryReport
  readonly head: BackupHead
  readonly buckets: readonly BackupBucket[]
}

export async function salvageDirectory(path: string, listener: SalvageListener): Promise<Salvaged> {
  const directory = readDataDirectory(path, version)
  try {
    return await salvage(directory, listener)
  } catch (error) {
    if (!('syscall' in Object(error))) throw error
    const reason = `${directory.path} cannot be read: ${(error as Error).message}`
    throw new RingspunError('storage-unavailable', reason, { dir: directory.path }, error)
  } finally {
    directory.close()
  }
}

/** Without a stored ring, the partitions are placed as an open would place them. */
function ringOf(directory: ClosedDirectory): Ring {
  const { path, identity } = directory
  const found = readRing(directory)?.ring
  if (found !== undefined) return found
  const { application } = lastOptionsOf(path, undefined)
  const { n } = checkClusterOptions({ ...application, dir: path, nodes: identity.nodes }).defaults
  const nodes = Array.from({ length: identity.nodes }, (_, index) => index + 1)
  return createRing({ ...identity, epoch: 1, copies: n, nodes })
}

interface Judged extends Examination {
  readonly refusal: RingspunError | undefined
  /** The contents of damage.json, now and as `accept-loss` would write them. */
  readonly before: DamageRecord
  readonly after: DamageRecord
}

/** Takes the first steps of a repair, with a ledger that writes nothing. */
async function judge(
  directory: ClosedDirectory,
  ring: Ring,
  buckets: ClosedBuckets,
  listener: SalvageListener,
): Promise<Judged> {
  const before = readDamageRecord(directory)
  const transitions = storedTransitions(directory)
  const replicasOf = (name: string) => replicasWritten(buckets.catalog, name, transitions.get(name))
  const ledger = new RepairLedger(before, {
    ring: () => ring,
    buckets: () => durableBuckets(directory, buckets.catalog, replicasOf),
    reapAfterMs: buckets.catalog.settings.reapAfterMs,
    clearCaches: (matches) => buckets.clearCaches(matches),
    write() {},
  })
  const allBytes = bytesIn(directory.path)
  let verified = 0
  const onProgress = (bytes: number) => {
    verified += bytes
    listener.onProgress?.('verifying files', Math.min(1, verified / allBytes))
  }
  const { stores, damages } = await examineStores(directory.nodePath, ledger, { ring, onProgress })
  const refusal = buckets.refusal ?? refusalOf(ledger, damages)
  ledger.noteOpened(stores)
  ledger.noteDamage(damages)
  return { stores, damages, refusal, before, after: ledger.record }
}

function faultsOf({ node, faults }: ExaminedStore, { damages, before }: Judged): Fault[] {
  // A store whose files are intact may still be older than its peers remember.
  const rollbacks = faults.length > 0 ? [] : damages.filter((damage) => damage.node === node)
  const reasons = rollbacks.map(({ reason }) => reason)
  if (before.repairs.some((repair) => repair.node === node)) reasons.push('a repair has not finished yet')
  return [...faults, ...reasons.map((reason) => ({ file: objectsFolder, reason }))]
}

async function salvage(directory: ClosedDirectory, listener: SalvageListener): Promise<Salvaged> {
  const { path: dir, identity } = directory
  const ring = ringOf(directory)
  const { application } = lastOptionsOf(dir, ring.copies)
  const settings = checkClusterOptions({ ...application, dir, nodes: identity.nodes })
  const buckets = new ClosedBuckets(directory, settings)
  const judged = await judge(directory, ring, buckets, listener)
  const { refusal, after: record } = judged
  const stores = await openStores(directory, judged, record, { ring })
  const readers = stores.map(({ reader }) => reader)
  const purgedUntil = Math.max(
    record.purgedUntil,
    ...judged.stores.map(({ meta }) => purgedUntilOf(meta, settings.reapAfterMs)),
  )
  const census = new Census(buckets, listener)
  try {
    for (const merged of mergedObjects(stores, coverageOf(ring, record, purgedUntil))) {
      census.add(merged)
      listener.onProgress?.('merging replicas', partitionOfRow(merged.row) / ring.partitions)
    }
  } finally {
    for (const reader of readers) reader.close()
  }
  census.resolveLocks()
  const nodes = judged.stores.map((store) => ({
    node: store.node,
    objects: census.objectsByNode[store.node] ?? 0,
    faults: faultsOf(store, judged),
  }))
  const losses = buckets.losses(record.losses, ring.partitions)
  const saved = buckets.all().filter(({ name }) => isBackedUp(name))
  const keys = saved.reduce((sum, bucket) => sum + bucket.keys, 0)
  const isIntact = nodes.every(({ faults }) => faults.length === 0)
  const cluster = describeCluster(
    ring,
    publicOptions(settings, ring),
    identity.nodesAtFirst ?? identity.nodes,
  )
  const storedUntil = Math.max(0, ...readers.map(({ meta }) => meta?.storedUntil ?? 0))
  const begun = new Date(Math.min(storedUntil, wall())).toISOString()
  return {
    report: {
      verdict: losses.length > 0 || refusal !== undefined ? 'lost' : isIntact ? 'intact' : 'repairable',
      opens: refusal === undefined,
      ...(refusal && { refusal: { message: refusal.message, remedy: refusal.remedy } }),
      keys,
      buckets: saved.length,
      nodes,
      losses,
    },
    head: { by: version, begun, keys, ...cluster },
    buckets: saved.map(({ name, properties }) => ({ name, properties })),
  }
}

interface Found {
  readonly bucket: ClosedBucket
  readonly key: Key
  readonly hash: number
}

/** Counts the merged objects, and passes the live ones on. Only transactions in flight stay in memory. */
class Census {
  readonly objectsByNode: number[] = []
  private readonly locked: (Found & { readonly object: StoredObject })[] = []
  private readonly records = new Map<Key, CommitRecord>()
  private readonly startedAt = wall()

  constructor(
    private readonly buckets: ClosedBuckets,
    private readonly listener: SalvageListener,
  ) {}

  add({ key, hash, value, intact }: MergedObject): void {
    for (const node of new Set(intact.map((copy) => copy.store.node)))
      this.objectsByNode[node] = (this.objectsByNode[node] ?? 0) + 1
    const bucket = this.buckets.of(key)
    if (bucket === undefined || value === undefined) return
    const object = decodeVerified(value)
    const record = bucket.name === recordsBucket ? valueIn(object) : undefined
    // The bytes are copied, because a view would keep a whole read buffer alive.
    if (record !== undefined) this.records.set(key, decodeRecord(Buffer.from(record.bytes)))
    else if (isLocked(object))
      this.locked.push({ bucket, key, hash, object: decodeVerified(Buffer.from(value)) })
    else this.pass({ bucket, key, hash }, object)
  }

  resolveLocks(): void {
    for (const { object, ...found } of this.locked) {
      const record = this.records.get(recordKey((lockIn(object) as LockVersion).transaction))
      const outcome = withOutcome(found.key, object, record)
      if (outcome !== undefined) this.pass(found, outcome)
    }
  }

  private pass({ bucket, key, hash }: Found, object: StoredObject): void {
    if (!isBackedUp(bucket.name) || liveSiblings(object, this.startedAt).length === 0) return
    bucket.keys++
    this.listener.onObject?.(bucket.name, key.slice(bucket.prefix.length), encodeObject(object, hash))
  }
}
