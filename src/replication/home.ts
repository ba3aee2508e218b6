// The interface to a home: an external store that holds the shared copy of buckets for several hosts.
// ringspun/jetstream implements it.
//
// A home may accept two puts for one revision, return an outdated object from `get`, lose responses, stop
// responding, or be rolled back to an earlier state. The replicator tolerates all of that, so an
// implementation can be small.

import type { ErrorCode } from '../base/errors.js'
import type { Millis } from '../base/units.js'
import type { StoredObject, Timestamp } from '../core/versions/object.js'

/** Identifies a key in the home: 22 of the characters A-Z a-z 0-9 _ -. */
export type HomeKey = string

/** The sequence number of a stored entry, which increases across all keys. 0 means no entry. */
export type Revision = number

/** An entry stored in a home. */
export interface HomeEntry {
  readonly revision: Revision
  readonly bytes: Uint8Array
  /** The `lastExpiry` that was passed to `put`. */
  readonly lastExpiry?: Millis | undefined
}

/** The size of a home. */
export interface HomeUsage {
  readonly bytes: number
  /** The number of entries and heartbeats. */
  readonly entries: number
  /** True if the home has refused a write of this host for lack of space in the last few seconds. */
  readonly isFull: boolean
  /** The time on the home's clock. Without it, a full home is not purged. */
  readonly at?: Millis | undefined
}

/**
 * An entry or heartbeat delivered by a watch. `pending` is the number of stored entries not yet delivered, so
 * 0 means that the watch has caught up.
 */
export type HomeNews =
  | { readonly type: 'entry'; readonly key: HomeKey; readonly entry: HomeEntry; readonly pending: number }
  | {
      readonly type: 'beat'
      readonly host: string
      readonly text: string
      readonly revision: Revision
      /** The time on the home's clock at which it stored the heartbeat. */
      readonly at: number
      readonly pending: number
    }

/** An open watch on a home. */
export interface HomeWatch {
  /** True if there was nothing to deliver when the watch started. This saves waiting for it to go quiet. */
  readonly isAtEnd?: boolean
  close(): void
}

/** The part of a home that passes messages between hosts without storing them. */
export interface HomeMessages {
  /**
   * Sends up to `entryBytesMax` bytes to every listening host, in order and at most once. The sender may
   * receive them too. Throws if they cannot be sent now.
   */
  send(bytes: Uint8Array): void
  /** Delivers messages until the home is closed. It is called before `join`. `failed` logs a problem. */
  listen(receive: (bytes: Uint8Array) => void, failed: (error: Error) => void): void
}

/** The interface of an upstream store through which hosts replicate buckets. */
export interface Home {
  /** The maximum size of an entry in bytes. It is known after `join`. */
  readonly entryBytesMax: number

  /**
   * The number of servers that store each entry, once it is known. With 1, a crash may restore the value that
   * a purged entry had replaced, so the hosts keep that entry until the value has expired.
   */
  readonly replicas?: number | undefined

  /** True if `forget` is expensive while a watch is far behind. The hosts then postpone their purges. */
  readonly hasSlowPurges?: boolean | undefined

  /** Without this property, `cluster.publish` refuses `home: 'all'`. */
  readonly messages?: HomeMessages | undefined

  /**
   * Connects, and returns the home's descriptor. If the home has none, and gets none within
   * `patienceMs` (default 0), `proposed` is stored as the descriptor. With `create: false`, the wait is
   * `Infinity`, and `close` ends it. Throws `home-invalid` if the store could discard entries on its own.
   */
  join(proposed: string, patienceMs?: Millis): Promise<string>

  /**
   * Stores an entry if the key's latest revision is `expected`. Pass 0 if the key should have no entry.
   * `lastExpiry` is the time by which all versions of the key expire. If the home does not return it with the
   * entry, expired keys are retained like deleted ones.
   */
  put(key: HomeKey, bytes: Uint8Array, expected: Revision, lastExpiry?: Millis): Promise<Revision | 'changed'>

  /**
   * Exact buckets and locks need this method. By returning, it promises that the home never accepts two puts
   * or heartbeats for one revision, and that its watches deliver only accepted ones. It throws `home-invalid`
   * if the server cannot promise that, or another error while the server is unreachable.
   */
  checkAtomicPuts?(): void

  /** Returns the latest entry of a key, if there is one. */
  get(key: HomeKey): Promise<HomeEntry | undefined>

  /**
   * Delivers the latest entry of each key and each heartbeat with a revision above `after`, in revision
   * order, followed by all new ones. While a promise returned by `tell` is pending, the home applies
   * backpressure as far as it can. `interrupted` is called if the connection was lost, since the home may
   * have been rolled back in the meantime.
   */
  watch(
    after: Revision,
    tell: (news: HomeNews) => void | Promise<void>,
    interrupted?: () => void,
  ): Promise<HomeWatch>

  /** Purges the key's entries up to this revision. A later entry is kept. */
  forget(key: HomeKey, revision: Revision): Promise<void>

  /**
   * Replaces this host's heartbeat, if the previous one has the revision `expected`. The cluster always
   * passes `host`, under which watches must deliver the heartbeat: 1 to 32 of the characters A-Z a-z 0-9 _ -.
   */
  beat(text: string, expected: Revision, host?: string): Promise<Revision | 'changed'>

  /** Reports the home's size. It is called every few seconds. */
  usage?(): Promise<HomeUsage>

  close(): Promise<void>
}

// The replicator's interface to its own cluster. src/client/home/ implements it, and the simulation has a
// separate implementation.

/** `bucket NUL key` as a binary string. It omits the bucket's generation, so it is the same on all hosts. */
export type HomedKey = string

/**
 * The error codes with which `merge` refuses an object that this host cannot store, for example because the
 * bucket has no home here or the nodes have too little memory.
 */
export const neverMerged: ReadonlySet<ErrorCode> = new Set<ErrorCode>([
  'bucket-invalid',
  'key-empty',
  'key-too-large',
  'option-invalid',
  'value-too-large',
])

export interface WriteSubscription {
  /**
   * Resolves once every write that was acknowledged before the call has been reported, or marked as missed.
   */
  flush(): Promise<void>
  close(): void
}

export interface LocalCopies {
  /**
   * Calls `wrote` for each write to a bucket with a home, often more than once, with the write's timestamp.
   * `read` finds the write by the time of the last such call. Merges of the home's entries are reported as
   * writes too.
   *
   * A call to `missed` means that some writes may not have been reported. If `until` is given, more writes
   * may go unreported until it resolves.
   */
  follow(
    wrote: (key: HomedKey, stamp: Timestamp) => void,
    missed: (until?: Promise<void>) => void,
  ): WriteSubscription

  /** Returns this host's object, merged from r replicas, including tombstones and expired values. */
  read(key: HomedKey): Promise<StoredObject | undefined>

  /**
   * Merges the object into this host's copy. Resolves with the result once it is as durable as the bucket's
   * writes, and on disk unless the bucket is memory-only. It is safe to retry after any error, but pointless
   * after those in `neverMerged`.
   */
  merge(key: HomedKey, object: StoredObject): Promise<StoredObject>

  /**
   * Yields, at least once each, the keys in buckets with a home that have a version or tombstone with a
   * timestamp of `since` or later. Throws if some of them stay unreadable for a minute.
   */
  walk(since: Timestamp): AsyncIterable<HomedKey>

  /** True while this host's requests are waiting for their nodes. The replicator then gives them priority. */
  areRequestsLate(): boolean

  /** In buckets with a home, retains the tombstones and expired values with this timestamp or a later one. */
  keepFrom(stamp: Timestamp): void
}
