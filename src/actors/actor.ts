// The contract of an actor: plain state, and a handler that runs to completion. Time, randomness, storage and sending come from the
// turn, so the same actor runs on a thread and in the simulated world.
//
//     gather --> read --> decide --> commit --> release
//
// Nothing else happens while a handler runs, so it may read, change and write a key without a lock. Its messages leave when the turn has
// ended, before its writes are on disk; `sendDurable` waits for the disk.

import type { Incarnation, Key, Millis, NodeId, Partition, RequestId } from '../base/units.js'
import type { Signature, VersionTree } from '../core/merkle/tree.js'
import type { Address, Kind } from '../core/protocol/address.js'
import type { Envelope, Message, Protocol } from '../core/protocol/envelope.js'
import type { NodeView } from '../core/protocol/nodes.js'
import type { ListedForm, ReplicaSum } from '../core/protocol/pages.js'
import type { Level } from '../core/protocol/write.js'
import type { Located } from '../core/versions/encoded-object.js'
import type { Stamp, StoredObject } from '../core/versions/object.js'
import type { Deciders } from './deciders.js'

export interface Actor<State, M extends Message> {
  /** Makes the state of a new life. It may set timers. */
  start(self: Address, turn: Turn): State
  receive(state: State, envelope: Envelope<M>, turn: Turn): void
}

/** An actor that works on stored objects: vnode and hinted handoff. */
export interface ObjectActor<State, M extends Message> extends Actor<State, M> {
  /** The key whose object the host has in memory before it calls `receive`, if any. The message has the key's `hash`. */
  reads(message: M): Key | undefined
}

/** For the messages that `reads` does not name. One with a key does not compile: the actor must decide. */
export function readsNothing(_message: { readonly type: string; readonly key?: never }): undefined {
  return undefined
}

/** The result for a stored copy with a wrong checksum or a read error. The key may exist: this is not "not found". */
export const unreadable = Symbol('unreadable')

/** Branches that are rare in practice. The simulated world takes them often, and no promise may depend on it. */
export type RareBranch =
  /** A vnode refuses a put as if the node were overloaded. */
  | 'put-overloaded'
  /** A vnode refuses a copy as if the node were overloaded. */
  | 'copy-overloaded'
  /** Hinted handoff refuses a hint that no quorum needs, as if its limits were reached. */
  | 'hint-refused'
  /** Hinted handoff delivers one hint at a time. */
  | 'hint-alone'
  /** A page of catching up, of handoff or of a sorted list has one row. */
  | 'page-of-one'
  /** A sync lists the leaves that differ in full, as if they had no recently written keys. */
  | 'recent-keys-unknown'
  /** A node unloads its sorted lists as if they exceeded their cache. */
  | 'lists-unloaded'
  /** A replica answers that its copy is unreadable. */
  | 'fetch-unreadable'
  /** A reaper puts off a dead object although all nodes agree. */
  | 'reap-later'
  /** A receiver reports that a transfer failed, although it did not. */
  | 'transfer-again'
  /** A put that could go to all replicas directly gets a coordinator. */
  | 'put-coordinated'
  /** A gateway asks the replicas of an exact bucket by messages, although it could read their memory. */
  | 'read-by-messages'

/** What actors count for the operator. */
export type Counted = 'readRepairs' | 'hintsKept' | 'hintsDelivered' | 'transfers' | 'transferBytes'

export interface Turn {
  /** Monotonic time, the same during the whole turn: for deadlines and timers. */
  readonly now: Millis
  /** Wall clock time of the same instant. It may jump: for expiry and stamps, never for order. */
  readonly wall: Millis
  /** Reads the monotonic clock again. It differs from `now` if the thread has hung during this turn. */
  readClock(): Millis
  /** Adds to a counter that the operator sees. No actor reads it. */
  count(what: Counted, by?: number): void
  /**
   * Tells the operator of a rare decision and its reason (runtime/shared/decisions.ts). A text that comes again within a second is counted,
   * and its `detail` left out.
   */
  note(text: string, detail?: string): void
  /** A number in [0, 1). */
  random(): number
  /** Always false outside of the simulated world. */
  rarely(branch: RareBranch): boolean
  /**
   * The message leaves at the end of this turn, when its writes are in memory alone: an answer that promises more goes by
   * `sendDurable`. `deadline`: that of the client's request, or `travelEnd` for a message that
   * carries a copy; 0 for none.
   */
  send<K extends Kind>(to: Address<K>, message: Protocol[K], request?: RequestId, deadline?: Millis): void
  /**
   * The message leaves when all writes of this turn so far have reached `level`. If that fails, `otherwise` leaves instead. With the
   * level 'memory' it is the same as `send`.
   */
  sendDurable<K extends Kind>(
    level: Level,
    to: Address<K>,
    message: Protocol[K],
    otherwise: Protocol[K],
    request: RequestId,
  ): void
  /** Sends an envelope on as it is: the answer goes to its first sender. */
  forward<K extends Kind>(envelope: Envelope, to: Address<K>): void
  /** A timer: sends the message after `delay`, mostly to the actor itself. */
  after<K extends Kind>(delay: Millis, to: Address<K>, message: Protocol[K]): void
  /**
   * The object as stored, or as this turn has written it. Only for the key that `reads` named. Its bytes are views of the object
   * buffer and valid until the next put: an actor copies what it sends or keeps.
   */
  get(key: Key, hash: number): StoredObject | undefined | typeof unreadable
  /** Like `get`, but neither decoded nor verified. */
  getEncoded(key: Key, hash: number): Uint8Array | undefined | typeof unreadable
  /** Like `getEncoded`, but without a new view. Valid until the next put, get or locate. */
  locate(key: Key, hash: number): Located | undefined | typeof unreadable
  /** The next batch logs the object: within 20 ms with the level 'memory', sooner with others. */
  put(partition: Partition, key: Key, hash: number, object: StoredObject, level: Level): void
  /** Stores encoded bytes as they are. The caller has verified the checksum. */
  putEncoded(
    partition: Partition,
    key: Key,
    hash: number,
    encoded: Uint8Array,
    level: Level,
    volatile: boolean,
  ): void
  /** Removes the object from memory at once, and from the store with the next batch. `known`: its bytes, if `reads` did not name the key. */
  delete(partition: Partition, key: Key, hash: number, known?: Uint8Array): void
  /**
   * True for a key that was cleared with its whole bucket (base/internal-key.ts). The turn does not store it, and the host drops it in
   * the background.
   */
  isCleared(key: Key): boolean
  /**
   * True for a dead object, with this latest stamp, that the home of its bucket may lack. It must not be forgotten: the old value would
   * come back from other hosts.
   */
  isKept(key: Key, stamp: Stamp): boolean
  /** Makes earlier writes durable soon: for a copy that the node already has. */
  persist(level: Level): void
  /** Notes that this node has lost writes. The note survives the life, until the node has caught up. */
  markIncomplete(): void
  /** Which node decides about each partition. Other threads change it at any moment, also during the turn. */
  readonly deciders: Deciders
  /** The number of cores that the threads can use. */
  readonly cores: number
  /**
   * Reads the encoded copy of each of the n primaries from shared memory, by slot. A primary without the key
   * yields undefined, and equal neighbors yield the same array. Returns undefined if it takes messages.
   */
  primaryCopies(key: Key, hash: number, n: number): readonly (Uint8Array | undefined)[] | undefined
  /** True when a node that is not in `asked` may keep hints for `node`. */
  hasHintsBeside(node: NodeId, asked: readonly NodeId[]): boolean
  /** The node has too many unflushed objects, or its disk is full: the actor refuses new work. */
  readonly overloaded: boolean
  /** The largest encoded object that a client may write. */
  readonly objectBytesMax: number
  /** The largest encoded object that the node can hold. A merge of concurrent writes is larger than each of them. */
  readonly mergedBytesMax: number
  /** Reads a page of a partition or of hints. The host answers with `rows-read` and `wanted.request`. */
  walk(wanted: RowsWanted): void
  /** Lists keys and signatures of a partition. The host answers with `listing-read`. */
  list(wanted: ListWanted): void
  /** The keys in these leaves of the partition's hash tree that this node has written or deleted recently. */
  recentKeys(partition: Partition, leaves: ReadonlySet<number>): readonly Key[]
  /** No durable object of the partition was deleted, or expires, before this wall clock time. */
  earliestDeath(partition: Partition): Millis
  /** Reads a page of dead objects. The host answers with `rows-read` and `wanted.request`. */
  walkDead(wanted: DeadWanted): void
  /** The hash tree over this node's objects of the partition with an n of at least `copiesMin`. Read-only. */
  tree(partition: Partition, copiesMin: number): VersionTree
  /** True when this node has an object of the partition with `copiesMin <= n <= copiesMax`. */
  holds(partition: Partition, copiesMin: number, copiesMax: number): boolean
  /** The sum of this node's objects of a partition, for replicas of a bucket with this n (core/protocol/pages.ts). */
  sum(partition: Partition, prefix: string, n: number, asOf: Millis): ReplicaSum
  /** Corrects leaves of the hash trees that differ from a listing. Returns their number. */
  correctLeaves(found: LeafSums): number
  /**
   * The deadline of messages with a copy that was read or made in this turn: `now + travelMsMax`. An actor that sends the copy on
   * from its state keeps the first deadline. So no message can bring back a version later than travelMsMax after the last store has
   * deleted it.
   */
  readonly travelEnd: Millis
  readonly travelMsMax: Millis
  /** The least time for which tombstones and expired values are kept; 0: for ever. */
  readonly reapAfterMs: Millis
  /** Mean pause between two syncs of anti-entropy; 0: it does not run by itself. */
  readonly antiEntropyEveryMs: Millis
  /** No client has written for a minute, and none asks now: what repeats without need should repeat seldom, so that an idle process uses no processor. */
  readonly isResting: boolean
  /** Of this life of the node. With the partition it names a vnode in the versions that it makes. */
  readonly incarnation: Incarnation
  /** The epoch of the ring with which this life began, if that ring was changing; else 0. */
  readonly bornInChange: number
  /** Earlier lives may have issued stamps up to this one: new stamps must be greater. */
  readonly stampFloor: Stamp
  /** Set when this life began without some writes that the node had acknowledged: its vnodes must catch up. */
  readonly catchUp: CatchUp | undefined
}

export interface CatchUp {
  /** Only writes with this stamp or a later one may be missing; 0: any. */
  readonly since: Stamp
  /** The largest n of any bucket: only the first so many nodes of a preference list are replicas. */
  readonly copies: number
}

/**
 * `since` of a node that has lost a single copy. No write has this stamp. It marks the node as incomplete, and a comparison of
 * replicas finds the copy, so the node need not ask for everything.
 */
export const lostCopy: Stamp = 1

/** The leaves of a partition's hash tree, computed from a listing. */
export interface LeafSums {
  readonly partition: Partition
  readonly copiesMin: number
  /** Undefined: all leaves. */
  readonly leaves: readonly number[] | undefined
  /** Sums of signatures by `leaf * 16 + copies - 1`. */
  readonly sums: ReadonlyMap<number, Signature>
  /** When the listing began. Trees that have changed since are not corrected. */
  readonly since: Millis
}

export interface ListWanted {
  readonly asker: Address<'vnode'>
  readonly request: RequestId
  /** Only objects with an n of at least this. */
  readonly copiesMin: number
  /** Only keys in these leaves of the hash tree; undefined: all. */
  readonly leaves: ReadonlySet<number> | undefined
  /** Only these keys, with the remainders of the leaves (core/protocol/sync.ts); undefined for a full listing. */
  readonly keys: readonly Key[] | undefined
  /** Only keys greater than this. */
  readonly after: string
  readonly limit: number
  /** Verify checksums. */
  readonly deep: boolean
  readonly begunAt: Millis
  /** When the requester gives up, and the host stops reading; 0 for never. */
  readonly deadline: Millis
}

export interface DeadWanted {
  readonly asker: Address<'reaper'>
  readonly request: RequestId
  readonly partition: Partition
  /** The `next` of the previous page; '' for the first page. */
  readonly after: string
  /** Only objects that were dead at this wall clock time. */
  readonly diedBy: Millis
  /** Keys that the reaper is already working on. Their objects are not read. */
  readonly known: Pick<ReadonlySet<Key>, 'has'>
  /** When the reaper's round started. */
  readonly begunAt: Millis
}

export interface RowsWanted {
  readonly asker: Address<'vnode'> | Address<'hinted-handoff'> | Address<'anti-entropy'>
  readonly partition: Partition
  /** Hints for this node, of all partitions; 0: the objects of `partition`. */
  readonly owner: NodeId
  readonly request: RequestId
  readonly prefix: string
  /** Only keys greater than this. For hints: `next` of the page before, which is the name of a row. '': the first page. */
  readonly after: string
  readonly limit: number
  /** When the first page was asked for. It stays the same for all pages of a walk. */
  readonly begunAt: Millis
  /** Only objects with a version of this stamp or later; 0: all. */
  readonly since: Stamp
  /**
   * client: a client waits for the page. It is read at once, and unflushed hints are flushed for it.
   * shared-reads: clients cannot read shared memory until the page shows whether hints exist, or ranges wait for a list. It is
   * read at once.
   * background: everything else. It is read when requests leave time.
   */
  readonly priority: 'client' | 'shared-reads' | 'background'
  /** For pages of clients; left out: 'versions', without a sum. */
  readonly form?: ListedForm
  readonly n?: number
  readonly asOf?: Millis
  /** A background page that is still waiting at this time fails without being read; 0 for never. */
  readonly deadline?: Millis
}

/** The first request number of a life. It differs from life to life, since answers to an earlier life may still arrive. */
export function firstRequest({ incarnation }: Turn): RequestId {
  return incarnation % 0xffff_ffff
}

/** 1 to 2^32 - 1, then 1 again. By then no answer to the first requests is under way. */
export function nextRequest(state: { lastRequest: RequestId }): RequestId {
  state.lastRequest = state.lastRequest >= 0xffff_ffff ? 1 : state.lastRequest + 1
  return state.lastRequest
}

/** The generation of the node's life, as far as this actor knows; 0 for an unknown node. */
export function generationOf(
  { nodes }: { readonly nodes: readonly (NodeView | undefined)[] },
  node: NodeId,
): number {
  return nodes[node]?.generation ?? 0
}

/** Error details: how many of these nodes refuse writes because their disks are full, if any. */
export function fullAmong(
  { nodes }: { readonly nodes: readonly (NodeView | undefined)[] },
  among: readonly NodeId[],
): { readonly full?: number } {
  const full = among.filter((node) => nodes[node]?.state === 'full').length
  return full === 0 ? {} : { full }
}
