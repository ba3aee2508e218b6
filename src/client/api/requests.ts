// The public types of single-key requests: their options and their results. As in Dynamo 4.1, a get returns
// the values and an opaque context, and a put passes that context back.

import type { Millis } from '../../base/units.js'
import type { RequestOptions } from './listings.js'
import type { Explanation } from './reports.js'

/**
 * Which failure a write survives on a replica that counts toward `dw`. With `'memory'`, it survives a crash
 * of the node's thread. With `'os'`, it is written to a file and survives a crash of the process. With
 * `'disk'`, that file is fsynced, so it also survives a power failure.
 */
export type Durability = 'memory' | 'os' | 'disk'

/**
 * An opaque string that identifies the versions of a key that a read or write has seen. You can store it or
 * send it elsewhere, but must pass it back unchanged.
 */
export type ContextToken = string

/** Options for reading from a bucket. */
export interface ReadOptions extends RequestOptions {
  /**
   * Adds an `explanation` to the result or error of a `get`: which nodes were asked, what each replied and
   * when, and which version won. The call waits 20 to 200 ms longer, for late responses,
   * and up to 1.3 seconds longer if a node hangs.
   * @defaultValue false
   */
  readonly explain?: boolean | undefined
  /**
   * The number of replicas that must respond, from 1 to n. Lower is faster. If r + w > n, a read sees every
   * acknowledged write while the key's nodes are up.
   * @defaultValue the bucket's `r`
   */
  readonly r?: number | undefined
  /**
   * How many of the `r` replicas must be primaries (the key's first n nodes), from 0 to r. If pr + pw > n, a
   * read sees every acknowledged write even while nodes fail and recover.
   * @defaultValue 0
   */
  readonly pr?: number | undefined
  /**
   * In a bucket with a home, checks the home first, so that the read sees the writes that other hosts have
   * replicated. Fails with `unavailable` if the home does not respond in time. Not supported by `getSync`,
   * counters, maps or sets.
   * @defaultValue false
   */
  readonly home?: boolean | undefined
}

/** Options for writing to a bucket. */
export interface WriteOptions extends RequestOptions {
  /**
   * Adds an `explanation` to the result or error of a `put`, `update` or `delete`: which nodes were asked,
   * and what each replied and when. The call waits 20 to 200 ms longer, for late responses,
   * and up to 1.3 seconds longer if a node hangs.
   * @defaultValue false
   */
  readonly explain?: boolean | undefined
  /**
   * The context from an earlier get or put of this key. The write replaces exactly the versions that it
   * covers. In an exact bucket, the write fails with `condition-failed` if the key has been written since.
   * Without a context, a put in a bucket with siblings adds another sibling.
   */
  readonly context?: ContextToken | undefined
  /**
   * The number of replicas that must store the write before it is acknowledged, from 1 to n.
   * @defaultValue the bucket's `w`
   */
  readonly w?: number | undefined
  /**
   * How many of the `w` replicas must store the write at the bucket's `durability` level, from 0 to w. With
   * 0, the write does not wait for the disk.
   * @defaultValue the bucket's `dw`
   */
  readonly dw?: number | undefined
  /**
   * How many of the `w` replicas must be primaries (the key's first n nodes), from 0 to w. With 0, fallback
   * nodes count too, so writes continue while nodes are down.
   * @defaultValue 0
   */
  readonly pw?: number | undefined
  /**
   * In a bucket with a home, waits until the home has the write, so that it survives the loss of this host.
   * On timeout, fails with `home-pending`: the write is stored locally and will be replicated later.
   * @defaultValue false
   */
  readonly home?: boolean | undefined
}

/** Options for `put` and `putMany`. */
export interface PutOptions extends WriteOptions {
  /**
   * The time until the value expires, in milliseconds. `Infinity` means never.
   * @defaultValue the bucket's `ttl`
   */
  readonly ttl?: Millis | undefined
  /** When the value expires, as a `Date.now()` timestamp. An alternative to `ttl`. */
  readonly expiresAt?: Millis | undefined
  /**
   * Keeps the key's current expiry. Cannot be combined with `ttl` or `expiresAt`.
   * @defaultValue false
   */
  readonly keepExpiry?: boolean | undefined
  /**
   * Writes only if the key has no value (`'absent'`), has a value (`'present'`), or has not been written
   * since `context` was obtained (`'unchanged'`; without a context, if it has never been written). Otherwise
   * the put fails with `condition-failed`. One node checks the condition for all writers, but only an `exact`
   * bucket guarantees that while nodes fail. By default, the write is unconditional.
   * @example await stock.put('lamp', left - 1, { context, condition: 'unchanged' })
   */
  readonly condition?: 'absent' | 'present' | 'unchanged' | undefined
  /**
   * Returns the replaced values as `previous`, at the cost of a read.
   * @defaultValue false
   */
  readonly returnPrevious?: boolean | undefined
}

/** Options for `delete`. */
export interface DeleteOptions extends WriteOptions {
  /**
   * Returns the deleted values as `previous`, at the cost of a read.
   * @defaultValue false
   */
  readonly returnPrevious?: boolean | undefined
  /**
   * `'unchanged'` deletes the key only if it has not been written since `context` was obtained, and otherwise
   * fails with `condition-failed`. Any other condition fails with `option-invalid`.
   */
  readonly condition?: PutOptions['condition']
}

/** Options for `update`. The `timeout` covers all attempts together. */
export interface UpdateOptions extends Omit<PutOptions, 'context' | 'condition' | 'returnPrevious'> {
  /**
   * Keeps the key's current expiry. With `false`, the value gets the bucket's `ttl`, or never expires if the
   * bucket has none. `true` cannot be combined with `ttl` or `expiresAt`.
   * @defaultValue true, unless the call sets an expiry or the bucket has a `ttl`
   */
  readonly keepExpiry?: boolean | undefined
  /**
   * The maximum number of read-modify-write attempts. After the last one, the update fails with
   * `condition-failed`.
   * @defaultValue 1000
   */
  readonly tries?: number | undefined
}

/** The result of `update`. `Missing` is `never` if the update always writes a value. */
export interface UpdateResult<T, Missing = undefined> {
  /** A trace of the request. Present only if the `explain` option was set. */
  readonly explanation?: Explanation
  /** False if the update function returned `undefined`, which leaves the key unchanged. */
  readonly written: boolean
  /** The key's value after the update, or `undefined` if it has none. */
  readonly value: T | Missing
  /** The context of that value, for a later conditional write. */
  readonly context: ContextToken | undefined
  /** The number of attempts that the update took. */
  readonly tries: number
}

/** The result of reading one key. */
export interface GetResult<T> {
  /** A trace of the request. Present only if the `explain` option was set. */
  readonly explanation?: Explanation
  /**
   * All current values, with the most recently written last: none if the key is missing, and several after
   * concurrent writes. If the bucket has a `merge` function, the merged value is the only entry. The values
   * are copies that you may modify. Bytes are returned as Buffers; small ones share an ArrayBuffer, in which
   * each `byteOffset` is a multiple of 8.
   */
  readonly values: readonly T[]
  /**
   * The value, or `undefined` if the key is missing. Throws `too-many-siblings` if the key has siblings that
   * differ; in that case, use `values` or give the bucket a `merge` function.
   */
  readonly value: T | undefined
  /**
   * The context to pass to the put or delete that replaces these values, or `undefined` if the key has never
   * been written. It is not copied by `{ ...result }` or `postMessage`.
   */
  readonly context: ContextToken | undefined
  /** When the first of the values expires, in milliseconds since 1970, or 0 if none expires. */
  readonly expiresAt: Millis
}

/** The result of an acknowledged write. */
export interface WriteResult<T> {
  /** A trace of the request. Present only if the `explain` option was set. */
  readonly explanation?: Explanation
  /**
   * The context for this writer's next write of the key. It covers this write and the versions that this
   * write replaced, but no other sibling.
   */
  readonly context: ContextToken
  /** The number of replicas that had stored the write when it was acknowledged. */
  readonly w: number
  /** The number of replicas that had stored the write durably when it was acknowledged. */
  readonly dw: number
  /** The durability level that `dw` refers to, which is the bucket's `durability`. */
  readonly level: Durability
  /**
   * Whether the key had a value before this write. Only an `exact` bucket guarantees this under concurrent
   * writes; see docs/reference/guarantees.md.
   */
  readonly existed: boolean
  /** The key's values before this write. Empty unless the `returnPrevious` option was set. */
  readonly previous: readonly T[]
}
