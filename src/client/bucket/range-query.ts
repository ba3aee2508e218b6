// Validates the options of `range` and `count`, and translates them into bounds on index entries
// (core/indexing/terms.ts).

import { isBytes } from '../../base/bytes.js'
import { RingspunError } from '../../base/errors.js'
import { limits } from '../../base/limits.js'
import type { Millis } from '../../base/units.js'
import { type Bounds, boundsAfter, end } from '../../core/indexing/pages.js'
import {
  type Field,
  fieldOf,
  firstOrdered,
  prefixTermOf,
  termsOf,
  termsOfType,
} from '../../core/indexing/terms.js'
import type { KeyInput, KeyTypes, RequestOptions } from '../api/api.js'
import type { RangeBounds, RangeOptions } from '../api/listings.js'
import type { Indexes } from '../arguments/indexes.js'
import { describe, keyText } from '../arguments/keys.js'
import {
  checkFlag,
  checkInteger,
  checkOptions,
  checkWaitOptions,
  copyWaitOptions,
  integer,
  onUse,
} from '../arguments/option-checks.js'
import type { UsageWarnings } from '../catalog/usage-warnings.js'
import type { Scanned } from './listing.js'
import { pageShape, prefixShape } from './scan.js'

export const boundsShape = { ...prefixShape, index: onUse, equals: onUse, from: onUse, to: onUse }
const rangeShape = {
  ...boundsShape,
  ...pageShape,
  reverse: checkFlag,
  values: checkFlag,
  offset: integer(0, Number.MAX_SAFE_INTEGER),
  wait: integer(0, limits.timeoutMsMax),
  explain: checkFlag,
}
export const limitDefault = 128
const cursorForm = /^r\.([\w-]+)$/

export interface Indexed extends Scanned {
  /** The indexes that this program declared. The properties hold the latest declaration of any program. */
  readonly declared: Indexes
  readonly warnings: UsageWarnings | undefined
}

/** One bound on a field of an index. */
export interface GivenTerm {
  readonly option: string
  /** The position of the field in the index. */
  readonly field: number
  readonly term: string
}

/** A range query in the form that the nodes understand. */
export interface Query extends Bounds {
  /** The fields of the index; empty for key order. */
  readonly names: readonly string[]
  readonly fields: readonly Field[]
  /** The bounds that apply to fields, in the order of the fields. */
  readonly terms: readonly GivenTerm[]
  readonly waits: RequestOptions
  /** Set if the nodes are to look for arrays as well (array-fields.ts). */
  readonly probes?: readonly string[] | undefined
  /** Set if the nodes must be asked with messages, which the explanation shows. */
  readonly isExplained?: boolean | undefined
}

export interface PageQuery extends Query {
  readonly isReverse: boolean
  readonly limit: number
  readonly hasValues: boolean
  /** Whether the values ignore the handle's codec, as the index does. */
  readonly hasStoredValues?: boolean
  readonly isText: boolean
}

/** Adds the options that apply only to the first page. */
export interface FirstQuery extends PageQuery {
  readonly offset: number
  readonly waitMs: Millis
  /** The caller's options, if the page is to be explained. */
  readonly asked: RangeOptions<keyof KeyTypes> | undefined
}

export function pageQuery(bucket: Indexed, options: RangeOptions<keyof KeyTypes>): FirstQuery {
  checkOptions(options, rangeShape, 'range')
  const { limit = limitDefault, cursor, values: hasValues = true } = options
  const { names, fields, terms, from, to, waits } = queryOf(bucket, options)
  // A spread would cost as much as reading the page from shared memory.
  const query = {
    names,
    fields,
    terms,
    from,
    to,
    waits,
    probes: arrayProbes(terms),
    isExplained: options.explain,
    isReverse: options.reverse ?? false,
    limit: checkInteger('limit', limit, 1, hasValues ? limits.walkRowsMax : limits.listedKeysMax),
    hasValues,
    isText: options.keyType === 'text',
    offset: options.offset ?? 0,
    waitMs: options.wait ?? 0,
    asked: options.explain ? { ...options } : undefined,
  }
  // `URLSearchParams.get` returns null for the first page.
  return cursor === undefined || cursor === null ? query : { ...query, ...boundsAfterCursor(query, cursor) }
}

export function queryOf({ name, properties, declared, warnings }: Indexed, options: RangeBounds): Query {
  const indexes: Indexes = { ...properties.indexes, ...declared }
  const { index, equals = [] } = options
  const names = index === undefined ? [] : Object.hasOwn(indexes, index) ? indexes[index] : undefined
  if (names === undefined) {
    const known = Object.keys(indexes).join(', ')
    const remedy = known === '' ? 'declare it with the option indexes' : `its indexes are ${known}`
    throw invalid('index', `bucket ${name} has no index ${describe(index)}: ${remedy}`)
  }
  if (index !== undefined && !Object.hasOwn(declared, index)) warnings?.indexUsed(name, index, names)
  if (!Array.isArray(equals) || equals.length > names.length) {
    const most = index === undefined ? 'needs an index' : `must be a list of up to ${names.length} values`
    throw invalid('equals', `equals ${most}, got ${describe(equals)}`)
  }
  const terms = equals.map((value, field) => ({ option: 'equals', field, term: termOf('equals', value) }))
  const begin = terms.map(({ term }) => term).join('')
  const isByKey = equals.length === names.length
  const bound = (option: string, value: unknown) => {
    if (isByKey) return begin + keyBound(value as KeyInput)
    const term = termOf(option, value)
    terms.push({ option, field: equals.length, term })
    return begin + term
  }
  // Values without an order, such as NaN, are not below any bound.
  const least = options.to === undefined || isByKey ? begin : begin + firstOrdered
  let from = options.from === undefined ? least : bound('from', options.from)
  let to = options.to === undefined ? begin + end : bound('to', options.to)
  if (options.prefix !== undefined) {
    const first = begin + (isByKey ? keyBound(options.prefix) : prefixTerm(options.prefix))
    if (!isByKey) bound('prefix', options.prefix)
    if (first > from) from = first
    if (first + end < to) to = first + end
  }
  const waits = copyWaitOptions(options, 'range')
  checkWaitOptions(waits)
  return { names, fields: names.map(fieldOf), terms, from, to, waits }
}

export const unordered = termsOfType('unordered')

/** Returns the prefixes of the entries that array-fields.ts would read, if any field has a bound. */
export function arrayProbes(terms: readonly GivenTerm[]): string[] | undefined {
  if (terms.length === 0) return undefined
  return onePerField(terms).map(({ field }) => termsBefore(terms, field) + unordered.from)
}

export function onePerField(terms: readonly GivenTerm[]): GivenTerm[] {
  return terms.filter(({ field }, at) => field === at)
}

export function termsBefore(terms: readonly GivenTerm[], field: number): string {
  return terms.slice(0, field).reduce((begin, { term }) => begin + term, '')
}

function invalid(option: string, reason: string): RingspunError {
  return new RingspunError('option-invalid', reason, { option })
}

/** An empty bound sorts before all keys. */
function keyBound(value: KeyInput): string {
  return (value as { readonly length?: unknown })?.length === 0 ? '' : keyText(value)
}

function termOf(option: string, value: unknown): string {
  const max = limits.indexedTextBytesMax
  if ((typeof value === 'string' || isBytes(value)) && Buffer.byteLength(value) > max)
    throw invalid(option, `${option} must have at most ${max} bytes, got ${Buffer.byteLength(value)}`)
  const term = termsOf([value])
  if (term !== undefined) return term
  const what = 'a well-formed string, bytes, a number, a date or a boolean'
  throw invalid(option, `${option} of an index must be ${what}, got ${describe(value)}`)
}

function prefixTerm(prefix: unknown): string {
  if (typeof prefix !== 'string' && !isBytes(prefix))
    throw invalid('prefix', `prefix of an index must be a string or bytes, got ${describe(prefix)}`)
  termOf('prefix', prefix)
  return prefixTermOf(prefix)
}

// The cursor is the last entry that the nodes proposed. It stays valid if the bucket is cleared.

export function cursorOf(entry: string): string {
  return `r.${Buffer.from(entry, 'latin1').toString('base64url')}`
}

/** Returns the bounds of the page after the cursor. */
export function boundsAfterCursor({ from, to, isReverse }: PageQuery, cursor: string): Bounds {
  const [, encoded = ''] = cursorForm.exec(String(cursor)) ?? []
  const last = Buffer.from(encoded, 'base64url').toString('latin1')
  if (last === '' || last < from || last >= to)
    throw new RingspunError('cursor-invalid', 'the cursor was not returned by this range')
  return boundsAfter({ from, to }, last, isReverse)
}
