// What a sync remembers between two messages.

import type { Key, Millis, NodeId, RequestId } from '../../../base/units.js'
import type { Address } from '../../../core/protocol/address.js'
import type { Listing, Sync, SyncReport } from '../../../core/protocol/sync.js'

/** A sync, and its requester: anti-entropy, a gateway, or this vnode itself while it catches up. */
export interface SyncWanted {
  readonly sync: Sync
  readonly requester: Address
  readonly request: RequestId
}

/** An object that differs. It is fetched from the peer, stored here, then pushed to the peer. */
export interface SyncObject {
  readonly type: 'sync-object'
  readonly key: Key
  readonly hash: number
  /** Signature of the peer's version; 0 and 0 when the peer has none. */
  readonly high: number
  readonly low: number
  stage: 'fetching' | 'storing' | 'pushing'
}

export interface SyncRun {
  readonly wanted: SyncWanted
  readonly peer: NodeId
  /** The peer's life in which the sync began. */
  readonly generation: number
  /** The open request for hashes or a listing, 0 for none. */
  request: RequestId
  readonly begunAt: Millis
  /** When the peer was asked last. */
  askedAt: Millis
  /** When a silent peer is given up; 0 before the first request. */
  timerAt: Millis
  stage: 'comparing-trees' | 'pausing' | 'comparing-again' | 'listing' | 'exchanging'
  /** End of the pause. */
  resumesAt: Millis
  /** Only objects with at least so many copies: both nodes hold those. */
  readonly copiesMin: number
  /** Leaves that differ, and the tree nodes above those that were compared. */
  leaves: readonly number[]
  parents: readonly number[]
  /** The hashes of these leaves before the pause. */
  first: { readonly own: readonly number[]; readonly theirs: readonly number[] } | undefined
  /** True while only recently written keys are listed (compare-recent.ts), and how often that was tried. */
  isRecent: boolean
  recentTries: number
  /** The next page of both listings has keys greater than this. */
  after: string
  /** All keys up to this one have been compared and exchanged. */
  doneUpTo: string
  /** The run continues an interrupted one, so `sums` lacks the first pages. */
  readonly isResumed: boolean
  /** The read of the own listing, 0 for none. */
  ownRequest: RequestId
  own: Listing | undefined
  theirs: Listing | undefined
  /** When the listing began. Leaves that were written since are not the sum of the listed signatures. */
  listedSince: Millis
  /** Of own signatures, by leaf and number of copies (`LeafSums`). */
  readonly sums: Map<number, { high: number; low: number }>
  /** Objects of the current page that differ, and how many of them are on their way. */
  readonly queue: SyncObject[]
  inFlight: number
  /** For the report. */
  readonly counts: { -readonly [count in Exclude<keyof SyncReport, 'keys'>]: number }
  readonly keys: Key[]
}
