// Connects the caches of one thread to their invalidation logs (invalidation-log.ts).
//
// Invariant: a call that changes a cache with `home: 'all'` resolves only once its invalidation is on disk.

import { retry } from '../../base/retry.js'
import { wholeSlot } from '../../runtime/shared/invalidations.js'
import { cacheWall, now, threadClock, wall } from '../../runtime/threads/clock.js'
import type { BucketOptions } from '../api/api.js'
import type { ClusterBucket } from '../bucket/bucket.js'
import { invalidationProperties, invalidationsBucket } from '../catalog/internal-buckets.js'
import type { ClusterCore } from '../cluster/core.js'
import { valueBytesMaxOf } from '../home/value-limit.js'
import { busOf } from './host-scope.js'
import { type Invalidation, InvalidationLog, segmentTtl } from './invalidation-log.js'

interface LogCluster {
  readonly core: ClusterCore
  storedBucket<T>(name: string, options: BucketOptions<T>): ClusterBucket<T>
}

const logsOfAll = new WeakMap<ClusterCore, Map<string, InvalidationLog>>()
const durably = { dw: 1 }

/** Returns the log of a cache, and creates the bucket of all logs on first use. */
function invalidationLogOf(cluster: LogCluster, cache: string): InvalidationLog {
  const { core } = cluster
  const logs = logsOfAll.getOrInsertComputed(core, () => new Map())
  return logs.getOrInsertComputed(cache, () => {
    const bucket = cluster.storedBucket<Uint8Array>(invalidationsBucket, invalidationProperties)
    return new InvalidationLog(cache, {
      now,
      valueBytesMax: () => valueBytesMaxOf(core, invalidationsBucket),
      put: (key, segment) =>
        core.current.requests.continueCall(() =>
          bucket.putImmutable(key, segment, Math.ceil(wall()) + segmentTtl, durably),
        ),
    })
  })
}

/** Called by the first thread that opens a cache with `home: 'all'` on the current nodes. */
export function startSharing(cluster: LogCluster, cache: string): void {
  const { core } = cluster
  // This throws if the cluster has no home.
  busOf(core, 'a cache')
  invalidationLogOf(cluster, cache)
  // Existing entries may have missed invalidations: the host has not caught up yet, or ignored the log.
  core.current.caches.invalidations.raise([wholeSlot(`${cache}\0`)], 'stale', cacheWall())
}

export function sendInvalidation(
  cluster: LogCluster,
  cache: string,
  invalidation: Invalidation,
): Promise<void> {
  const policy = { deadline: now() + cluster.core.current.timeoutMs, isWrite: true }
  return retry(threadClock, policy, () => invalidationLogOf(cluster, cache).append(invalidation))
}
