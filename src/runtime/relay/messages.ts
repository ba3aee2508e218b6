// What a client and the holder tell each other where they share no memory. The messages go over the channel of the attachment
// (client/attach/handle.ts), in order with all others.
//
//   client                                holder
//     | relay-frames ----------------------> |   requests, in the mailboxes of the nodes
//     | <------------------------- relay-news |   answers, with all changes of the tables until then
//     | relay-ask -------------------------> |
//     | <------------------------ relay-told |
//     | <--------------------- relay-confirm |   to clear a bucket, the holder waits for these
//     | relay-confirmed -------------------> |

import type { Millis, NodeId } from '../../base/units.js'
import type { PoolUse } from '../../storage/buffer/pools.js'
import type { CacheField, CacheOptionsRow } from '../shared/cache-options.js'
import type { DeciderNews } from '../shared/decider-table.js'
import type { How } from '../shared/invalidations.js'
import type { Lease, LeaseKey } from '../threads/leases.js'
import type { Positions } from './mailbox-ends.js'

/** Part of a row of counters that has changed, from the index `at` on. */
export interface CountersPart {
  readonly thread: NodeId
  readonly at: number
  readonly values: Float64Array
}

/** Changes of the small tables that threads share. What is undefined has not changed. */
export interface TableNews {
  readonly status?: Int32Array
  readonly generations?: readonly (readonly [bucket: string, generation: number])[]
  /** The number of the last invalidation. */
  readonly lastInvalidation?: number
  readonly invalidations?: readonly (readonly [slot: number, row: Uint8Array])[]
  readonly cacheOptions?: readonly CacheOptionsRow[]
  readonly deciders?: DeciderNews
  readonly clockMovedMs?: Millis
  /** Leases that this client knows, and that are not valid any more (`idOf`). */
  readonly endedLeases?: readonly number[]
}

/** The mailboxes between a client and a node, as the holder has them. */
export interface RelayedNode {
  readonly node: NodeId
  readonly sent: Positions
  readonly received: Positions
}

/** In place of the shared memory of a `Welcome`. */
export interface RelayStart {
  readonly nodes: readonly RelayedNode[]
  readonly news: TableNews
  readonly counters: readonly CountersPart[]
  /** The name of the cluster's process for tiers (runtime/shared/invalidations.ts). */
  readonly process: string
}

export type MemoryUses = readonly (readonly [bucket: string, use: PoolUse])[]

/** What a client asks of the tables that it has no part of. */
export type Ask =
  | { readonly type: 'take'; readonly key: LeaseKey; readonly msMax: Millis }
  | { readonly type: 'wait'; readonly lease: Lease }
  | { readonly type: 'begin-storing'; readonly lease: Lease; readonly msMax: Millis }
  | { readonly type: 'is-awaited'; readonly lease: Lease }
  | { readonly type: 'forbid-storing'; readonly key: LeaseKey }
  /** The answer tells that all earlier messages have had their effect. */
  | { readonly type: 'sync' }

export type RelayToClient =
  | {
      readonly type: 'relay-news'
      readonly news: TableNews | undefined
      readonly frames: Uint8Array | undefined
    }
  | { readonly type: 'relay-node'; readonly node: RelayedNode }
  | { readonly type: 'relay-told'; readonly call: number; readonly answer: Lease | boolean | undefined }
  | { readonly type: 'relay-confirm'; readonly call: number }
  | {
      readonly type: 'relay-counters'
      readonly counters: readonly CountersPart[]
      readonly memoryUses: MemoryUses
    }

export type RelayToHolder =
  | { readonly type: 'relay-frames'; readonly frames: Uint8Array }
  | { readonly type: 'relay-ask'; readonly call: number; readonly ask: Ask }
  | { readonly type: 'relay-confirmed'; readonly call: number }
  | { readonly type: 'relay-release'; readonly lease: Lease }
  | {
      readonly type: 'relay-invalidate'
      readonly slots: readonly number[]
      readonly how: How
      readonly wall: Millis
      readonly isKey: boolean
    }
  | {
      readonly type: 'relay-cache-option'
      readonly cache: bigint
      readonly field: CacheField
      readonly value: number
    }
  | { readonly type: 'relay-clock'; readonly movedMs: Millis }
  | { readonly type: 'relay-counters'; readonly counters: readonly CountersPart[] }

type Typed = { readonly type: string }

export function isForRelay(message: Typed): message is RelayToHolder {
  return message.type.startsWith('relay-')
}

export function isFromRelay(message: Typed): message is RelayToClient {
  return message.type.startsWith('relay-')
}

/** Names one turn of a lease's slot. */
export function idOf({ at, turn }: Lease): number {
  return at * 2 ** 30 + turn
}
