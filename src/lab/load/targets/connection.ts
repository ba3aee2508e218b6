// The interface between a client thread and a target. A request that can complete synchronously returns its
// result directly, and any other returns a promise. An operation that is served from memory therefore
// allocates no promise.

import { randomBytes } from 'node:crypto'
import type { Outcome } from '../../../base/errors.js'
import type { Millis } from '../../../base/units.js'
import type {
  AttachedCluster,
  BucketProperties,
  Cluster,
  ClusterHandle,
  ClusterOptions,
} from '../../../client/api.js'
import type { RedisAddress } from '../../../server/redis-client/address.js'
import type { Action, LoadEvent } from '../events.js'

/** The result of a read: the key's versions, and the context for a write that replaces them. */
export interface Found {
  readonly values: readonly Uint8Array[]
  readonly context?: string | undefined
}

export interface Connection {
  /** Whether the target keeps all concurrent writes to a key. */
  readonly keepsSiblings: boolean
  /** Whether the target stores values. If not, there is nothing to verify after the run. */
  readonly stores: boolean
  /** Whether the target may evict values, in which case a missing key proves nothing. */
  readonly evicts: boolean
  /**
   * How long after the run an acknowledged write may take to become visible, while nodes restart and hints
   * are delivered.
   */
  readonly settleMs: Millis
  /** The default time to live, for values that are put without one. */
  readonly ttl?: Millis | undefined
  get(key: string): Found | Promise<Found>
  /** Reads from all replicas. The replicas that respond to a plain `get` may not have the last write. */
  getFromAll?(key: string): Promise<Found>
  /** Writes a value. The value is copied before the call returns. */
  put(
    key: string,
    value: Uint8Array,
    ttl: Millis | undefined,
    context: string | undefined,
  ): undefined | Promise<unknown>
  delete(key: string): undefined | Promise<unknown>
  /** Reads a page of approximately `entries` entries. */
  scan(entries: number): undefined | Promise<unknown>
  /**
   * Deletes the run's keys that only this connection knows. With `scans`, it also deletes all the run's keys
   * that a scan finds.
   */
  cleanUp(scans: boolean): Promise<void>
  close(): Promise<void>
}

/** The code and outcome of a failed request, taken from a ringspun or Redis error. */
export interface Failure {
  readonly code: string
  readonly outcome: Outcome
}

export function failureOf(error: unknown): Failure {
  const { code, outcome } = (error ?? {}) as Partial<Failure>
  return {
    code: typeof code === 'string' ? code : 'unknown',
    outcome: outcome === 'refused' ? 'refused' : 'indeterminate',
  }
}

// The calling thread opens a target once, passes its address to the client threads as plain data, and closes
// it at the end of the run.

/**
 * The address to which a client thread connects. All keys of a run start with `prefix`, so cleanup deletes no
 * others.
 */
export type Address =
  | { readonly type: 'cluster'; readonly handle: ClusterHandle; readonly prefix: string }
  | { readonly type: 'redis'; readonly server: RedisAddress; readonly prefix: string }
  | { readonly type: 'empty' }

export interface Target {
  /** The name shown in reports. */
  readonly name: string
  /** Undefined if only the calling thread can use the target. */
  readonly address: Address | undefined
  /** The cluster, if it is in this process. */
  readonly cluster: AttachedCluster | undefined
  /** Whether the target's data is discarded after the run, so that no keys need to be deleted. */
  readonly isTemporary: boolean
  /** The prefix of all keys of the run. */
  readonly prefix: string
  /** Connects from the calling thread. */
  connect(bucket: Partial<BucketProperties>): Promise<Connection>
  /**
   * Returns the number of evictions since the target was opened. Call it every second, because a node's
   * counter is reset when it restarts.
   */
  evictions(): Promise<number>
  /** Rejects events that this target cannot execute. */
  checkEvents(events: readonly LoadEvent[]): Promise<void>
  act(action: Action): Promise<void>
  close(): Promise<void>
}

export type TargetInput = string | Cluster | AttachedCluster | ClusterOptions

// Creates a random prefix for the keys of a run.

export function newPrefix(): string {
  return `load:${randomBytes(5).toString('hex')}:`
}
