// What a client thread needs of a target. A request that can be answered at once returns its answer; any other returns a
// promise. So an operation in memory costs no promise.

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

/** What a read has found: the versions of the key, and the context for the write that replaces them. */
export interface Found {
  readonly values: readonly Uint8Array[]
  readonly context?: string | undefined
}

export interface Connection {
  /** Whether concurrent writes of a key are all kept. */
  readonly keepsSiblings: boolean
  /** False: there is nothing to check after the run. */
  readonly stores: boolean
  /** Whether it drops values to make room: then a missing key proves nothing. */
  readonly evicts: boolean
  /** How long after the run an acknowledged write may take to be seen: nodes restart, and hints travel. */
  readonly settleMs: Millis
  /** Of values that are put without one. */
  readonly ttl?: Millis | undefined
  get(key: string): Found | Promise<Found>
  /** Asks all replicas, where `get` may be answered by fewer than have the last write. */
  getFromAll?(key: string): Promise<Found>
  /** Copies the value before it returns. */
  put(
    key: string,
    value: Uint8Array,
    ttl: Millis | undefined,
    context: string | undefined,
  ): undefined | Promise<unknown>
  delete(key: string): undefined | Promise<unknown>
  /** Reads a page of about so many entries. */
  scan(entries: number): undefined | Promise<unknown>
  /** Deletes the keys of this run: those that only this connection knows, and with `scans` all that a scan finds. */
  cleanUp(scans: boolean): Promise<void>
  close(): Promise<void>
}

/** A failed request, as errors of ringspun and of Redis tell it. */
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

// A target as the calling thread sees it: opened once, named by plain data for the client threads, and closed at the end.

/** What a client thread connects to. Keys of a run begin with the prefix, so that it deletes no others. */
export type Address =
  | { readonly type: 'cluster'; readonly handle: ClusterHandle; readonly prefix: string }
  | { readonly type: 'redis'; readonly server: RedisAddress; readonly prefix: string }
  | { readonly type: 'empty' }

export interface Target {
  /** For reports. */
  readonly name: string
  /** Undefined: only the calling thread can use it. */
  readonly address: Address | undefined
  /** The cluster, where it is one of this process. */
  readonly cluster: AttachedCluster | undefined
  /** Its values end with the run, so that no key need be deleted. */
  readonly isTemporary: boolean
  /** Keys of the run begin with it. */
  readonly prefix: string
  /** From the calling thread. */
  connect(bucket: Partial<BucketProperties>): Promise<Connection>
  /** Values that the target has dropped to make room since it was opened. Call it each second: a restarted node counts anew. */
  evictions(): Promise<number>
  /** Refuses events that cannot happen there. */
  checkEvents(events: readonly LoadEvent[]): Promise<void>
  act(action: Action): Promise<void>
  close(): Promise<void>
}

export type TargetInput = string | Cluster | AttachedCluster | ClusterOptions

// The prefix of a run's keys.

export function newPrefix(): string {
  return `load:${randomBytes(5).toString('hex')}:`
}
