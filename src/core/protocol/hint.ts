// Hints, Dynamo 4.6. The owner of a hint is the primary that has missed a write. The keeper of the hint is the node that stores the
// write for it, apart from its own objects: a fallback, or another primary where there is no fallback. Each node has one
// hinted-handoff actor, which keeps and delivers all hints of the node.
//
//   A write misses its owner:     coordinator | gateway --store-hint--> hinted handoff of the keeper
//                                                       <--replicated | replicate-failed--
//   The owner is healthy again:   hinted handoff --replicate--> vnode of the owner
//                                                <--replicated--       then the keeper deletes the hint
//   A read while it is away:      gateway --fetch-hint--> hinted handoff
//                                         <--hint-fetched | fetch-failed--

import type { Key, NodeId } from '../../base/units.js'
import type { Level } from './write.js'

/**
 * Coordinator or gateway to hinted handoff: keep this write for `owner`. It merges with an earlier hint for the key. Answered by
 * `replicated` or `replicate-failed`.
 */
export interface StoreHint {
  readonly type: 'store-hint'
  readonly owner: NodeId
  readonly key: Key
  readonly hash: number
  readonly object: Uint8Array
  /** How durable the hint must be before it is acknowledged. */
  readonly level: Level
  /** The write misses its quorum without this hint: it is kept beyond the limits of size and age. */
  readonly neededForQuorum: boolean
}

/** Gateway to hinted handoff, for a read. Answered by `hint-fetched` or `fetch-failed`. */
export interface FetchHint {
  readonly type: 'fetch-hint'
  readonly owner: NodeId
  readonly key: Key
  readonly hash: number
}

export interface HintFetched {
  readonly type: 'hint-fetched'
  readonly owner: NodeId
  /** Undefined without a hint. The key may exist all the same: its owner may have an earlier version. */
  readonly object: Uint8Array | undefined
}

/** Timer of hinted handoff: deliver hints to the owners that are healthy. */
export interface HintsDue {
  readonly type: 'hints-due'
}

/** Operator to hinted handoff: stop delivering to this owner, or resume. No answer. */
export interface PauseHints {
  readonly type: 'pause-hints'
  readonly owner: NodeId
  readonly paused: boolean
}

/**
 * Operator to hinted handoff: delete the hints for this owner. It lacks these writes until anti-entropy repairs it. Hints that
 * cannot be read stay. No answer.
 */
export interface DropHints {
  readonly type: 'drop-hints'
  readonly owner: NodeId
}

/** First character of the key of a hint. No bucket's name begins with it, so no listing meets one. */
const mark = '\0'
export const hintByte = 0

/**
 * The owner of hints for other hosts, which a later version may store. This version stores none, and refuses to open a store that
 * has some.
 */
export const hostsOwner: NodeId = 254

/** The key under which a hint is stored. It belongs to no bucket. */
export function hintKey(owner: NodeId, key: Key): Key {
  return (mark + String.fromCharCode(owner) + key) as Key
}

export function isHintKey(key: Key): boolean {
  return key.charCodeAt(0) === hintByte
}

export function ownerOfHint(hint: Key): NodeId {
  return hint.charCodeAt(1)
}

/** The key of the write that the hint holds. */
export function keyOfHint(hint: Key): Key {
  return hint.slice(2) as Key
}
