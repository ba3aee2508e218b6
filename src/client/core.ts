// What a bucket uses of its cluster. Cluster and attached cluster provide the same.

import type { GatewayState } from '../actors/gateway/state.js'
import type { Partition } from '../base/units.js'
import type { KeyWords } from '../core/ring/hash.js'
import type { Decisions } from '../runtime/shared/decisions.js'
import type { Generations, Homes } from '../runtime/shared/generations.js'
import type { SharedReads } from '../runtime/shared/shared-reads.js'
import type { Recorder } from '../runtime/threads/recorder.js'
import type { PoolUse } from '../storage/buffer/pools.js'
import type { BucketProperties } from './api.js'
import type { Secret } from './bucket/results.js'
import type { DecodedMemory } from './cache/decoded-values.js'
import type { CacheTables } from './cache/tables.js'
import type { Diskless } from './diskless.js'
import type { HomeLink } from './home/home-link.js'
import type { Meter } from './requests/meter.js'
import type { Flow, Pace } from './requests/pace.js'
import type { ReadGroup } from './requests/read-group.js'
import type { Requests } from './requests/requests.js'
import type { ClientEvents } from './watch/client-events.js'

export interface ClusterCore {
  readonly requests: Requests
  /** Reads from shared memory; undefined with routing 'server'. */
  readonly shared: SharedReads | undefined
  /** Gets that were called together; undefined when `shared` is. */
  readonly group: ReadGroup | undefined
  /** Decoded values that the caches of this thread keep; undefined when `shared` is. */
  readonly decoded: DecodedMemory | undefined
  readonly generations: Generations
  readonly homes: Homes
  readonly meter: Meter
  readonly caches: CacheTables
  readonly events: ClientEvents
  readonly pace: Pace
  readonly flow: Flow
  readonly secret: Secret
  readonly valueBytesMax: number
  /** Undefined: the cluster shares no buckets with other hosts. */
  readonly home: HomeLink | undefined
  /** Undefined: the nodes have stores. */
  readonly diskless: Diskless | undefined
  readonly partitions: number
  /** What requests need that are explained (explain.ts). */
  readonly observed: {
    /** Notes what this thread sends and receives. */
    readonly record: Recorder['record']
    readonly decisions: Decisions
    gateway(): GatewayState
  }
  /** Calls `end` when the cluster is closed, or this handle of it. Returns a function that unsubscribes. */
  atClose(end: () => void): () => void
  hash(key: string): number
  /** Packs and hashes a key (`packAndHash` in core/ring/ring.ts). */
  hashKey(words: KeyWords, key: string): number
  propertiesOf(bucket: string): BucketProperties
  /** What a bucket with a `memory` of its own uses on all nodes, each copy counted. Undefined for other buckets. */
  memoryOf(bucket: string): PoolUse | undefined
  /**
   * Notes in the data directory that it holds data types, before the first operation: older versions refuse it then. Undefined: that
   * is done, or there is no directory.
   */
  declareTypes(): Promise<void> | undefined
  /** More than a few of all clients' requests wait for their nodes: background work lets them go first. */
  areRequestsLate(): boolean
  /** Has the opener clear a bucket by a new generation. False: its keys must be deleted one by one, and nothing has happened. */
  beginGeneration(bucket: string): Promise<boolean>
}

export type PartitionCursor = {
  readonly partition: Partition
  readonly after: string
  readonly begunAt: number
  /** Keys in a partition, about, as the last page has found them. Undefined: unknown. */
  readonly density?: number | undefined
}
