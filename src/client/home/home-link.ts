// The interface through which one thread's buckets use the cluster's home. The owning thread runs the
// replicator (host-home.ts), and other threads forward their calls to it (attach/attachment.ts).

import type { Millis } from '../../base/units.js'
import type { HomedKey } from '../../replication/home.js'
import type { HomeStatus } from '../api/reports.js'
import type { Secret } from '../bucket/context-token.js'
import type { BusLink, BusState } from '../bus/bus-link.js'
import type { ExactRequest, ExactResponse } from './exact/route.js'

/** The home's state that changes while the cluster is open. */
export interface HomeState {
  readonly status: HomeStatus
  /** The largest entry that the home accepts, in bytes, or 0 if this host has not connected yet. */
  readonly entryBytesMax: number
  /** The buckets with a home that have caught up. A holder of an earlier release sends neither field. */
  readonly served?: readonly string[]
  readonly closeTimeoutMs?: number
  /** The previous release's holder omits this. */
  readonly isStarting?: boolean
  readonly bus: BusState
}

/** The response to a process that is closing. */
export interface Departed {
  readonly status: HomeStatus
  /** Set if this was the last process, and writes remain that the home is missing. */
  readonly warning: string | undefined
}

export interface HomeLink {
  /** The secret that signs contexts which are valid on all hosts. */
  readonly secret: Secret
  readonly bus: BusLink
  readonly entryBytesMax: number
  /** Resolves when the home has every version of the key that this host had at the time of the call. */
  whenUploaded(key: HomedKey): Promise<unknown>
  /** Resolves when this host has every version of the key that the home had at the time of the call. */
  refresh(key: HomedKey): Promise<unknown>
  /** Lets the home decide a request of an exact bucket. */
  decide(request: ExactRequest, deadline: Millis): Promise<ExactResponse>
  /** Whether a bucket with a home has caught up, so that the application may use it. */
  serves(bucket: string): boolean
  /** Whether the host is in its first catch-up, during which it may not even know all the buckets. */
  isStarting(): boolean
  status(): HomeStatus
}
