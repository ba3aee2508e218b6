// The port to a home: an engine outside of ringspun that holds the record of buckets for several hosts. ringspun/jetstream is one.
//
// A home may accept two puts for one revision, answer `get` with an earlier object, lose answers, fall silent, or be set back to
// an earlier state. The carrier (carrier.ts) stands all of that, so an implementation can be small.

import type { ErrorCode } from '../base/errors.js'
import type { Millis } from '../base/units.js'
import type { Stamp, StoredObject } from '../core/versions/object.js'

/** Identifies a key in the home: 22 of the characters A-Z a-z 0-9 _ - (entry.ts). */
export type HomeKey = string

/** The sequence number of a stored entry, which increases across all keys. 0 means no entry. */
export type Revision = number

/** An entry stored in a home. */
export interface HomeEntry {
  readonly revision: Revision
  readonly bytes: Uint8Array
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
      /** The home's clock when it stored the beat. */
      readonly at: number
      readonly pending: number
    }

/** An open watch on a home. */
export interface HomeWatch {
  /**
   * True if there was nothing to deliver when the watch started. This saves waiting for the watch to go
   * quiet.
   */
  readonly isAtEnd?: boolean
  close(): void
}

/** The interface of an upstream store through which hosts replicate buckets. */
export interface Home {
  /** The maximum size of an entry in bytes. It is known after `join`. */
  readonly entryBytesMax: number

  /**
   * Connects, and returns the home's descriptor (record.ts). If the home has none, and gets none within
   * `patienceMs` (default 0), `proposed` is stored as the descriptor. Throws `home-invalid` if the store
   * could discard entries on its own.
   */
  join(proposed: string, patienceMs?: Millis): Promise<string>

  /** Stores an entry if the key's latest revision is `expected`. Pass 0 if the key should have no entry. */
  put(key: HomeKey, bytes: Uint8Array, expected: Revision): Promise<Revision | 'changed'>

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

  /** Replaces this host's heartbeat, if the previous one has the revision `expected`. */
  beat(text: string, expected: Revision): Promise<Revision | 'changed'>

  close(): Promise<void>
}

// What the carrier needs of its own cluster. src/client/home/ provides it; the simulated world has its own.

/** `bucket NUL key`, as a binary string, without the generation of a clear: the same on all hosts. */
export type HomedKey = string

/** With these, `merge` refuses an object that this host cannot hold: its bucket has no home here, say, or the nodes have too little memory. */
export const neverMerged: ReadonlySet<ErrorCode> = new Set<ErrorCode>([
  'bucket-invalid',
  'key-empty',
  'key-too-large',
  'option-invalid',
  'value-too-large',
])

export interface LocalCopies {
  /**
   * Tells of each write to a bucket with a home, often several times. `read` finds it when it is told for the last time, or before. `stamp`: of
   * the write. `missed`: some writes may not have been told; with `until`, neither may others before that resolves. What this host has from
   * the home is told as well.
   */
  follow(
    wrote: (key: HomedKey, stamp: Stamp) => void,
    missed: (until?: Promise<void>) => void,
  ): { close(): void }

  /** What this host holds: the answers of r replicas, merged, with tombstones and expired values. */
  read(key: HomedKey): Promise<StoredObject | undefined>

  /**
   * Merges the object with what this host holds. Resolves with the result when that is as durable as the bucket's writes are, and on disk
   * unless the bucket is kept in memory. May be repeated after every error, in vain after those of `neverMerged`.
   */
  merge(key: HomedKey, object: StoredObject): Promise<StoredObject>

  /**
   * The keys of buckets with a home that have a version with this stamp or a later one, tombstones included, each at least once. Throws when
   * some of them could not be read for a minute.
   */
  walk(since: Stamp): AsyncIterable<HomedKey>

  /** True while requests of this host wait for their nodes: the carrier lets them go first. */
  areRequestsLate(): boolean

  /** Tombstones and expired values of buckets with a home stay while their stamp is this one or later. */
  keepFrom(stamp: Stamp): void
}
