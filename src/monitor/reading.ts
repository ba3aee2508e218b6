// What the monitor reads of a cluster at one instant, all of it from shared memory: no message is sent, and no node can delay it.

import { type StatsFs, statfs } from 'node:fs'
import { limits } from '../base/limits.js'
import type { AttachedCluster } from '../client/api.js'
import type { ClusterStatus } from '../client/api-reports.js'
import { cacheBucket, isCacheBucket } from '../client/keys.js'
import type { WithCounters } from '../client/operator/status.js'
import { sliceReasons } from '../runtime/background/admission.js'
import type { Counters, Group, GroupKind } from '../runtime/shared/counters.js'
import type { PoolUse } from '../storage/buffer/pools.js'

/** What a server counts of its connections. */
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

/** What is counted for a bucket or a cache. */
export interface Measured extends Group {
  /** Undefined unless it has a `memory` of its own, which is `most`. */
  readonly memory?: (PoolUse & { readonly most: number }) | undefined
}

export interface Reading {
  readonly status: ClusterStatus
  readonly counters: Counters
  /** A limited number of buckets. The last one, with the name '', has the sums of all others, if there are any. */
  readonly buckets: readonly Measured[]
  /** The same for caches. */
  readonly caches: readonly Measured[]
  readonly disk: Disk | undefined
  readonly server: ServerCounts | undefined
}

export class ClusterReader {
  private readonly cluster: AttachedCluster & WithCounters
  private readonly server: (() => ServerCounts) | undefined
  private disk: Disk | undefined
  private isDiskAsked = false
  /** Buckets and caches that have been shown by name go on to be: a counter must not get smaller. */
  private readonly named = { bucket: new Set<string>(), cache: new Set<string>() }

  constructor(cluster: AttachedCluster, server?: () => ServerCounts) {
    this.cluster = cluster as AttachedCluster & WithCounters
    this.server = server
  }

  read(): Reading {
    this.askDisk()
    const { counters } = this.cluster
    return {
      status: this.cluster.status(),
      counters,
      buckets: this.limited('bucket', counters.groups('bucket')),
      caches: this.limited('cache', counters.groups('cache')),
      disk: this.disk,
      server: this.server?.(),
    }
  }

  private limited(kind: GroupKind, all: readonly Group[]): Measured[] {
    const named = this.named[kind]
    const shown: Measured[] = []
    const rest: number[] = []
    for (const group of all) {
      // What caches store counts among the others: they have figures of their own.
      const isNamed = group.name !== '' && !isCacheBucket(group.name)
      if (isNamed && named.size < limits.bucketsNamedMax) named.add(group.name)
      if (named.has(group.name)) shown.push({ ...group, memory: this.memoryOf(group) })
      else for (const [field, value] of group.values.entries()) rest[field] = (rest[field] ?? 0) + value
    }
    if (rest.length > 0) shown.push({ kind, name: '', values: rest })
    return shown
  }

  private memoryOf({ kind, name }: Group): Measured['memory'] {
    const bucket = kind === 'cache' ? cacheBucket(name) : name
    const { core } = this.cluster
    const use = core.memoryOf(bucket)
    return use && { ...use, most: core.propertiesOf(bucket).memory ?? 0 }
  }

  /** The answer is for the next reading: a file system over a network may be slow. */
  private askDisk(): void {
    const { dir } = this.cluster.options
    if (dir === undefined || this.isDiskAsked) return
    this.isDiskAsked = true
    statfs(dir, (error: Error | null, found: StatsFs) => {
      this.isDiskAsked = false
      if (error !== null) return
      this.disk = { freeBytes: found.bavail * found.bsize, sizeBytes: found.blocks * found.bsize }
    })
  }
}

/** Why a node's background work is limited, or is not. */
export function sliceReason(counters: Counters, node: number): (typeof sliceReasons)[number] {
  return sliceReasons[counters.get(node, 'slicesReason')] ?? 'no-requests'
}
