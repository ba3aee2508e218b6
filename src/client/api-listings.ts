// The public interface of reads of many keys: listings in no order, and ranges in the order of keys or of fields of the values. Types only.

import type { Millis } from '../base/units.js'
import type { Explanation } from './api-reports.js'

/** A key: text (stored as its UTF-8 bytes) or bytes. 1 to 65,536 bytes. */
export type KeyInput = string | Uint8Array

export interface RequestOptions {
  /**
   * The longest wait, in milliseconds: 1 to 3,600,000. Default 5,000; 60,000 for `count` and `clear`; 600,000 for `verify` and
   * `repair`. Later the request fails with `deadline`.
   */
  readonly timeout?: Millis | undefined
  /** Aborting it ends the wait at once. A write that was already sent may still happen: it fails with `aborted-in-flight`. */
  readonly signal?: AbortSignal | undefined
}

/** How listings return keys. Text replaces bytes that are not UTF-8 by U+FFFD. */
export interface KeyTypes {
  readonly bytes: Uint8Array
  readonly text: string
}

/** Which keys `count` and `clear` mean. */
export interface PrefixOptions extends RequestOptions {
  /** Only keys that begin with this. Default: all keys. */
  readonly prefix?: KeyInput | undefined
}

export interface ScanOptions<K extends keyof KeyTypes = 'bytes'> extends PrefixOptions {
  /** The `cursor` of the previous page. Null or undefined starts at the first page. */
  readonly cursor?: string | null | undefined
  /**
   * Keys per page, about: 1 to 512, and up to 16,384 for `scan` without values. Default 128 for `scan`, 512 for `entries`, and for `keys` as
   * many as fit.
   */
  readonly limit?: number | undefined
  /** 'bytes' (default) returns keys as Uint8Arrays, 'text' as strings. */
  readonly keyType?: K | undefined
}

export interface PageOptions<K extends keyof KeyTypes = 'bytes'> extends ScanOptions<K> {
  /** Default true. False reads the keys alone, and returns them with empty `values`. */
  readonly values?: boolean | undefined
}

export interface ListedEntry<T, K extends keyof KeyTypes = 'bytes'> {
  readonly key: KeyTypes[K]
  readonly values: readonly T[]
  /** As in the result of `get`: throws `too-many-siblings` when there are several that differ. */
  readonly value: T | undefined
}

export interface ScanPage<T, K extends keyof KeyTypes = 'bytes'> {
  readonly entries: readonly ListedEntry<T, K>[]
  /** Pass it to `scan` for the next page. Undefined: this was the last. */
  readonly cursor: string | undefined
}

export interface RangePage<T, K extends keyof KeyTypes = 'bytes'> extends ScanPage<T, K> {
  /** With `explain`. */
  readonly explanation?: Explanation
}

/** The values that an index orders: first booleans, then numbers and bigints, dates, and strings by UTF-8. */
export type IndexedValue = boolean | number | bigint | Date | string

type Whole =
  | IndexedValue
  | null
  | undefined
  | Uint8Array
  | readonly unknown[]
  | ((...given: never) => unknown)

/** The fields of a value: `date`, or `address.city` for one within another. Any text if the type of the value is not known. */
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

/** Which entries a range has. */
export interface RangeBounds<Index extends string = string> extends RequestOptions {
  /** The name of an index of the bucket: the range is in its order. Default: the order of keys, by their bytes. */
  readonly index?: Index | undefined
  /** What the first fields of the index hold, in their order. `from`, `to` and `prefix` are about the next one, or behind the last about the key. */
  readonly equals?: readonly (IndexedValue | Uint8Array)[] | undefined
  /** The first key, or the least value of the field. Default: no bound. */
  readonly from?: KeyInput | IndexedValue | undefined
  /** The first that is not in the range any more. Default: no bound. */
  readonly to?: KeyInput | IndexedValue | undefined
  /** Only keys, or texts of the field, that begin with this. */
  readonly prefix?: KeyInput | undefined
}

export interface RangeOptions<K extends keyof KeyTypes = 'bytes', Index extends string = string>
  extends RangeBounds<Index> {
  /** True begins with the greatest. Default false. */
  readonly reverse?: boolean | undefined
  /** Entries per page: 1 to 512, and up to 16,384 without values. Default 128. */
  readonly limit?: number | undefined
  /** The `cursor` of the previous page of the same range. Null or undefined starts at the first page. */
  readonly cursor?: string | null | undefined
  /**
   * How many entries to skip, for numbered pages. Deleted and expired keys do not count. The cost grows with
   * the offset, so use `cursor` to read all pages. Default 0.
   */
  readonly offset?: number | undefined
  /**
   * How long to wait for the first entry while the range is empty, in milliseconds, up to 3,600,000. Then the page is empty. Default 0.
   * @example const { entries } = await jobs.range({ index: 'byState', equals: ['waiting'], limit: 1, wait: 60_000 })
   */
  readonly wait?: Millis | undefined
  /** True adds an `explanation` to the page, or to the error: which nodes were asked, and what each answered and when. Default false. */
  readonly explain?: boolean | undefined
  /** Default true. False returns the keys with empty `values`. */
  readonly values?: boolean | undefined
  /** 'bytes' (default) returns keys as Uint8Arrays, 'text' as strings. */
  readonly keyType?: K | undefined
}

/** Await it for one page, or loop over it for the entries of this page and all that follow. */
export type RangeResult<T, K extends keyof KeyTypes = 'bytes'> = Promise<RangePage<T, K>> &
  AsyncIterable<ListedEntry<T, K>>

export interface Ranges<T, Index extends string = string> {
  /**
   * Reads keys and values in order. A page includes every write that was acknowledged before the call. A key
   * that moves between two pages may appear twice or not at all. A range waits while the nodes build its index,
   * or the key order of the bucket. If that takes too long, it fails with `deadline` and `details.percentBuilt`.
   * @example const { entries, cursor } = await orders.range({ index: 'byCustomer', equals: ['ann'], reverse: true, limit: 20 })
   * @example for await (const { key, value } of orders.range({ from: '2026-12', to: '2027', keyType: 'text' })) console.log(key, value)
   */
  range<K extends keyof KeyTypes = 'bytes'>(options?: RangeOptions<K, Index>): RangeResult<T, K>
}
