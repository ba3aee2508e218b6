// Makes the carrier. Only clusters with a home load this module, and all that it needs.

import type { LocalCopies } from '../../replication/home.js'
import type { ReplicatorOptions } from '../../replication/parts.js'
import { Replicator } from '../../replication/replicator.js'

export function createReplicator(options: ReplicatorOptions): Replicator {
  return new Replicator({ ...options, local: toldCopies(options.local, options.log) })
}

/** Without counters, maps and sets, which a bucket may have from before it got its home: no other host could take them. */
function toldCopies(copies: LocalCopies, log: ReplicatorOptions['log']): LocalCopies {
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
