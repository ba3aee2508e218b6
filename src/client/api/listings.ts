// The public types for reading many keys: unordered listings, and ranges ordered by key or by indexed fields.

import type { Millis } from '../../base/units.js'
import type { Explanation } from './reports.js'

/** A key of 1 to 65,536 bytes, given as bytes or as a string, which is stored as UTF-8. */
export type KeyInput = string | Uint8Array

/** Options that every request accepts. */
export interface RequestOptions {
  /**
   * How long to wait before failing with `deadline`, in milliseconds, from 1 to 3,600,000. If neither the
   * call nor the cluster sets it, a get, write or transaction may wait longer while a burst drains.
   * @defaultValue 5000, or the cluster's `timeout`; 60000 for `count` and `clear`; 600000 for `verify` and
   * `repair`
   */
  readonly timeout?: Millis | undefined
  /**
   * Cancels the wait for the result. A write that was already sent fails with `aborted-in-flight`, and may
   * still take effect.
   */
  readonly signal?: AbortSignal | undefined
}

/** The types in which listings return keys. With `'text'`, bytes that are not valid UTF-8 become U+FFFD. */
export interface KeyTypes {
  readonly bytes: Uint8Array
  readonly text: string
}

/** Options that select keys by prefix. */
export interface PrefixOptions extends RequestOptions {
  /** Selects only keys that start with this prefix. By default, all keys are selected. */
  readonly prefix?: KeyInput | undefined
}

/** Options for `keys` and `entries`. */
export interface ScanOptions<K extends keyof KeyTypes = 'bytes'> extends PrefixOptions {
  /** The `cursor` of the previous page. Null or undefined starts at the first page. */
  readonly cursor?: string | null | undefined
  /**
   * The approximate number of keys per page: 1 to 512, or up to 16,384 for `scan` with `values: false`.
   * @defaultValue 128 for `scan`, 512 for `entries`, and as many as fit for `keys`
   */
  readonly limit?: number | undefined
  /**
   * Whether keys are returned as Uint8Arrays (`'bytes'`) or as strings (`'text'`).
   * @defaultValue 'bytes'
   */
  readonly keyType?: K | undefined
}

/** Options for `scan`. */
export interface PageOptions<K extends keyof KeyTypes = 'bytes'> extends ScanOptions<K> {
  /**
   * If false, only the keys are read, and each entry's `values` is empty.
   * @defaultValue true
   */
  readonly values?: boolean | undefined
}

/** One entry of a listing or range. `Missing` is `never` if the entry is known to have a value. */
export interface ListedEntry<T, K extends keyof KeyTypes = 'bytes', Missing = undefined> {
  /** The key, in the type selected by `keyType`. */
  readonly key: KeyTypes[K]
  /** All current values of the key. There are several after concurrent writes, unless `merge` is set. */
  readonly values: readonly T[]
  /** The key's value. Throws `too-many-siblings` if the key has siblings that differ. */
  readonly value: T | Missing
}

/** One page of a listing. */
export interface ScanPage<T, K extends keyof KeyTypes = 'bytes', Missing = undefined> {
  readonly entries: readonly ListedEntry<T, K, Missing>[]
  /** The cursor to pass for the next page, or `undefined` if this is the last page. */
  readonly cursor: string | undefined
}

/** One page of a range. */
export interface RangePage<T, K extends keyof KeyTypes = 'bytes', Missing = undefined>
  extends ScanPage<T, K, Missing> {
  /** A trace of the request. Present only if the `explain` option was set. */
  readonly explanation?: Explanation
}

/**
 * A value that can bound an index range. Booleans sort first, followed by numbers and bigints, then dates,
 * then strings in UTF-8 order.
 */
export type IndexedValue = boolean | number | bigint | Date | string

type Whole =
  IndexedValue | null | undefined | Uint8Array | readonly unknown[] | ((...given: never) => unknown)

/** The path of a field in `T`, such as `date` or `address.city`. Any string if `T` is unknown. */
export type FieldOf<T, Depth extends readonly unknown[] = []> = unknown extends T
  ? string
  : T extends Whole
    ? never
    : Depth['length'] extends 4
      ? never
      : {
          [K in keyof T & string]: K | `${K}.${FieldOf<NonNullable<T[K]>, readonly [...Depth, 0]>}`
        }[keyof T & string]

/**
 * The option `indexes`. If the names of the indexes are given as a type, exactly those must be declared. They
 * are never inferred, because a program may also use indexes that another program declared.
 */
export type IndexesOf<T, Index extends string> = Readonly<
  Record<[Index][Index extends unknown ? 0 : never], readonly FieldOf<T>[]>
>

/** Selects the entries of a range. */
export interface RangeBounds<Index extends string = string> extends RequestOptions {
  /** The name of the index that orders the range. By default, entries are ordered bytewise by key. */
  readonly index?: Index | undefined
  /**
   * The required values of the index's leading fields. `from`, `to` and `prefix` then apply to the next
   * field, or to the key if no field is left.
   */
  readonly equals?: readonly (IndexedValue | Uint8Array)[] | undefined
  /** The inclusive lower bound of the key or indexed field. By default, there is no bound. */
  readonly from?: KeyInput | IndexedValue | undefined
  /** The exclusive upper bound of the key or indexed field. By default, there is no bound. */
  readonly to?: KeyInput | IndexedValue | undefined
  /** Selects only keys, or string values of the indexed field, that start with this prefix. */
  readonly prefix?: KeyInput | undefined
}

/** Options for `range`. */
export interface RangeOptions<K extends keyof KeyTypes = 'bytes', Index extends string = string>
  extends RangeBounds<Index> {
  /**
   * Returns the entries in descending order.
   * @defaultValue false
   */
  readonly reverse?: boolean | undefined
  /**
   * The number of entries per page: 1 to 512, or up to 16,384 with `values: false`.
   * @defaultValue 128
   */
  readonly limit?: number | undefined
  /** The `cursor` of the previous page of the same range. Null or undefined starts at the first page. */
  readonly cursor?: string | null | undefined
  /**
   * How many entries to skip, for numbered pages. Deleted and expired keys do not count. The cost grows with
   * the offset, so use `cursor` to read all pages. Default 0.
   */
  readonly offset?: number | undefined
  /**
   * How long to wait for a first entry if the range is empty, in milliseconds, up to 3,600,000. If none
   * arrives, the page is empty.
   * @defaultValue 0
   * @example
   * const { entries } = await jobs.range({ index: 'byState', equals: ['waiting'], limit: 1, wait: 60_000 })
   */
  readonly wait?: Millis | undefined
  /**
   * Adds an `explanation` to the page or error: which nodes were asked, and what each replied and when.
   * @defaultValue false
   */
  readonly explain?: boolean | undefined
  /**
   * If false, only the keys are read, and each entry's `values` is empty.
   * @defaultValue true
   */
  readonly values?: boolean | undefined
  /**
   * Whether keys are returned as Uint8Arrays (`'bytes'`) or as strings (`'text'`).
   * @defaultValue 'bytes'
   */
  readonly keyType?: K | undefined
}

/** Await it to get one page, or iterate over it to get the entries of this page and all later ones. */
export type RangeResult<T, K extends keyof KeyTypes = 'bytes', Missing = undefined> = Promise<
  RangePage<T, K, Missing>
> &
  AsyncIterable<ListedEntry<T, K, Missing>>

// `range`, `scan`, `entries` and `update` each have a precise overload, followed by a general one. TypeScript
// ignores type parameters when it compares overloads, so if the precision comes from a type parameter, a
// wrapper or mock only has to implement the general form. Both overloads declare that parameter, because the
// arguments of such a mock would otherwise lose their inferred types.

/** The range queries of a bucket. */
export interface Ranges<T, Index extends string = string> {
  /**
   * Reads keys and values in order. A page includes every write that was acknowledged before the call. A key
   * that moves in the index meanwhile may be missing, or appear in two pages, but never twice in one. A range
   * waits while the nodes build its index, or the key order of the bucket. If that takes too long, it fails
   * with `deadline` and `details.percentBuilt`. A page, or a loop over all pages, never shows half of a
   * transaction.
   * @example
   * const page = await orders.range({ index: 'byCustomer', equals: ['ann'], reverse: true, limit: 20 })
   * @example
   * for await (const { key, value } of orders.range({ from: '2026-12', to: '2027', keyType: 'text' }))
   *   console.log(key, value)
   */
  range<K extends keyof KeyTypes = 'bytes', Missing extends undefined = never>(
    options?: RangeOptions<K, Index> & { readonly values?: true | undefined },
  ): RangeResult<T, K, Missing>
  /** With `values: false`, the entries have no value. */
  range<K extends keyof KeyTypes = 'bytes', _Missing extends undefined = never>(
    options?: RangeOptions<K, Index>,
  ): RangeResult<T, K>
}
