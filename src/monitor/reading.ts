// A snapshot of a cluster for the monitor. It is read entirely from shared memory, so it needs no messages
// and no node can delay it.

import { type StatsFs, statfs } from 'node:fs'
import { cacheBucketPrefix } from '../base/internal-key.js'
import { limits } from '../base/limits.js'
import type { AttachedCluster } from '../client/api/api.js'
import type { ClusterStatus, NodeStatus } from '../client/api/reports.js'
import { isBucketName, isCacheBucket, isDatabaseBucket } from '../client/arguments/keys.js'
import { invalidationsBucket } from '../client/catalog/internal-buckets.js'
import type { ClusterBase } from '../client/cluster/cluster-base.js'
import { threadsMax } from '../core/protocol/address.js'
import { sliceReasons } from '../runtime/background/admission.js'
import { readKeyCounts } from '../runtime/key-stats/key-counts.js'
import type { KeyCount } from '../runtime/key-stats/key-stats.js'
import { type Counters, fieldsOf, type Group, type GroupKind } from '../runtime/shared/counters.js'
import type { PoolUse } from '../storage/buffer/pools.js'
import { spaceOf } from '../storage/free-space.js'

/** A server's connection statistics. */
export interface ServerCounts {
  readonly connections: number
  readonly accepted: number
  readonly rejected: number
  readonly commands: number
  readonly errors: number
  readonly bytesIn: number
  readonly bytesOut: number
}

export interface Disk {
  readonly freeBytes: number
  readonly sizeBytes: number
}

/** The counters of a bucket or a cache. */
export interface GroupReading extends Group {
  /** The n of a bucket. */
  readonly replicas?: number | undefined
  /** Its memory usage, if it has its own `memory` budget. `most` is that budget. */
  readonly memory?: (PoolUse & { readonly most: number }) | undefined
  /** Its live keys, unless they are unknown. */
  readonly keys?: KeyCount | undefined
  /** True if a thread had no room for its counters, so that requests may be missing from them. */
  readonly isPartial?: boolean
}

export interface Reading {
  readonly status: ClusterStatus
  readonly counters: Counters
  /** The last item may have the name '', and then holds the totals of those without their own counters. */
  readonly buckets: readonly GroupReading[]
  /** The same for caches. */
  readonly caches: readonly GroupReading[]
  readonly disk: Disk | undefined
  readonly server: ServerCounts | undefined
}

export class ClusterReader {
  private readonly cluster: ClusterBase
  private readonly server: (() => ServerCounts) | undefined
  private disk: Disk | undefined
  private isRefreshingDisk = false

  constructor(cluster: AttachedCluster, server?: () => ServerCounts) {
    this.cluster = cluster as ClusterBase
    this.server = server
  }

  read(): Reading {
    this.refreshDisk()
    const { counters } = this.cluster
    const status = this.cluster.status()
    const nodes = status.nodes.map(({ node }) => node)
    const keysOf = status.nodes.every(hasCurrentCounts) ? readKeyCounts(counters, nodes) : () => undefined
    const byThread = Array.from({ length: threadsMax }, (_, thread) => counters.groupsOf(thread))
    // A bucket or cache can hold keys although nobody has used it since the cluster started.
    const stored = byThread.flat().filter((group) => group.kind === 'keys' && fieldOf(group, 'keys') > 0)
    const storedNames = stored.map(({ name }) => name).filter((name) => this.exists(name))
    const read = (kind: 'bucket' | 'cache', unused: readonly string[]): GroupReading[] => {
      const full = byThread.filter((groups) => hasGroup(groups, kind, ''))
      return groupsWith(kind, counters.groups(kind), unused).map((group) => {
        if (group.name === '') return group
        const bucket = kind === 'cache' ? cacheBucketPrefix + group.name : group.name
        const isPartial = full.some((groups) => !hasGroup(groups, kind, group.name))
        if (!this.exists(bucket)) return { ...group, isPartial }
        const replicas =
          kind === 'bucket' && isShown(bucket) ? this.cluster.inspectBucket(bucket).n : undefined
        return { ...group, isPartial, replicas, keys: keysOf(bucket), memory: this.memoryOf(bucket) }
      })
    }
    const storedCaches = storedNames.filter((name) => name.startsWith(cacheBucketPrefix))
    const idle = bucketNames(this.cluster).slice(0, limits.bucketsNamedMax)
    return {
      status,
      counters,
      buckets: read('bucket', [...idle, ...storedNames.filter(isShown)]),
      caches: read(
        'cache',
        storedCaches.map((name) => name.slice(cacheBucketPrefix.length)),
      ),
      disk: this.disk,
      server: this.server?.(),
    }
  }

  private exists(bucket: string): boolean {
    return this.cluster.creationOf(bucket) !== undefined
  }

  private memoryOf(bucket: string): GroupReading['memory'] {
    const { core } = this.cluster
    const use = core.current.memoryOf(bucket)
    return use && { ...use, most: core.current.propertiesOf(bucket).memory ?? 0 }
  }

  /** Fetches the disk usage in the background for the next reading, as a network file system may be slow. */
  private refreshDisk(): void {
    const { dir } = this.cluster.options
    if (dir === undefined || this.isRefreshingDisk) return
    this.isRefreshingDisk = true
    statfs(dir, (error: Error | null, found: StatsFs) => {
      this.isRefreshingDisk = false
      if (error !== null) return
      const { freeBytes, sizeBytes } = spaceOf(dir, found)
      this.disk = { freeBytes, sizeBytes }
    })
  }
}

/** Whether a bucket is the application's or a Redis database, rather than an internal one. */
export function isShown(name: string): boolean {
  return name !== invalidationsBucket && (isBucketName(name) || isDatabaseBucket(name))
}

/** Returns the buckets and Redis databases that the catalog knows. */
export function bucketNames(cluster: ClusterBase): string[] {
  const names = [
    ...cluster.buckets().map(({ name }) => name),
    ...cluster.givenProperties().map(([name]) => name),
  ]
  return [...new Set(names)].filter((name) => isShown(name) && cluster.creationOf(name) !== undefined)
}

/** A node that is away keeps its last key counts, and a hint means that some node is missing a write. */
function hasCurrentCounts({ state, isolated, complete, hints }: NodeStatus): boolean {
  return state === 'up' && !isolated && complete && hints === 0
}

function hasGroup(groups: readonly Group[], kind: GroupKind, name: string): boolean {
  return groups.some((group) => group.kind === kind && group.name === name)
}

/** Adds an empty group for each name in `unused` that has none, and puts the group named '' last. */
function groupsWith(kind: GroupKind, counted: readonly Group[], unused: readonly string[]): Group[] {
  const named = new Map<string, Group>()
  const rest: number[] = []
  for (const group of counted) {
    // The buckets behind caches count as "others", because caches have their own metrics.
    if (group.name !== '' && !isCacheBucket(group.name)) named.set(group.name, group)
    else for (const [field, value] of group.values.entries()) rest[field] = (rest[field] ?? 0) + value
  }
  for (const name of unused) if (!named.has(name)) named.set(name, { kind, name, values: [] })
  return [...named.values(), ...(rest.length > 0 ? [{ kind, name: '', values: rest }] : [])]
}

/** Returns the reason for the current limit on a node's background work. */
export function sliceReason(counters: Counters, node: number): (typeof sliceReasons)[number] {
  return sliceReasons[counters.get(node, 'slicesReason')] ?? 'no-requests'
}

/** The number of a cache's leading counters that classify its calls by result. */
const cacheResultFields = fieldsOf.cache.indexOf('loads')

export const callsOf = ({ values }: GroupReading): number => sum(values.slice(0, cacheResultFields))
export const hitsOf = (cache: GroupReading): number => fieldOf(cache, 'hits') + fieldOf(cache, 'staleHits')

type Field = (typeof fieldsOf)[GroupKind][number]

export function fieldOf({ kind, values }: GroupReading, name: Field): number {
  return values[(fieldsOf[kind] as readonly string[]).indexOf(name)] ?? 0
}

export function totalOf(groups: readonly Group[], name: Field): number {
  return sum(groups.map((group) => fieldOf(group, name)))
}

export function getsOf(buckets: readonly Group[]): number {
  return totalOf(buckets, 'missing') + totalOf(buckets, 'one') + conflictsOf(buckets)
}

export function conflictsOf(buckets: readonly Group[]): number {
  return totalOf(buckets, 'two') + totalOf(buckets, 'three') + totalOf(buckets, 'more')
}

export function sum(values: readonly number[]): number {
  return values.reduce((all, each) => all + each, 0)
}
