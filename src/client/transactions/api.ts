// The public types of `cluster.update`.

import type { Millis } from '../../base/units.js'
import type { KeyInput, RequestOptions } from '../api/listings.js'
import type { Explanation } from '../api/reports.js'

/** A key of a transaction: an exact bucket of the cluster, and a key in it. */
export type TransactionKey<T = unknown> = readonly [
  bucket: { readonly name: string; get(key: KeyInput): Promise<{ readonly values: readonly T[] }> },
  key: KeyInput,
]

/** The values of a transaction's keys, in the same order. A key without a value has `undefined`. */
export type TransactionValues<Keys extends readonly TransactionKey[]> = {
  -readonly [At in keyof Keys]: (Keys[At] extends TransactionKey<infer T> ? T : never) | undefined
}

/** What a transaction writes to each of its keys. `undefined` leaves a key unchanged. */
export type TransactionChanges<Keys extends readonly TransactionKey[]> = {
  readonly [At in keyof Keys]:
    | (Keys[At] extends TransactionKey<infer T> ? T | TransactionWrite<T> : never)
    | undefined
}

/** A deletion, or a value with an expiry. Only `TransactionWrites` creates these. */
export interface TransactionWrite<T> {
  readonly kind: 'ringspun-write'
  readonly value: T | undefined
}

/** The second argument of a transaction's function. It creates the writes that are not plain values. */
export interface TransactionWrites {
  /** Deletes the key. */
  readonly remove: () => TransactionWrite<never>
  /** Writes a value with an expiry option of `update`, instead of the bucket's `ttl` or the key's expiry. */
  readonly expiring: <T>(
    value: T,
    expiry: { readonly ttl?: Millis; readonly expiresAt?: Millis; readonly keepExpiry?: boolean },
  ) => TransactionWrite<T>
}

/** Options for `cluster.update`. */
export interface TransactionOptions extends RequestOptions {
  /**
   * Makes the call safe to repeat, for example after an indeterminate error. Of all calls with this ID in the
   * cluster within 24 hours, at most one writes. The others resolve with `replayed: true`.
   */
  readonly id?: string | undefined
  /** Adds an `explanation` to the result or the error, with the steps and the messages for the first key. */
  readonly explain?: boolean | undefined
}

/** The result of `cluster.update`. */
export interface TransactionResult<Values> {
  /** Whether the transaction has written, in this call or in an earlier one with the same `id`. */
  readonly written: boolean
  /** True if an earlier call with the same `id` has written. The function's result was then not used. */
  readonly replayed: boolean
  /** The values of the keys after the transaction, or their current values if this call wrote nothing. */
  readonly values: Values
  /** The number of attempts. */
  readonly tries: number
  /** Present if `explain` was set. */
  readonly explanation?: Explanation
}

/** The transaction method of a cluster. */
export interface Transacting {
  /**
   * Changes up to 256 keys of exact buckets in one strictly serializable transaction. `change` receives their
   * values, and returns an array of new ones, or `undefined` to write nothing. It runs again after a
   * conflict, so it must have no side effects.
   * @example await cluster.update([[accounts, 'ann'], [accounts, 'bob']], ([ann = 0, bob = 0]) =>
   *   ann < 10 ? undefined : [ann - 10, bob + 10])
   */
  update<const Keys extends readonly TransactionKey[]>(
    keys: Keys,
    change: (
      values: TransactionValues<Keys>,
      writes: TransactionWrites,
    ) =>
      | NoInfer<TransactionChanges<Keys>>
      | undefined
      | Promise<NoInfer<TransactionChanges<Keys>> | undefined>,
    options?: TransactionOptions,
  ): Promise<TransactionResult<TransactionValues<Keys>>>
}
