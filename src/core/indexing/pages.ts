// Pages of index entries, and how the pages of several replicas are combined.

import { keyOfEntry } from './terms.js'

export interface Page {
  readonly entries: string[]
  /** Whether the page was truncated, so that more entries within the bounds follow the last one. */
  readonly isCut: boolean
}

/** `from` is included, `to` is not. */
export interface Bounds {
  readonly from: string
  readonly to: string
}

export interface PageRequest extends Bounds {
  readonly limit: number
  readonly isReverse: boolean
  /** Set if a truncated page is of no use, so that it need not have any entries. */
  readonly isAllOrNothing?: boolean
}

/** Greater than every character of an entry. */
export const end = '\u0100'

/** Asks whether any entry has this prefix. */
export function probeOf(prefix: string): PageRequest {
  return { from: prefix, to: prefix + end, limit: 1, isReverse: false }
}

/** Returns the part of the bounds that follows this entry. */
export function boundsAfter({ from, to }: Bounds, last: string, isReverse: boolean): Bounds {
  return isReverse ? { from, to: last } : { from: `${last}\0`, to }
}

/** Returns the part of the bounds that a page covers if it ends with this entry. */
export function boundsThrough({ from, to }: Bounds, last: string, isReverse: boolean): Bounds {
  return isReverse ? { from: last, to } : { from, to: `${last}\0` }
}

/**
 * Merges pages with the same bounds. The result ends where the first of them is truncated, because nothing is
 * known beyond that point. The limit counts keys, because replicas list a moving key at different places.
 */
export function mergeEntryPages(
  pages: readonly Page[],
  limit: number,
  { fields, isReverse }: { readonly fields: readonly string[]; readonly isReverse: boolean },
): Page {
  const isBefore = isReverse ? (a: string, b: string) => a > b : (a: string, b: string) => a < b
  let bound: string | undefined
  for (const { entries, isCut } of pages) {
    const last = entries.at(-1)
    if (isCut && last !== undefined && (bound === undefined || isBefore(last, bound))) bound = last
  }
  const all = [...new Set(pages.flatMap(({ entries }) => entries))].sort()
  if (isReverse) all.reverse()
  const known = bound === undefined ? all : all.slice(0, all.indexOf(bound) + 1)
  const length = known.length > limit && fields.length > 0 ? lengthFor(known, limit, fields.length) : limit
  return { entries: known.slice(0, length), isCut: bound !== undefined || known.length > length }
}

/** Counts the leading entries that together have at most `limit` keys. */
function lengthFor(entries: readonly string[], limit: number, terms: number): number {
  const keys = new Set<string>()
  const excess = entries.findIndex((entry) => keys.add(keyOfEntry(entry, terms)).size > limit)
  return excess < 0 ? entries.length : excess
}
