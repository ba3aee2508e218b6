// The interface through which one thread's buckets use the cluster's home. The owning thread runs the
// replicator (host-home.ts), and other threads forward their calls to it (attach/attachment.ts).

import type { HomedKey } from '../../replication/home.js'
import type { HomeStatus } from '../api/reports.js'
import type { Secret } from '../bucket/context-token.js'

/** The home's state that changes while the cluster is open. */
export interface HomeState {
  readonly status: HomeStatus
  /** The largest entry that the home accepts, in bytes, or 0 if this host has not connected yet. */
  readonly entryBytesMax: number
}

export interface HomeLink {
  /** The secret that signs contexts which are valid on all hosts. */
  readonly secret: Secret
  readonly entryBytesMax: number
  /** Resolves when the home has every version of the key that this host had at the time of the call. */
  whenUploaded(key: HomedKey): Promise<unknown>
  /** Resolves when this host has every version of the key that the home had at the time of the call. */
  refresh(key: HomedKey): Promise<unknown>
  status(): HomeStatus
}
