// A put, Dynamo 4.5.
//
//   client --put--> gateway --put--> coordinator --replicate--> replicas
//          <-- put-answered | put-failed --      <-- replicated | replicate-failed --
//
// A last-write-wins put needs no coordinator while all primaries are healthy:
//
//   client --put--> gateway --replicate--> replicas
//          <-- put-answered --   <-- replicated | replicate-failed --
//
// A put that depends on the stored value goes to the node that decides about the partition (actors/deciders.ts).

import type { ErrorCode, ErrorDetails } from '../../base/errors.js'
import type { Incarnation, Key, Millis, NodeId } from '../../base/units.js'
import type { ClockEntry, Conflicts, Context, Timestamp } from '../versions/object.js'
import type { Get } from './read.js'

/** How durable a replica is: in the node's memory, written to its log (`'os'`), or fsynced (`'disk'`). */
export type Level = 'memory' | 'os' | 'disk'

/** After so long a silence the gateway sends the put to another coordinator too. Longer than a pause of the garbage collector. */
export const coordinatorSilentMs: Millis = 400

/** A gateway sends a put to another coordinator when the first is silent. Each time is one attempt. */
export interface Attempt {
  /** Names the put and the attempts before this one (core/versions/attempts.ts). */
  readonly number: Incarnation
  /** When the gateway sent the first attempt. */
  readonly begunAt: Millis
  /** Of a last-write-wins put: greater than every stamp that its gateway knew when the put began. Otherwise 0. */
  readonly stamp: Timestamp
}

/** What the gateway has read before a put that depends on the stored value. */
export interface PriorRead {
  /** The answers of the replicas, merged and encoded; undefined when none has the key. */
  readonly object: Uint8Array | undefined
  /**
   * Until when `object` may be under way (`Turn.travelEnd`). 0: the gateway has read nothing yet, and asks the addressee to become the
   * decider.
   */
  readonly travelEnd: Millis
  /** The stamp of the partition's word before the read began; 0 for a put without a decider. */
  readonly term: Timestamp
  /** At least w primaries have answered with `object`. Without one: all n have nothing, and no other node kept hints for them. */
  readonly isAgreed: boolean
}

/** Client to gateway, gateway to coordinator: write a new version. Answered by `put-answered` or `put-failed`. */
export interface Put {
  readonly type: 'put'
  readonly key: Key
  /** Of the key (ring/hash). */
  readonly hash: number
  /**
   * touch: the same value with another expiry. operation: `value` is an operation (core/crdt/operation.ts), which the coordinator applies
   * to what the key holds. `expires` then counts only for a value that the operation creates. An empty one reads (`readOperation`).
   * merge: `value` is an encoded object that another host has made, and the coordinator merges it with its own. The context of the answer
   * is that of the object.
   */
  readonly change: 'value' | 'delete' | 'touch' | 'operation' | 'merge'
  readonly value: Uint8Array
  readonly encoding: number
  /** CRC-32 of the value, seeded with the key's hash. The client makes it, and the replica verifies it before it stores. */
  readonly checksum: number
  readonly context: Context | undefined
  /** The preferred coordinator, 0 for none: the replica that answered the client's last read of the key first. */
  readonly coordinator: NodeId
  /** Set when the coordinator is a fallback: the primary in whose place it acts. Otherwise 0. */
  readonly fallbackFor: NodeId
  /** When the new version expires, 0 for never. */
  readonly expires: Millis
  readonly keepExpiry: boolean
  /** unchanged: nothing was written since `context`. */
  readonly condition: 'none' | 'absent' | 'present' | 'unchanged'
  readonly returnPrevious: boolean
  /** The bucket is exact: `pw = dw = w`, and every answer holds for all later ones, whatever happens to single nodes. */
  readonly exact: boolean
  readonly conflicts: Conflicts
  readonly n: number
  readonly w: number
  readonly dw: number
  /** How many primaries must have stored it; 0: hints count as well. `0 <= pw <= w <= n` and `0 <= dw <= w`. */
  readonly pw: number
  /** `dw` replicas must reach this level. With dw 0 one replica still writes that far, and the answer does not wait for it. */
  readonly level: Level
  /** Entries that the object's clock and the writer's context keep; the oldest go first (versions/write). */
  readonly clockEntriesMax: number
  /** Set when the gateway may send the put to another coordinator. */
  readonly attempt?: Attempt | undefined
  /** Set by the gateway when the write depends on what is stored. */
  readonly priorRead?: PriorRead | undefined
  /** The default r of the bucket. Only the gateway uses it. */
  readonly r?: number | undefined
}

/** A put as the client sends it. Made by a constructor for the reason given at `PlainEnvelope`. */
export class ClientPut implements Put {
  readonly type = 'put'
  readonly key: Key
  readonly hash: number
  readonly change: Put['change']
  readonly value: Uint8Array
  readonly encoding: number
  readonly checksum: number
  readonly context: Context | undefined
  readonly coordinator: NodeId
  readonly fallbackFor = 0
  readonly expires: Millis
  readonly keepExpiry: boolean
  readonly condition: Put['condition']
  readonly returnPrevious: boolean
  readonly exact: boolean
  readonly conflicts: Conflicts
  readonly n: number
  readonly w: number
  readonly dw: number
  readonly pw: number
  readonly level: Level
  readonly clockEntriesMax: number
  readonly r: number | undefined

  constructor(
    { key, hash }: Pick<Put, 'key' | 'hash'>,
    wanted: Pick<Put, 'change' | 'expires' | 'keepExpiry' | 'condition' | 'returnPrevious'>,
    { value, encoding, checksum }: Pick<Put, 'value' | 'encoding' | 'checksum'>,
    { context, coordinator }: Pick<Put, 'context' | 'coordinator'>,
    how: Pick<Put, 'exact' | 'conflicts' | 'n' | 'r' | 'w' | 'dw' | 'pw' | 'level' | 'clockEntriesMax'>,
  ) {
    this.key = key
    this.hash = hash
    this.change = wanted.change
    this.value = value
    this.encoding = encoding
    this.checksum = checksum
    this.context = context
    this.coordinator = coordinator
    this.expires = wanted.expires
    this.keepExpiry = wanted.keepExpiry
    this.condition = wanted.condition
    this.returnPrevious = wanted.returnPrevious
    this.exact = how.exact
    this.conflicts = how.conflicts
    this.n = how.n
    this.w = how.w
    this.dw = how.dw
    this.pw = how.pw
    this.level = how.level
    this.clockEntriesMax = how.clockEntriesMax
    this.r = how.r
  }
}

/** True when a later read of the bucket may reach none of the replicas that acknowledged this put: `r + w <= n`. */
export function mayReadStale({ n, w, r }: Put): boolean {
  return r !== undefined && r + w <= n
}

/** Fields that the gateway sets for the coordinator. */
export type CoordinatorFields = Pick<Put, 'fallbackFor' | 'priorRead' | 'attempt'>

/** The put as the coordinator gets it. Field by field: a spread of so many makes an object that is slow to read. */
export function putForCoordinator(put: Put, { fallbackFor, priorRead, attempt }: CoordinatorFields): Put {
  return {
    type: 'put',
    key: put.key,
    hash: put.hash,
    change: put.change,
    value: put.value,
    encoding: put.encoding,
    checksum: put.checksum,
    context: put.context,
    coordinator: put.coordinator,
    fallbackFor,
    expires: put.expires,
    keepExpiry: put.keepExpiry,
    condition: put.condition,
    returnPrevious: put.returnPrevious,
    exact: put.exact,
    conflicts: put.conflicts,
    n: put.n,
    w: put.w,
    dw: put.dw,
    pw: put.pw,
    level: put.level,
    clockEntriesMax: put.clockEntriesMax,
    attempt,
    priorRead,
  }
}

/** True when the stored value decides whether or what is written. */
export function isConditional(put: Put): boolean {
  return put.condition !== 'none' || put.change === 'touch' || put.change === 'operation' || put.keepExpiry
}

/** True when one node decides the put, as all such puts of its partition (actors/deciders.ts). */
export function isDecided(put: Put): boolean {
  return put.exact || isConditional(put)
}

/** The value of an operation that leaves the object as it is, and has it as its result: a get of an exact bucket. */
export const readOperation: Uint8Array = Buffer.alloc(0)

/** True for a request of an exact bucket. */
export function isExact(message: Get | Put): boolean {
  return message.type === 'get' ? message.w !== undefined : message.exact
}

/** True when the answer or the new version depends on what is stored: the gateway reads the replicas before. */
export function needsRead(put: Put): boolean {
  return put.returnPrevious || isDecided(put)
}

export interface PutAnswered {
  readonly type: 'put-answered'
  readonly context: Context
  readonly stored: number
  readonly durable: number
  readonly level: Level
  readonly existed: boolean
  /** The encoded object that the put replaced, with `returnPrevious`. */
  readonly previous: Uint8Array | undefined
  /** Of an operation (core/crdt/operation.ts). */
  readonly result?: Uint8Array | undefined
}

/** The answer to a last-write-wins put, by a constructor too. Its context is made when it is read. */
export class StampedAnswer implements PutAnswered {
  readonly type = 'put-answered'
  readonly stored: number
  readonly durable: number
  readonly level: Level
  readonly existed: boolean
  readonly previous = undefined
  private readonly actor: Incarnation
  private readonly counter: number
  private readonly time: number
  private readonly stamp: Timestamp

  /** `time`: of the stamp, in the unit of clock entries. */
  constructor(
    { actor, counter, time }: ClockEntry,
    stamp: Timestamp,
    { stored, durable, level, existed }: Pick<PutAnswered, 'stored' | 'durable' | 'level' | 'existed'>,
  ) {
    this.actor = actor
    this.counter = counter
    this.time = time
    this.stamp = stamp
    this.stored = stored
    this.durable = durable
    this.level = level
    this.existed = existed
  }

  get context(): Context {
    const { actor, counter, time, stamp } = this
    return { clock: [{ actor, counter, time }], stamp }
  }
}

export interface PutFailed {
  readonly type: 'put-failed'
  readonly code: ErrorCode
  readonly details: ErrorDetails
  /** No vnode has seen the put: its node is dead (`unavailable`), overloaded, or cannot read what it has stored. */
  readonly isUnseen?: true
}

/**
 * To a vnode: merge this object with yours. Puts, repairs, delivered hints and handoff all write by it. Idempotent. Answered by `replicated` or
 * `replicate-failed`.
 */
export interface Replicate {
  readonly type: 'replicate'
  readonly key: Key
  readonly hash: number
  /** Encoded, with its checksum (versions/object-codec) and its way to merge (versions/mode). */
  readonly object: Uint8Array
  /** How durable the object must be before the answer leaves. */
  readonly level: Level
}

/** The same, by a constructor: a turn makes and receives a thousand. */
export class Copy implements Replicate {
  readonly type = 'replicate'
  readonly key: Key
  readonly hash: number
  readonly object: Uint8Array
  readonly level: Level

  constructor(key: Key, hash: number, object: Uint8Array, level: Level) {
    this.key = key
    this.hash = hash
    this.object = object
    this.level = level
  }
}

export interface Replicated {
  readonly type: 'replicated'
  readonly level: Level
  /** Only to a gateway: the replica held a live value before. */
  readonly existed?: boolean
  /** Only to a gateway that deletes: the stamp of what the replica held before. Of two replicas, the later one knows whether the key existed. */
  readonly before?: Timestamp
  /** Only to a gateway: the replica holds a later version than the object that came. */
  readonly overtaken?: boolean
  /** The sender may not be the primary any more that it was asked as. So the copy is none of a primary's. */
  readonly astray?: boolean
}

export interface ReplicateFailed {
  readonly type: 'replicate-failed'
  readonly code: ErrorCode
}

/** Timer of a coordinator: end the puts whose deadline has passed. */
export interface PutSweepDue {
  readonly type: 'put-sweep-due'
}
