// The interface between a client thread and a target. Requests deliver their results to a receiver, because a
// promise for each would limit the generator's throughput. The receiver may be called synchronously.

import { randomBytes } from 'node:crypto'
import type { Outcome } from '../../../base/errors.js'
import type { Millis } from '../../../base/units.js'
import type {
  AttachedCluster,
  BucketProperties,
  Cluster,
  ClusterHandle,
  ClusterOptions,
} from '../../../client/api/api.js'
import type { NodeStatus } from '../../../client/api/reports.js'
import type { SharedClusterOptions } from '../../../processes/api.js'
import type { RedisAddress } from '../../../redis-client/address.js'
import type { Receiver } from '../../../redis-client/pipe.js'
import type { Action, LoadEvent } from '../events.js'
import type { MeasuredBucket, ServerReport } from '../report.js'
import type { Command } from '../workload.js'

/** The result of a read: the key's versions, and the context for a write that replaces them. */
export interface Found {
  readonly values: readonly Uint8Array[]
  readonly context?: string | undefined
}

/** The result of a read-through. It is a miss if the call has waited for any client's loader. */
export interface Loaded extends Found {
  readonly isHit: boolean
}

/** Computes a key's new value from its versions, and leaves them unchanged. */
export type Change = (values: readonly Uint8Array[]) => Uint8Array

/** An entry of a scan. If the target lists only keys, the caller reads the values. */
export interface Scanned {
  readonly key: string
  readonly values?: readonly Uint8Array[]
}

/** The promises of a target, against which its reads are checked. */
export interface Guarantees {
  /**
   * When a read sees every write that was acknowledged before it started: always ('linearizable'), while all
   * nodes are healthy ('quorum'), or only after the target has settled ('eventual').
   */
  readonly consistency: 'linearizable' | 'quorum' | 'eventual'
  /** Whether the target keeps all concurrent writes to a key. */
  readonly keepsSiblings: boolean
  /** If the target orders writes by timestamps, the earlier of two writes within this time may win. */
  readonly clockToleranceMs: Millis
  readonly evicts: boolean
  /** Whether the target may drop any value without counting an eviction, so that no miss is a fault. */
  readonly allowsMisses?: boolean
  /** How long after the run a write may take to become visible, while nodes restart and deliver hints. */
  readonly settleMs: Millis
}

/** Returns the guarantees of a ringspun bucket, as stated in docs/reference/guarantees.md. */
export function guaranteesOf(bucket: Omit<BucketProperties, 'dw' | 'clockEntries' | 'ttl'>): Guarantees {
  const { exact, n, r, w, conflicts, durability } = bucket
  return {
    consistency: exact ? 'linearizable' : r + w > n ? 'quorum' : 'eventual',
    keepsSiblings: conflicts === 'siblings',
    clockToleranceMs: exact || conflicts === 'siblings' ? 0 : 5,
    evicts: durability === 'memory',
    settleMs: 30_000,
  }
}

export interface Connection {
  readonly guarantees: Guarantees
  /** Whether the target stores values. If not, there is nothing to verify. */
  readonly stores: boolean
  /** The properties of the bucket, if the target is a ringspun cluster or server. */
  readonly properties?: MeasuredBucket | undefined
  /** The client's own cluster object, if the target has one. A custom workload's functions receive it. */
  readonly cluster?: AttachedCluster
  get(key: string, receiver: Receiver<Found>): void
  /** Reads from all replicas. The replicas that respond to a plain `get` may not have the last write. */
  getFromAll?(key: string): Promise<Found>
  /** Reads through a cache that calls `load` itself, possibly after it has responded with a hit. */
  readonly getOrLoad?:
    | ((
        key: string,
        ttl: Millis | undefined,
        load: () => Promise<Uint8Array>,
        receiver: Receiver<Loaded>,
      ) => void)
    | undefined
  /** Writes a value. The value is copied before the call returns. */
  put(
    key: string,
    value: Uint8Array,
    ttl: Millis | undefined,
    context: string | undefined,
    receiver: Receiver<unknown>,
  ): void
  delete(key: string, receiver: Receiver<unknown>): void
  /**
   * Updates a key atomically, as `bucket.update` does. `change` is called again only if its last result was
   * not stored. Undefined if the target has no such call.
   */
  update?(key: string, change: Change): Promise<unknown>
  /** Sends an arbitrary Redis command. Undefined if the target does not speak the Redis protocol. */
  command?(command: Command, receiver: Receiver<unknown>): void
  /** Reads a page of approximately `entries` entries. */
  scan(entries: number): undefined | Promise<readonly Scanned[]>
  /** Whether any one of the target's servers has been unresponsive since `time`. */
  isUnresponsiveSince?(time: Millis): boolean
  /**
   * Deletes the run's keys that only this connection knows. With `scans`, it also deletes all the run's keys
   * that a scan finds, and returns their number.
   */
  cleanUp(scans: boolean): Promise<number>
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

/** A client thread's target address. All keys of a run start with `prefix`, so cleanup deletes no others. */
export type Address =
  | ({ readonly type: 'cluster'; readonly handle: ClusterHandle } & Placement)
  | ({ readonly type: 'shared'; readonly options: SharedClusterOptions } & Placement)
  | RedisTargetAddress
  | CacheAddress
  | { readonly type: 'empty' }

/** The names that belong to a run in a directory (run-scope.ts). */
export interface Scope {
  /** The start of every name, such as `load.0:`. */
  readonly name: string
  /** The start of every transaction ID. It is new in each run, because receipts outlive the buckets. */
  readonly run: string
  /** Set in an application's directory, whose own defaults must stay: the defaults of the run's buckets. */
  readonly defaults?: Partial<BucketProperties> | undefined
}

/** Where a run keeps its data in a cluster. */
export interface Placement {
  readonly prefix: string
  /** Undefined if the workload may use any name, because the cluster is temporary or the caller's own. */
  readonly scope?: Scope | undefined
}

export interface CacheAddress {
  readonly type: 'cache'
  readonly options: SharedClusterOptions
  /** The cache's memory budget in bytes. */
  readonly budget: number
}

export interface RedisTargetAddress {
  readonly type: 'redis'
  readonly server: RedisAddress
  readonly prefix: string
  readonly isRingspun: boolean
  readonly canScan: boolean
}

/** A period on the clock that all threads share. */
export interface Period {
  readonly from: Millis
  readonly until: Millis
}

/** A period in which a server may have lost keys without counting them as evicted. */
export interface Incident extends Period {
  readonly reason: string
  /** Whether the server may have evicted more keys in this period than the generator knows. */
  readonly hidesEvictions: boolean
}

/** The record of one server, against which the disappearances of its keys are judged. */
export interface EvictionRecord {
  /** Whether the server may have held this key of the run at any time. */
  mayHold(key: string): boolean
  /** False if the server's policy spares the keys that have no expiry. */
  readonly evictsAnyKey: boolean
  /** The periods with evictions, in order. */
  readonly evictions: readonly (Period & { readonly count: number })[]
  readonly incidents: readonly Incident[]
}

/** The events on the target since it was opened that can explain an anomaly. */
export interface Observations {
  readonly evictions: number
  /** Whether a ringspun node was seen to be down or slow, or to hold hints. */
  readonly wasDegraded: boolean
  /** The CPU time of the target's own processes since they started, or NaN if it is unknown. */
  readonly cpuMicros?: number
  readonly servers?: readonly ServerReport[]
  /** Undefined for ringspun, whose replicas of a key are evicted at different times. */
  readonly records?: readonly EvictionRecord[] | undefined
}

/** Sums the growth of one counter per node, allowing for counters that are reset when a node restarts. */
export class CounterSum<Node> {
  sum = 0
  private readonly last = new Map<Node, number>()

  update(node: Node, count: number): void {
    const last = this.last.get(node) ?? 0
    this.sum += count >= last ? count - last : count
    this.last.set(node, count)
  }
}

export interface Target {
  /** The name shown in reports. */
  readonly name: string
  /** A phrase that says what the target is. */
  readonly description: string
  /** Undefined if only the calling thread can use the target. */
  readonly address: Address | undefined
  /** The cluster, if the target is one. */
  readonly cluster: AttachedCluster | undefined
  /** Whether the target's data is discarded after the run, so that no keys need to be deleted. */
  readonly isTemporary: boolean
  /** The prefix of all keys of the run. */
  readonly prefix: string
  /** Connects from the calling thread. */
  connect(bucket: Partial<BucketProperties>): Promise<Connection>
  /** Polls the target. Call it every second, because a node's counters are reset when it restarts. */
  observe(): Promise<Observations>
  /** Rejects events that this target cannot execute. */
  checkEvents(events: readonly LoadEvent[]): Promise<void>
  act(action: Action): Promise<void>
  /** Returns the state of each node. Call it only after an event, like `isChanging`. */
  nodes(): Promise<readonly Pick<NodeStatus, 'node' | 'state' | 'complete'>[]>
  /** Whether partitions are moving because of a membership change. */
  isChanging(): Promise<boolean>
  /** Whether this process is attached to a holder that no event has killed, stalled or replaced. */
  hasHolder?(): boolean
  /** Drops the buckets of the run's scope: before the run only the workload's own, and afterwards all. */
  dropBuckets?(isOver: boolean): Promise<void>
  close(): Promise<void>
}

/** The options of `Cluster.open`. A shared cluster without `dir` gets a temporary directory. */
export type TargetOptions = ClusterOptions & Partial<Pick<SharedClusterOptions, 'shared'>>

export type TargetInput = string | Cluster | AttachedCluster | TargetOptions

export interface TargetSettings {
  /** The prefix of all keys of the run. */
  readonly prefix: string
  /** The connections per client thread and server. Undefined for a target without connections. */
  readonly connections: number | undefined
  readonly pipeline: number | undefined
}

/** What a target must know about the run's faults when it is opened. */
export interface FaultPlan {
  readonly events: readonly LoadEvent[]
  /** Whether the faults may affect other programs. */
  readonly isAllowed: boolean
  /** The number of client threads or processes, apart from the calling thread. */
  readonly clients: number
}

/** Ends a prefix that the user has chosen. */
export const chosenPrefixEnd = 'ringspun-load:'

/**
 * Returns the prefix for the keys of a run. The user's choice is extended, because cleanup deletes every key
 * under the prefix, and an application may have keys under the same one.
 */
export function prefixFor(chosen: string | undefined): string {
  return chosen === undefined ? `load:${randomBytes(5).toString('hex')}:` : chosen + chosenPrefixEnd
}
