// A node's storage as its actors see it: single objects, and whole partitions.

import type { Key, Millis, NodeId, Partition, RequestId } from '../base/units.js'
import type { Signature } from '../core/merkle/signature.js'
import type { VersionTree } from '../core/merkle/tree.js'
import type { Address } from '../core/protocol/address.js'
import type { ListedForm, ReplicaSum } from '../core/protocol/pages.js'
import type { Level } from '../core/protocol/write.js'
import type { Located } from '../core/versions/encoded-object.js'
import type { Conflicts, StoredObject, Timestamp } from '../core/versions/object.js'

export interface Objects {
  /**
   * Returns the stored object, including this turn's writes. It works only for the key that `reads` returned.
   * The object's bytes are views of the object buffer and are valid until the next put, so an actor must copy
   * whatever it sends or keeps.
   */
  get(key: Key, hash: number): StoredObject | undefined | typeof unreadable
  /** Like `get`, but returns the bytes without decoding or verifying them. */
  getEncoded(key: Key, hash: number): Uint8Array | undefined | typeof unreadable
  /** True if the current message had to wait for a read of the store. */
  readonly wasCold: boolean
  /** Like `getEncoded`, but allocates no view. The result is valid until the next put, get or locate. */
  locate(key: Key, hash: number): Located | undefined | typeof unreadable
  /**
   * Like `getEncoded`, but ignores the writes that a failed log has not taken. The result is `unreadable`
   * while the dispatcher is still searching the log.
   */
  getLogged(key: Key, hash: number): Uint8Array | undefined | typeof unreadable
  /** Stores an object. The next batch logs it, within 20 ms at level 'memory' and sooner at other levels. */
  put(partition: Partition, key: Key, hash: number, object: StoredObject, level: Level): void
  /** Stores encoded bytes unchanged. The caller must have verified the checksum. */
  putEncoded(
    partition: Partition,
    key: Key,
    hash: number,
    encoded: Uint8Array,
    level: Level,
    volatile: boolean,
  ): void
  /**
   * Stores an object whose value some primary has logged, even if this node's log has failed. `getLogged`
   * then returns it. It does nothing if the node cannot keep the object.
   */
  pin(partition: Partition, key: Key, hash: number, object: StoredObject): void
  /**
   * Removes the object from memory immediately, and from the store with the next batch. If `reads` did not
   * return the key, pass the object's bytes as `known`.
   */
  delete(partition: Partition, key: Key, hash: number, known?: Uint8Array): void
  /** Schedules earlier writes to be made durable. Used when the node receives a copy that it already has. */
  persist(level: Level): void
  /** Records with the next batch that a dead object with this timestamp may be reaped. */
  notePurge(stamp: Timestamp): void
  /** Records that this node has lost writes. The mark survives restarts until the node has caught up. */
  markIncomplete(): void
  /**
   * Whether the key was removed by clearing its bucket (base/internal-key.ts). The node does not store such a
   * key, and the dispatcher deletes it in the background.
   */
  isCleared(key: Key): boolean
  /** True if the node certainly holds no object and no hint. */
  readonly isEmpty: boolean
  /** Whether all writes so far are fsynced. After a failure, such as a full disk, nothing more is logged. */
  readonly log: 'synced' | 'unsynced' | 'failed'
  /** Whether the node has too many unflushed objects or a full disk. If so, actors refuse new work. */
  readonly overloaded: boolean
  /** The largest encoded object that a client may write. */
  readonly objectBytesMax: number
  /**
   * The largest encoded object that the node can hold. Merging concurrent writes can produce an object larger
   * than any of them.
   */
  readonly mergedBytesMax: number
  /** The room in the node's store. Undefined if the store is on disk. */
  readonly room?: Room | undefined
}

/** The limits of a store that is in memory (runtime/derived/store-usage.ts). */
export interface Room {
  /** The bytes that an encoded object of this size takes. */
  sizeOf(key: Key, objectBytes: number): number
  /** Returns undefined if the buckets of these keys have room for this many more bytes. */
  shortageFor(writes: readonly (readonly [key: Key, bytes: number])[]): Shortage | undefined
}

export interface Shortage {
  /** The name of the bucket that has no room. */
  readonly lacksRoom: string
  /**
   * The limit: the bucket's budget, the memory that buckets share, the memory for objects that are not yet
   * purged, or the memory and heap of the process.
   */
  readonly cause: 'budget' | 'shared' | 'dead' | 'process'
  readonly bytesPerNode: number
}

export interface Partitions {
  /**
   * Reads a page of a partition or of hints. The dispatcher responds with `rows-read`, under the ID
   * `wanted.request`.
   */
  walk(wanted: RowsRequest): void
  /** Lists the keys and signatures of a partition. The dispatcher responds with `listing-read`. */
  list(wanted: ListingRequest): void
  /** Reads a page of dead objects. The dispatcher replies with `rows-read` under the ID `wanted.request`. */
  walkDead(wanted: DeadRowsRequest): void
  /** The number of dead objects that admission control lets the reaper purge per second. */
  reapsPerSecond(): number
  /** The keys in these leaves of the partition's hash tree that this node has written or deleted recently. */
  recentKeys(partition: Partition, leaves: ReadonlySet<number>): readonly Key[]
  /** Returns a wall clock time before which no durable object of the partition was deleted or expires. */
  earliestDeath(partition: Partition): Millis
  /** Returns the read-only hash tree of this node's objects in the partition that have n >= `replicasMin`. */
  tree(partition: Partition, replicasMin: number): VersionTree
  /** True when this node has an object of the partition with `replicasMin <= n <= replicasMax`. */
  holds(partition: Partition, replicasMin: number, replicasMax: number): boolean
  /**
   * Sums this node's objects in a partition, for comparing the replicas of a bucket with this n
   * (core/protocol/pages.ts).
   */
  sum(partition: Partition, prefix: string, n: number, asOf: Millis): ReplicaSum
  /** Corrects the hash tree leaves that disagree with a listing, and returns how many there were. */
  correctLeaves(found: LeafSums): number
}

/**
 * The result of reading a stored copy that has a bad checksum or causes a read error. Unlike "not found", it
 * means that the key may exist.
 */
export const unreadable = Symbol('unreadable')

/** The leaves of a partition's hash tree, computed from a listing. */
export interface LeafSums {
  readonly partition: Partition
  readonly replicasMin: number
  /** The leaves that were listed, or undefined for all leaves. */
  readonly leaves: readonly number[] | undefined
  /** The sums of the signatures, keyed by `leaf * 16 + copies - 1`. */
  readonly sums: ReadonlyMap<number, Signature>
  /** When the listing started. Trees that have changed since then are not corrected. */
  readonly since: Millis
}

export interface ListingRequest {
  readonly asker: Address<'vnode'>
  readonly request: RequestId
  /** List only objects whose n is at least this value. */
  readonly replicasMin: number
  /** List only keys in these leaves of the hash tree, or in all leaves if undefined. */
  readonly leaves: ReadonlySet<number> | undefined
  /** List only these keys and the leaves' remainders (core/protocol/sync.ts), or everything if undefined. */
  readonly keys: readonly Key[] | undefined
  /** List only keys greater than this one. */
  readonly after: string
  readonly limit: number
  /** Whether to verify checksums. */
  readonly deep: boolean
  /** When the requester gives up and the dispatcher stops reading, or 0 for never. */
  readonly deadline: Millis
}

export interface DeadRowsRequest {
  readonly asker: Address<'reaper'>
  readonly request: RequestId
  readonly partition: Partition
  /** The `next` of the previous page; '' for the first page. */
  readonly after: string
  /** Read only objects that were dead at this wall clock time. */
  readonly diedBy: Millis
  /** Keys that the reaper is already working on. Their objects are not read. */
  readonly known: Pick<ReadonlySet<Key>, 'has'>
  /** When the reaper's round started. */
  readonly begunAt: Millis
}

export interface RowsRequest {
  readonly asker: Address<'vnode'> | Address<'hinted-handoff'> | Address<'anti-entropy'>
  readonly partition: Partition
  /** The node whose hints to read, across all partitions, or 0 to read the objects of `partition`. */
  readonly owner: NodeId
  readonly request: RequestId
  readonly prefix: string
  /**
   * Read only keys greater than this one; '' for the first page. For hints, pass the previous page's `next`,
   * which is a row name.
   */
  readonly after: string
  readonly limit: number
  /** A page of hints includes those stored by this time, by default now. A page of objects ignores it. */
  readonly begunAt?: Millis
  /** Read only objects that have a version at or after this timestamp. With 0, all objects are read. */
  readonly since: Timestamp
  /**
   * How urgently the page is needed.
   * - `client`: a client is waiting. The page is read immediately, and unflushed hints are flushed for it.
   * - `shared-reads`: clients cannot read shared memory until the page shows whether hints exist, or range
   *   queries are waiting for a list. The page is read immediately.
   * - `cleanup`: the rows will be deleted. The node reads one such page at a time, and otherwise treats it
   *   as `background`.
   * - `background`: everything else. The page is read when requests leave time for it, and may be shortened.
   */
  readonly priority: 'client' | 'shared-reads' | 'cleanup' | 'background'
  /** The form of a page for a client. The default is 'versions', without a sum. */
  readonly form?: ListedForm
  readonly conflicts?: Conflicts | undefined
  readonly n?: number
  readonly asOf?: Millis
  /** A background page that is still waiting at this time fails without being read; 0 for never. */
  readonly deadline?: Millis
}
