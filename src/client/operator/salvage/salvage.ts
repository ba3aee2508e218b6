// The work that `ringspun check` and `ringspun salvage` share: it reads a closed directory, passes on every
// live key, and reports the faults of each node and the ranges in which keys may be lost.
//
// Invariants: the directory is locked but never changed. A key that a transaction had locked gets the value
// that its commit record decides.

import { RingspunError } from '../../../base/errors.js'
import type { Key, NodeId } from '../../../base/units.js'
import { version } from '../../../base/version.js'
import { isLocked, type LockVersion, lockIn } from '../../../core/versions/lock-version.js'
import { replicaCountOf } from '../../../core/versions/mode.js'
import type { StoredObject } from '../../../core/versions/object.js'
import { decodeVerified, encodeObject } from '../../../core/versions/object-codec.js'
import { liveSiblings } from '../../../core/versions/read.js'
import type { Coverage } from '../../../runtime/repair/coverage.js'
import { wall } from '../../../runtime/threads/clock.js'
import type { BackupBucket, BackupHead } from '../../../storage/backup/contents.js'
import {
  type ClosedDirectory,
  corruptFile,
  readDataDirectory,
  ringFile,
} from '../../../storage/data-directory.js'
import { purgedUntilOf } from '../../../storage/meta.js'
import { bytesIn, objectsFolder } from '../../../storage/missing-store.js'
import type { Range } from '../../../storage/redo-log/logged-store.js'
import { partitionOfRow } from '../../../storage/row-keys.js'
import { onlyRow, unionOf } from '../../../storage/salvage/gaps.js'
import type { Fault } from '../../../storage/salvage/inspection.js'
import { valueIn } from '../../../transactions/exact-keys.js'
import { recordsBucket } from '../../../transactions/ports.js'
import { type CommitRecord, decodeRecord, recordKey } from '../../../transactions/records.js'
import { withOutcome } from '../../../transactions/resolver.js'
import { checkClusterOptions, publicOptions } from '../../arguments/options.js'
import { isBackedUp } from '../../catalog/internal-buckets.js'
import { lastOptionsOf } from '../../cluster/last-options.js'
import { keptOptions } from '../backup.js'
import { readRing } from '../membership.js'
import { readDamageRecord } from '../repair-options.js'
import { type BucketLoss, type ClosedBucket, ClosedBuckets } from './closed-buckets.js'
import { type ClosedNode, openNodes } from './closed-stores.js'
import { type MergedObject, mergedObjects } from './merged-objects.js'

export interface NodeFindings {
  readonly node: NodeId
  /** The number of keys with an intact object or hint in any store of the node, including tombstones. */
  readonly objects: number
  readonly faults: readonly Fault[]
}

export interface DirectoryReport {
  /** `repairable` means that there are faults, but that a replica vouches for every key. */
  readonly verdict: 'intact' | 'repairable' | 'lost'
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

async function salvage(directory: ClosedDirectory, listener: SalvageListener): Promise<Salvaged> {
  const { path: dir } = directory
  const ring = readRing(directory)?.ring
  if (ring === undefined) throw corruptFile(dir, ringFile, ': it is missing')
  const { application } = lastOptionsOf(dir, ring.copies)
  const settings = checkClusterOptions({ ...application, dir })
  const buckets = new ClosedBuckets(directory, settings.defaults)
  const damage = readDamageRecord(directory)
  const allBytes = bytesIn(dir)
  let verified = 0
  const onProgress = (bytes: number) => {
    verified += bytes
    listener.onProgress?.('verifying files', Math.min(1, verified / allBytes))
  }
  const nodes = await openNodes(directory, damage, { ring, onProgress })
  const readers = nodes.flatMap(({ stores }) => stores.map(({ reader }) => reader))
  const purgedUntil = Math.max(
    damage.purgedUntil,
    ...readers.map(({ meta }) => purgedUntilOf(meta, settings.reapAfterMs)),
  )
  const coverage: Coverage = { ring, repairs: nodes, purgedUntil }
  const census = new Census(buckets, listener)
  try {
    for (const merged of mergedObjects(nodes, coverage)) {
      census.add(merged)
      listener.onProgress?.('merging replicas', partitionOfRow(merged.row) / ring.partitions)
    }
  } finally {
    for (const reader of readers) reader.close()
  }
  census.resolveLocks()
  const assessed = nodes.map((node) => census.findingsOf(node))
  const losses = buckets.losses({ ...coverage, repairs: assessed }, damage.losses)
  const saved = buckets.all().filter(({ name }) => isBackedUp(name))
  const keys = saved.reduce((sum, bucket) => sum + bucket.keys, 0)
  const isIntact = assessed.every(({ faults }) => faults.length === 0)
  const options = keptOptions({ ...publicOptions(settings, ring), nodes: ring.nodes.length })
  const { hash, seed } = ring
  const storedUntil = Math.max(0, ...readers.map(({ meta }) => meta?.storedUntil ?? 0))
  const begun = new Date(Math.min(storedUntil, wall())).toISOString()
  return {
    report: {
      verdict: losses.length > 0 ? 'lost' : isIntact ? 'intact' : 'repairable',
      keys,
      buckets: saved.length,
      nodes: assessed.map(({ node, objects, faults }) => ({ node, objects, faults })),
      losses,
    },
    head: { by: version, begun, keys, hash, seed, options: { ...options } },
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
  private readonly objectsByNode: number[] = []
  private readonly corruptRows: (Range & { readonly node: NodeId })[] = []
  private readonly locked: (Found & { readonly object: StoredObject })[] = []
  private readonly records = new Map<Key, CommitRecord>()
  private readonly startedAt = wall()

  constructor(
    private readonly buckets: ClosedBuckets,
    private readonly listener: SalvageListener,
  ) {}

  add({ row, key, hash, value, intact, corrupt }: MergedObject): void {
    for (const node of new Set(intact.map((copy) => copy.node)))
      this.objectsByNode[node] = (this.objectsByNode[node] ?? 0) + 1
    for (const { node } of corrupt) this.corruptRows.push({ node, ...onlyRow(row) })
    const bucket = this.buckets.of(key)
    if (bucket === undefined || value === undefined) return
    const object = decodeVerified(value)
    bucket.replicaCount = Math.min(bucket.replicaCount, replicaCountOf(object))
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

  findingsOf({ node, gaps, faults }: ClosedNode): NodeFindings & Pick<ClosedNode, 'gaps'> {
    const rows = this.corruptRows.filter((each) => each.node === node)
    const fault = { file: objectsFolder, reason: `the checksum is wrong in ${rows.length} of the objects` }
    return {
      node,
      objects: this.objectsByNode[node] ?? 0,
      gaps: unionOf([...gaps, ...rows]),
      faults: rows.length === 0 ? faults : [...faults, fault],
    }
  }
}
