// Creates the replicator, and the decider of exact buckets. Only clusters with a home load this module and
// its dependencies.

import { invalidationsBucket } from '../../client/catalog/internal-buckets.js'
import type { LocalCopies } from '../../replication/home.js'
import type { ReplicatorOptions } from '../../replication/parts.js'
import { Replicator } from '../../replication/replicator.js'
import { ExactCopies } from './exact/copies.js'
import { HomeDecider } from './exact/decider.js'
import type { ClusterCopies } from './local-copies.js'

/** `options.local` serves the ordinary buckets, and `copies` the exact ones. */
export function createReplicator(
  options: ReplicatorOptions,
  copies: ClusterCopies,
  mismatched: () => void,
): { replicator: Replicator; decider: HomeDecider } {
  const isMismatched = (bucket: string): boolean => decider.kinds.mismatchOf(bucket) !== undefined
  const local = new ExactCopies(withoutDataTypes(options.local, options.log), copies, isMismatched)
  // An offline host must still learn of an invalidation whose segment has expired.
  const isRetained = (key: string) => key.startsWith(`${invalidationsBucket}\0`)
  const replicator = new Replicator({ ...options, local, isRetained })
  const buckets = { names: () => copies.homedBuckets(), isExact: (name: string) => copies.isExact(name) }
  const decider = new HomeDecider(replicator.parts, { ...buckets, mismatched }, (key) => local.readCopy(key))
  return { replicator, decider }
}

/**
 * Wraps the local copies to hide counters, maps and sets, which other hosts could not accept. A bucket may
 * still have some from before it got its home.
 */
export function withoutDataTypes(copies: LocalCopies, log: ReplicatorOptions['log']): LocalCopies {
  const logged = new Set<string>()
  return {
    follow: (wrote, missed) => copies.follow(wrote, missed),
    walk: (since) => copies.walk(since),
    keepFrom: (stamp) => copies.keepFrom(stamp),
    areRequestsLate: () => copies.areRequestsLate(),
    merge: (key, object) => copies.merge(key, object),
    async read(key) {
      const object = await copies.read(key)
      if (object === undefined || object.siblings.every(({ type }) => type === undefined)) return object
      const bucket = key.slice(0, key.indexOf('\0'))
      if (!logged.has(bucket))
        log('warn', `home: the counters, maps and sets of bucket ${bucket} are not replicated to other hosts`)
      logged.add(bucket)
      return undefined
    },
  }
}
