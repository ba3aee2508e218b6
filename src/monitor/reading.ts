// A snapshot of a cluster for the monitor. It is read entirely from shared memory, so it needs no messages
// and no node can delay it.

import { type StatsFs, statfs } from 'node:fs'
import { limits } from '../base/limits.js'
import type { AttachedCluster } from '../client/api/api.js'
import type { ClusterStatus } from '../client/api/reports.js'
import { cacheBucket, isCacheBucket } from '../client/arguments/keys.js'
import type { ClusterBase } from '../client/cluster/cluster-base.js'
import { sliceReasons } from '../runtime/background/admission.js'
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
  /** Its memory usage, if it has its own `memory` budget. `most` is that budget. */
  readonly memory?: (PoolUse & { readonly most: number }) | undefined
}

export interface Reading {
  readonly status: ClusterStatus
  readonly counters: Counters
  /** A limited number of buckets. If there are more, the last item has the name '' and holds their totals. */
  readonly buckets: readonly GroupReading[]
  /** A limited number of caches. If there are more, the last item has the name '' and holds their totals. */
  readonly caches: readonly GroupReading[]
  /** Also works for a bucket that has had no request, and therefore has no counters. */
  memoryOf(bucket: string): GroupReading['memory']
  readonly disk: Disk | undefined
  readonly server: ServerCounts | undefined
}

export class ClusterReader {
  private readonly cluster: ClusterBase
  private readonly server: (() => ServerCounts) | undefined
  private disk: Disk | undefined
  private isRefreshingDisk = false
  /** The buckets and caches reported by name so far. They stay named, so that no counter ever decreases. */
  private readonly named = { bucket: new Set<string>(), cache: new Set<string>() }

  constructor(cluster: AttachedCluster, server?: () => ServerCounts) {
    this.cluster = cluster as ClusterBase
    this.server = server
  }

  read(): Reading {
    this.refreshDisk()
    const { counters } = this.cluster
    return {
      status: this.cluster.status(),
      counters,
      buckets: this.limited('bucket', counters.groups('bucket')),
      caches: this.limited('cache', counters.groups('cache')),
      memoryOf: (name) => this.memoryOf({ kind: 'bucket', name }),
      disk: this.disk,
      server: this.server?.(),
    }
  }

  private limited(kind: 'bucket' | 'cache', all: readonly Group[]): GroupReading[] {
    const named = this.named[kind]
    const shown: GroupReading[] = []
    const rest: number[] = []
    for (const group of all) {
      // The buckets behind caches count as "others", because caches have their own metrics.
      const isNamed = group.name !== '' && !isCacheBucket(group.name)
      if (isNamed && named.size < limits.bucketsNamedMax) named.add(group.name)
      if (named.has(group.name)) shown.push({ ...group, memory: this.memoryOf(group) })
      else for (const [field, value] of group.values.entries()) rest[field] = (rest[field] ?? 0) + value
    }
    if (rest.length > 0) shown.push({ kind, name: '', values: rest })
    return shown
  }

  private memoryOf({ kind, name }: Pick<Group, 'kind' | 'name'>): GroupReading['memory'] {
    const bucket = kind === 'cache' ? cacheBucket(name) : name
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

export function sum(values: readonly number[]): number {
  return values.reduce((all, each) => all + each, 0)
}
