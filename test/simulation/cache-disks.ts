// The limits of kept caches in a simulated world, and the check of the sizes that a node has counted.

import { bucketOf } from '../../dist/base/internal-key.js'
import type { Millis } from '../../dist/base/units.js'
import type { Ring } from '../../dist/core/ring/ring.js'
import type { SimNode } from '../../dist/lab/sim/node.js'
import { objectsOf } from '../../dist/lab/sim/recount.js'
import type { World } from '../../dist/lab/sim/world.js'
import { entrySizeOf } from '../../dist/runtime/cache-disk/cache-entry.js'
import type { CacheDiskPorts } from '../../dist/runtime/ports.js'
import type { DiskSpace } from '../../dist/storage/free-space.js'

const reclaimMs: Millis = 10

export class SimCacheDisks {
  /** The budget of each cache's bucket, across all nodes. */
  readonly budgets = new Map<string, number>()
  /** The space that the file system reports. By default, it reports none. */
  space: DiskSpace | undefined
  /** The number of times that a node has asked its store to return space. */
  reclaims = 0

  /** Returns the ports for the node's current incarnation. */
  portsOf(world: World, node: SimNode): CacheDiskPorts {
    const { startCount } = node
    const later = (delay: Millis, run: () => void) =>
      world.scheduleFor(node.node, delay, () => {
        if (node.alive && node.startCount === startCount) run()
      })
    return {
      budgetOf: (bucket) => this.budgets.get(bucket) ?? Number.POSITIVE_INFINITY,
      measure: (done) => later(0, () => done(this.space)),
      hasNoLeftovers: (ring) => hasNoLeftovers(world, ring),
      reclaim: (_garbageBytes, done) => {
        this.reclaims++
        later(reclaimMs, () => done(true))
      },
    }
  }
}

/** A node that is down may have leftovers. */
export function hasNoLeftovers({ nodes }: World, { epoch }: Ring): boolean {
  return [...nodes.values()].every(
    ({ dispatcher }) =>
      dispatcher?.cluster.ringEpoch === epoch && dispatcher.vnodes.partitionsToClean.length === 0,
  )
}

/** Returns the true size of a cache's durable entries on a node. */
export function cacheBytesOf(node: SimNode, bucket: string): number {
  let bytes = 0
  for (const [key, object] of objectsOf(node))
    if (bucketOf(key) === bucket) bytes += entrySizeOf(key, object)?.bytes ?? 0
  return bytes
}

/** Describes the difference, if the node has counted the cache and its count is wrong. */
export function wrongCacheSize(node: SimNode, bucket: string): string | undefined {
  const usage = node.dispatcher?.engine.cacheDisk?.usage
  const cache = usage?.byBucket.get(bucket)
  if (cache === undefined || !usage?.isCounted(cache)) return undefined
  const bytes = cacheBytesOf(node, bucket)
  if (bytes === cache.storedBytes) return undefined
  return `node ${node.node} counts ${cache.storedBytes} bytes of ${bucket}, but has ${bytes}`
}
