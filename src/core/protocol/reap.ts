// Forgetting dead objects: tombstones and expired values. An object may be forgotten only when no store, no hint and no message
// can bring back an older version of it.
//
//   reaper --request-reap-vote--> vnodes of all nodes     do the replicas hold just this, and the others nothing?
//          <--reap-voted--
//          waits travelMsMax                              copies that were under way have arrived, or never will
//          --check-hints--> hinted handoff of all nodes   is any hint left?
//          <--hints-checked--
//          waits travelMsMax                              copies that came out of a hint have arrived, or never will
//          --reap--> vnodes of all nodes                  delete it, unless it has changed

import { limits } from '../../base/limits.js'
import type { Key, Millis } from '../../base/units.js'
import type { Timestamp } from '../versions/object.js'

/** Reaper to the vnodes of all nodes. Answered by `reap-voted`. */
export interface RequestReapVote {
  readonly type: 'request-reap-vote'
  readonly key: Key
  readonly hash: number
  /** Signature of the dead object (merkle/tree). */
  readonly high: number
  readonly low: number
  /** Its latest. The vnode gives every later write a greater one. */
  readonly stamp: Timestamp
  /** Of the reaper's ring: a vnode with another ring votes `other`. */
  readonly epoch: number
}

export interface ReapVoted {
  readonly type: 'reap-voted'
  /** held: this very object, fsynced. absent: nothing, and a deletion is fsynced. other: anything else, or in doubt. */
  readonly verdict: 'held' | 'absent' | 'other'
}

/** Reaper to the vnodes of all nodes; a vnode to itself for a leftover that a replica has. No answer. */
export interface Reap {
  readonly type: 'reap'
  readonly key: Key
  readonly hash: number
  /** Signature of the object to delete; another object under the key stays. */
  readonly high: number
  readonly low: number
}

/** Reaper to hinted handoff of all nodes. Answered by `hints-checked`. */
export interface CheckHints {
  readonly type: 'check-hints'
}

export interface HintsChecked {
  readonly type: 'hints-checked'
  /** The node keeps no hint for any owner, and the deletion of earlier ones is fsynced. */
  readonly noHints: boolean
}

/** Timer of a reaper: the next step. */
export interface ReapDue {
  readonly type: 'reap-due'
}

/** With less, a busy machine would refuse good copies as too old. */
const travelMsMin: Millis = 2_000

/** How long a copy may be under way, where dead objects are kept for `reapAfterMs`. The same on every thread of a cluster. */
export function travelMsOf(reapAfterMs: Millis): Millis {
  if (reapAfterMs === 0) return limits.travelMsMax
  return Math.min(limits.travelMsMax, Math.max(travelMsMin, reapAfterMs))
}
