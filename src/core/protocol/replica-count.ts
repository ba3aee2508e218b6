// The messages that follow a change of a bucket's `n`. Each object carries its own replica count
// (versions/mode), which anti-entropy and handoff rely on, so objects stored with another count must be
// updated.
//
//     client --copies-changed--> anti-entropy of each node     when a node starts, or a bucket's n changes
//     anti-entropy --raise-copies--> local vnodes              per object; syncs then fill the new replicas

import type { Key } from '../../base/units.js'

/** Client to the anti-entropy actor of each node. There is no response. */
export interface ReplicaCountsChanged {
  readonly type: 'copies-changed'
  /** The n of every bucket that is not in `nByBucket`. */
  readonly defaultN: number
  /** The n of each bucket, by its stored name. Caches are omitted, because they always have one replica. */
  readonly nByBucket: readonly (readonly [string, number])[]
}

/** Anti-entropy to a local vnode, with no response: update this key's replica count to `copies`. */
export interface UpdateReplicaCount {
  readonly type: 'raise-copies'
  readonly key: Key
  readonly hash: number
  readonly copies: number
}

/** Anti-entropy's timer for scanning for objects whose replica count is outdated. */
export interface UpdateReplicaCountDue {
  readonly type: 'raise-copies-due'
}
