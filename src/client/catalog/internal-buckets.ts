// The table of the buckets that ringspun creates for itself. A feature that stores anything adds a row here.
//
// Invariant: the properties of an internal bucket are complete, so no default of the application can make it
// expire, evict or lose data. They do not depend on whether a reader or the feature opens it first.

import { limits } from '../../base/limits.js'
import { type BucketQuorums, majorityOf } from '../../core/quorum/transition.js'
import { isTransactionBucket, receiptsBucket } from '../../transactions/ports.js'
import type { BucketProperties } from '../api/api.js'
import { isCacheBucket } from '../arguments/keys.js'

type Given = Partial<BucketProperties>

/** Applications may open it, to list the locks that are held or to release one by force. */
export const locksBucket = 'ringspun.locks'
/** Holds the locks with `home: 'all'`. It is an exact bucket with a home. */
export const homeLocksBucket = 'ringspun.home-locks'

/** Holds the logs of bus/invalidation-log.ts. */
export const invalidationsBucket = 'ringspun.invalidations'
export const invalidationProperties = {
  conflicts: 'last-write-wins',
  durability: 'disk',
  home: 'all',
} as const

/** The application names the bucket of its queues, so this index is what identifies it. */
export const queueIndexes = { places: ['queue', 'list', 'rank', 'turn'] }

export function holdsQueues({ exact, indexes }: Given): boolean {
  return exact === true && indexes?.['places']?.join() === queueIndexes.places.join()
}

interface InternalBucket {
  matches(name: string, given: Given): boolean
  /**
   * `'single'` is one replica in memory, and `'home'` is a copy of the home's data with the default quorums.
   * The others are exact and *managed*: their quorums follow the cluster, and with `'transactions'` also the
   * buckets that take part in transactions (managed-quorums.ts).
   */
  readonly replicas: 'single' | 'home' | 'cluster' | 'transactions'
  readonly isBackedUp: boolean
}

/** The first matching row applies. */
const internalBuckets: readonly InternalBucket[] = [
  // A lost entry can be loaded again.
  { matches: isCacheBucket, replicas: 'single', isBackedUp: true },
  // A restored segment would count as applied, although the backup may have older cache entries.
  { matches: (name) => name === invalidationsBucket, replicas: 'home', isBackedUp: false },
  // No owner would release a restored lock.
  { matches: (name) => name === locksBucket, replicas: 'cluster', isBackedUp: false },
  { matches: (name) => name === homeLocksBucket, replicas: 'home', isBackedUp: false },
  // A restore is when applications replay their transactions.
  { matches: (name) => name === receiptsBucket, replicas: 'transactions', isBackedUp: true },
  // Commit records and images concern transactions in flight, and a backup has none.
  { matches: isTransactionBucket, replicas: 'transactions', isBackedUp: false },
  { matches: (_name, given) => holdsQueues(given), replicas: 'cluster', isBackedUp: true },
]

function rowOf(name: string, given: Given = {}): InternalBucket | undefined {
  return internalBuckets.find(({ matches }) => matches(name, given))
}

export function isBackedUp(name: string): boolean {
  return rowOf(name)?.isBackedUp ?? true
}

/** Whether the cluster, and not the application, chooses the bucket's quorums. */
export function isManaged(name: string, given?: Given): boolean {
  const replicas = rowOf(name, given)?.replicas
  return replicas === 'cluster' || replicas === 'transactions'
}

const common = { conflicts: 'last-write-wins', clockEntries: limits.clockEntriesMax, ttl: 0 } as const

export const cacheProperties = { ...common, n: 1, r: 1, w: 1, dw: 0, durability: 'memory' } as const

/**
 * Returns true for a cache bucket whose properties are all implied by `cacheProperties`. The bucket's name is
 * then enough to derive them, so the data directory does not list the bucket, and opening it writes no file.
 */
export function isPlainCache(name: string, given: Given): boolean {
  const implied: Readonly<Record<string, unknown>> = cacheProperties
  return isCacheBucket(name) && Object.entries(given).every(([key, value]) => implied[key] === value)
}

export function managedProperties({ n, r, w }: BucketQuorums, hasDisk: boolean): BucketProperties {
  return { ...common, exact: true, n, r, w, dw: w, durability: hasDisk ? 'disk' : 'os' }
}

/** What the quorums of managed buckets depend on. */
export interface Demand {
  /** The number of nodes that can hold replicas. */
  readonly nodes: number
  /** The cluster's default n, which can only add replicas. */
  readonly n: number
  readonly transactional: readonly BucketQuorums[]
}

/** The fewest replicas with which a majority survives the loss of one. */
const replicasMin = 3

/** Returns the quorums that a managed bucket should have. It loses replicas only when nodes leave. */
export function wantedQuorums(name: string, current: Given, demand: Demand): BucketQuorums {
  const decided = rowOf(name, current)?.replicas === 'transactions' ? demand.transactional : []
  const w = Math.max(1, ...decided.map((each) => each.w))
  const most = Math.max(replicasMin, demand.n, current.n ?? 1, ...decided.map((each) => each.n))
  const n = Math.min(demand.nodes, most)
  return majorityOf(n, n === current.n ? Math.max(w, current.w ?? 1) : w)
}
