// The public types of counters, maps and sets: CRDTs that many writers can change concurrently.

import type { Millis } from '../../base/units.js'

/** A key, field or set member, given as a string or as bytes. */
export type DataName = string | Uint8Array

/** Options that limit the wait for an operation on a counter, map or set. */
export interface DataWaitOptions {
  /**
   * How long to wait before failing with `deadline`, in milliseconds.
   * @defaultValue 5000, or the cluster's `timeout`
   */
  readonly timeout?: Millis | undefined
  /** Cancels the wait. An operation that was already sent may still take effect. */
  readonly signal?: AbortSignal | undefined
}

/** Options for reading a counter, map or set. */
export interface DataReadOptions extends DataWaitOptions {
  /**
   * The number of replicas that must respond, from 1 to n.
   * @defaultValue the bucket's `r`
   */
  readonly r?: number | undefined
  /**
   * How many of the `r` replicas must be primaries (the key's first n nodes), from 0 to r. If pr + pw > n, a
   * read sees every acknowledged change even while nodes fail and recover.
   * @defaultValue 0
   */
  readonly pr?: number | undefined
}

/**
 * Options for changing a counter, map or set. A refused change had no effect, and an indeterminate one may
 * have been applied.
 */
export interface ChangeOptions extends DataWaitOptions {
  /**
   * The time to live of a key that this change creates, in milliseconds. An existing key keeps its expiry;
   * use `bucket.expire` to change that.
   * @defaultValue the bucket's `ttl`
   */
  readonly ttl?: Millis | undefined
  /** When a key that this change creates expires, in milliseconds since 1970. An alternative to `ttl`. */
  readonly expiresAt?: Millis | undefined
  /**
   * The number of replicas that must store the change, from 1 to n.
   * @defaultValue the bucket's `w`
   */
  readonly w?: number | undefined
  /**
   * How many of the `w` replicas must store the change durably, from 0 to w.
   * @defaultValue the bucket's `dw`
   */
  readonly dw?: number | undefined
  /**
   * How many of the `w` replicas must be primaries, from 0 to w.
   * @defaultValue 0
   */
  readonly pw?: number | undefined
}

/** Options for incrementing a counter or a numeric field. */
export interface AddOptions extends ChangeOptions {
  /**
   * Fails with `condition-failed` if the result would be below this bound. For example, `add(-1, { min: 0 })`
   * takes an item only if one is left.
   */
  readonly min?: number | undefined
  /** Fails with `condition-failed` if the result would be above this bound. */
  readonly max?: number | undefined
  /**
   * An idempotency key of 1 to 64 bytes. Increments with the same id count once, and a repeat returns the
   * number of the first, so you can retry after an indeterminate failure. Retry promptly: a key remembers the
   * last 64 ids per node, for ten minutes.
   */
  readonly id?: string | undefined
}

/** An integer that any number of writers can increment concurrently. */
export interface Counter {
  /**
   * Adds an integer (1 by default) and returns the new value, creating the key if necessary. Fails with
   * `number-invalid` if the key does not hold an integer, or if the result would exceed 2^53.
   * @example await bucket.counter('visits').add()
   */
  add(amount?: number, options?: AddOptions): Promise<number>
  /** Returns the current value, or 0 if the key is missing. */
  get(options?: DataReadOptions): Promise<number>
}

/**
 * A map whose fields can be changed concurrently. The last write to a field wins, and writes to different
 * fields do not conflict. The map is stored as one value of at most `valueBytesMax`, which every change
 * rewrites.
 */
export interface DataMap<T = unknown> {
  /** Returns the value of a field, or `undefined` if it is missing. */
  get(field: DataName, options?: DataReadOptions): Promise<T | undefined>
  /** Returns all fields, or an empty object if the key is missing. */
  all(options?: DataReadOptions): Promise<Record<string, T>>
  /**
   * Writes fields, and returns how many of them are new.
   * @example await bucket.map('ann').put({ city: 'Oslo', age: 33 })
   */
  put(fields: Readonly<Record<string, T>>, options?: ChangeOptions): Promise<number>
  /** Deletes fields, and returns how many of them existed. An empty map counts as a missing key. */
  delete(fields: DataName | readonly DataName[], options?: ChangeOptions): Promise<number>
  /** Adds an integer (1 by default) to a numeric field, and returns the new value. */
  add(field: DataName, amount?: number, options?: AddOptions): Promise<number>
  /** Adds members to a set-valued field and returns how many are new. `get` returns the field as an array. */
  addTo(field: DataName, members: DataName | readonly DataName[], options?: ChangeOptions): Promise<number>
  /** Removes members from a set-valued field, and returns how many of them existed. */
  deleteFrom(
    field: DataName,
    members: DataName | readonly DataName[],
    options?: ChangeOptions,
  ): Promise<number>
}

/**
 * A set of strings or byte arrays, in which an add wins over a concurrent delete. The set is stored as one
 * value of at most `valueBytesMax`, which every change rewrites.
 */
export interface DataSet {
  /**
   * Adds members, and returns how many are new.
   * @example await bucket.set('tags').add(['red', 'green'])
   */
  add(members: DataName | readonly DataName[], options?: ChangeOptions): Promise<number>
  /** Removes members, and returns how many of them existed. An empty set counts as a missing key. */
  delete(members: DataName | readonly DataName[], options?: ChangeOptions): Promise<number>
  /** Checks whether the set contains the member. */
  has(member: DataName, options?: DataReadOptions): Promise<boolean>
  /** Returns all members as strings, sorted by their bytes. */
  all(options?: DataReadOptions): Promise<string[]>
  /** Returns the number of members. */
  size(options?: DataReadOptions): Promise<number>
}

/** A bucket's CRDT API. `bucket.get` returns counters as numbers, maps as objects, and sets as arrays. */
export interface DataTypes {
  /** Returns the counter stored under this key. */
  counter(key: DataName): Counter
  /** Returns the map stored under this key. */
  map<F = unknown>(key: DataName): DataMap<F>
  /** Returns the set stored under this key. To write a plain value, use `put` instead. */
  set(key: DataName): DataSet
}
