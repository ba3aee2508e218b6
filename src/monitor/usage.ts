// Finds out which features an application uses, so that the dashboard describes only those.
//
// Invariant: the buckets that implement caches are never reported as the application's buckets.

import { cacheBucketPrefix } from '../base/internal-key.js'
import type { BucketProperties } from '../client/api/api.js'
import type { ClusterBase } from '../client/cluster/cluster-base.js'
import { bucketNames, type GroupReading, isShown, type Reading, totalOf } from './reading.js'

export interface Usage {
  /** The counters of the application's buckets. The name '' stands for those without their own counters. */
  readonly buckets: readonly GroupReading[]
  /** The properties of each bucket that exists, including idle ones. */
  readonly existing: readonly (BucketProperties & { readonly name: string })[]
  /** The writes of all caches minus their loads. It decreases when a loaded value is not stored. */
  readonly cacheWrites: number
  readonly has: Readonly<Record<'buckets' | 'caches' | 'replicas' | 'siblings' | 'home', boolean>>
}

export function usageOf(cluster: ClusterBase, { counters, buckets, caches, status }: Reading): Usage {
  const groups = counters.groups('bucket')
  const used = buckets.filter(({ replicas }) => replicas !== undefined).map(({ name }) => name)
  const names = new Set([...used, ...bucketNames(cluster)])
  const existing = [...names].map((name) => ({ name, ...cluster.inspectBucket(name) }))
  const isCounted = (name: string) => (name === '' ? existing.length > 0 : isShown(name))
  const holdsEntries = (name: string) => (name === '' ? !isCounted(name) : name.startsWith(cacheBucketPrefix))
  const entries = groups.filter(({ name }) => holdsEntries(name))
  return {
    buckets: groups.filter(({ name }) => isCounted(name)),
    existing,
    // Storing a loaded value belongs to a call that already counts as a read.
    cacheWrites: totalOf(entries, 'writes') - totalOf(caches, 'loads') + totalOf(caches, 'loadFailures'),
    has: {
      buckets: existing.length > 0,
      caches: caches.length > 0,
      replicas: existing.some(({ n }) => n > 1),
      siblings: existing.some(({ conflicts }) => conflicts === 'siblings'),
      home: status.home !== undefined,
    },
  }
}

/** Returns a phrase such as "3 replicas per bucket key, 1 per cache entry". */
export function describeReplicas({ existing, has }: Usage): string {
  if (!has.buckets) return has.caches ? '1 replica per cache entry' : 'no bucket or cache yet'
  const counts = [...new Set(existing.map(({ n }) => n))].sort((a, b) => a - b)
  const range = counts.length === 1 ? counts[0] : `${counts[0]} to ${counts.at(-1)}`
  return `${range} ${has.replicas ? 'replicas' : 'replica'} per bucket key${has.caches ? ', 1 per cache entry' : ''}`
}
