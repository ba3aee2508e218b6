// A gap is a range of rows for which a store cannot vouch. Within it, rows may be missing or outdated, and
// deleted rows may be back.
//
// Invariant: a list of gaps is sorted, and its ranges neither overlap nor touch.

import { firstWhere } from '../../base/binary-search.js'
import type { Range } from '../redo-log/logged-store.js'
import { endOfRows } from '../rocksdb/empty-ranges.js'
import type { Bounds } from '../row-keys.js'
import type { RowKey } from '../store.js'

export const allRows: Range = { from: '', to: endOfRows }

/** Returns the first name after `row`. */
export function successorOf(row: RowKey): RowKey {
  return `${row}\0`
}

export function rangeOf({ after, before }: Bounds): Range {
  return { from: successorOf(after), to: before }
}

export function onlyRow(row: RowKey): Range {
  return { from: row, to: successorOf(row) }
}

/** Returns the common part of two ranges, which is empty unless `from < to`. */
export function clamp(a: Range, b: Range): Range {
  return { from: a.from > b.from ? a.from : b.from, to: a.to < b.to ? a.to : b.to }
}

export function byStart(a: Range, b: Range): number {
  return a.from < b.from ? -1 : a.from > b.from ? 1 : 0
}

export function unionOf(ranges: readonly Range[]): Range[] {
  const union: { from: RowKey; to: RowKey }[] = []
  for (const { from, to } of [...ranges].sort(byStart)) {
    if (from >= to) continue
    const last = union.at(-1)
    if (last === undefined || from > last.to) union.push({ from, to })
    else if (to > last.to) last.to = to
  }
  return union
}

/** Returns the parts of the gaps that lie within `range`. */
export function gapsWithin(gaps: readonly Range[], range: Range): Range[] {
  const parts: Range[] = []
  for (let at = firstEndingAfter(gaps, range.from); at < gaps.length; at++) {
    const part = clamp(gaps[at] as Range, range)
    if (part.from >= part.to) break
    parts.push(part)
  }
  return parts
}

export function isInGap(gaps: readonly Range[], row: RowKey): boolean {
  const gap = gaps[firstEndingAfter(gaps, row)]
  return gap !== undefined && gap.from <= row
}

function firstEndingAfter(gaps: readonly Range[], row: RowKey): number {
  return firstWhere(gaps, ({ to }) => to > row)
}
