// The messages and keys for hints (Dynamo 4.6). A hint's owner is the primary that missed the write. Its
// keeper is the node that stores the write for the owner, separately from its own objects. The keeper is a
// fallback, or another primary if there is no fallback. Each node has one hinted handoff actor, which stores
// and delivers all of that node's hints.
//
//     The owner misses a write:     coordinator | gateway --store-hint--> hinted handoff of the keeper
//                                                         <--replicated | replicate-failed--
//     The owner is healthy again:   hinted handoff --replicate--> vnode of the owner
//                                                  <--replicated--       then the keeper deletes the hint
//     A read while it is down:      gateway --fetch-hint--> hinted handoff
//                                           <--hint-fetched | fetch-failed--
//     A listing or a range:         gateway --fetch-hint-page | fetch-hint-entries--> dispatcher

import { bucketOf } from '../../base/internal-key.js'
import type { Key, NodeId } from '../../base/units.js'
import type { Scan } from './pages.js'
import type { EntriesQuery } from './range.js'
import type { Level, Put } from './write.js'

/**
 * Coordinator or gateway to hinted handoff: store this write for `owner`, merging it with any earlier hint
 * for the key. The response is `replicated` or `replicate-failed`.
 */
export interface StoreHint {
  readonly type: 'store-hint'
  readonly owner: NodeId
  readonly key: Key
  readonly hash: number
  readonly object: Uint8Array
  /** How durable the hint must be before it is acknowledged. */
  readonly level: Level
  /**
   * Whether the write would miss its quorum without this hint. If so, the hint is stored regardless of the
   * size and age limits.
   */
  readonly neededForQuorum: boolean
}

/** Creates a hint that no quorum waits for. */
export function backgroundHint(owner: NodeId, { key, hash }: Put, object: Uint8Array): StoreHint {
  return { type: 'store-hint', owner, key, hash, object, level: 'memory', neededForQuorum: false }
}

/** Gateway to hinted handoff, during a read. The response is `hint-fetched` or `fetch-failed`. */
export interface FetchHint {
  readonly type: 'fetch-hint'
  readonly owner: NodeId
  readonly key: Key
  readonly hash: number
}

export interface HintFetched {
  readonly type: 'hint-fetched'
  readonly owner: NodeId
  /** Undefined if there is no hint. The key may still exist, as the owner may have an earlier version. */
  readonly object: Uint8Array | undefined
}

/** Gateway to a keeper's dispatcher, during a listing. The response is `page-fetched` or `page-failed`. */
export interface FetchHintPage extends Pick<Scan, 'partition' | 'prefix' | 'after' | 'begunAt'> {
  readonly type: 'fetch-hint-page'
  readonly owner: NodeId
}

/** Gateway to a keeper's dispatcher, for a range. The response is `entries-fetched` or `entries-failed`. */
export interface FetchHintEntries extends EntriesQuery {
  readonly type: 'fetch-hint-entries'
  readonly owner: NodeId
}

/** Hinted handoff's timer for delivering hints to healthy owners. */
export interface HintsDue {
  readonly type: 'hints-due'
}

/** Operator to hinted handoff: pause or resume delivery to this owner. There is no response. */
export interface PauseHints {
  readonly type: 'pause-hints'
  readonly owner: NodeId
  readonly paused: boolean
}

/**
 * Operator to hinted handoff: delete the hints for this owner, which will be missing these writes until
 * anti-entropy repairs it. Unreadable hints are kept. There is no response.
 */
export interface DropHints {
  readonly type: 'drop-hints'
  readonly owner: NodeId
}

/** The first character of a hint's key. No bucket name starts with it, so hints never appear in listings. */
const mark = '\0'
export const hintByte = 0

/**
 * The owner ID reserved for hints for other hosts, which a future version may store. This version stores
 * none, and refuses to open a store that has any.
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

/** Returns the key of the write that the hint holds. */
export function keyOfHint(hint: Key): Key {
  return hint.slice(2) as Key
}

/** Returns the bucket of an object or a hint. */
export function bucketOfStored(key: Key): string {
  return bucketOf(isHintKey(key) ? keyOfHint(key) : key)
}
