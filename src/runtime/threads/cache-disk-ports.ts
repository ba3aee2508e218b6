// Connects a node's limits for kept caches (cache-disk/) to the file system and to shared memory.

import { cacheBucketPrefix } from '../../base/internal-key.js'
import type { Compaction } from '../../storage/compaction.js'
import { diskSpace } from '../../storage/free-space.js'
import type { CacheDiskPorts } from '../ports.js'
import { CacheOptionsTable } from '../shared/cache-options.js'
import type { StatusTable } from '../shared/status-table.js'
import type { SharedState } from './shared-state.js'

export function cacheDiskPorts(
  dir: string,
  shared: SharedState,
  status: StatusTable,
  compaction: Compaction | undefined,
): CacheDiskPorts {
  const options = new CacheOptionsTable(shared.cacheOptions)
  const entries = new Map<string, number>()
  return {
    budgetOf(bucket) {
      const entry = entries.get(bucket) ?? options.find(bucket.slice(cacheBucketPrefix.length))
      if (entry === undefined) return Number.POSITIVE_INFINITY
      entries.set(bucket, entry)
      return options.get(entry, 'disk') || Number.POSITIVE_INFINITY
    },
    measure(done) {
      // Some network file systems report a size of 0.
      diskSpace(dir).then(
        (space) => done(space.sizeBytes > 0 ? space : undefined),
        () => done(undefined),
      )
    },
    // A node's counters outlive its thread, and a node that has left the ring runs until it has no leftovers.
    hasNoLeftovers: ({ nodes, epoch }) =>
      [...nodes, ...status.runningNodes().map(({ node }) => node)].every(
        (node) =>
          status.counter(node, 'ringEpoch') === epoch && status.counter(node, 'partitionsToDelete') === 0,
      ),
    reclaim: (garbageBytes, done) =>
      void (compaction?.reclaim(garbageBytes) ?? Promise.resolve(false)).then(done),
  }
}
