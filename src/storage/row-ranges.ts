// Operations on sets of row names. A set is a list of ranges, in the form that salvage/gaps.ts describes.

import type { Range } from './redo-log/logged-store.js'
import { allRows, gapsWithin } from './salvage/gaps.js'

export type RowRanges = readonly Range[]

export const everyRow: RowRanges = [allRows]

export function intersectionOf(a: RowRanges, b: RowRanges): RowRanges {
  return a.flatMap((range) => gapsWithin(b, range))
}

/** Whether every row of `part` is in `whole`. */
export function includesAll(whole: RowRanges, part: RowRanges): boolean {
  return part.every((range) => {
    const [common] = gapsWithin(whole, range)
    return common?.from === range.from && common.to === range.to
  })
}

/** Whether the set has a row that starts with `prefix`. */
export function includesPrefix(ranges: RowRanges, prefix: string): boolean {
  return gapsWithin(ranges, { from: prefix, to: prefix + allRows.to }).length > 0
}
