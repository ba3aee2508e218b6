// Sorts the changes of a log by row, and merges sorted sources. The disk may be full or read-only, so there
// are no temporary files: a log with too many rows is scanned once for each window of rows that fits.
//
// Invariant: a window holds every row of its range that the log has changed.

import { lowerBound } from '../../base/binary-search.js'
import { isBytes } from '../../base/bytes.js'
import { Heap } from '../../base/heap.js'
import type { Range } from '../redo-log/logged-store.js'
import type { RowKey } from '../store.js'
import { allRows } from './gaps.js'

export interface RowChange {
  readonly row: RowKey
  /** Orders the changes of one row. It is 0 for a remnant. */
  readonly sequence: number
  /** The bytes, a function that reads them, or undefined for a deletion. */
  readonly value: Uint8Array | (() => Uint8Array) | undefined
}

/** Visits changes in any order, and the same ones at every call. */
export type Scan = (visit: (change: RowChange) => void) => void

export function bytesOf({ value }: RowChange): Uint8Array | undefined {
  return typeof value === 'function' ? value() : value
}

export function newerOf(a: RowChange, b: RowChange): RowChange {
  return b.sequence > a.sequence ? b : a
}

const windowBytesDefault = 16 * 1024 * 1024
const changeOverheadBytes = 200
/** The share of its rows that a full window keeps. */
const keptShare = 2 / 3

interface Window extends Range {
  readonly rows: readonly RowKey[]
  readonly changes: ReadonlyMap<RowKey, RowChange>
}

export class SortedChanges {
  private last: Window | undefined

  constructor(
    private readonly scan: Scan,
    private readonly combine = newerOf,
    private readonly windowBytes = windowBytesDefault,
  ) {}

  /** Yields one combined change per row, in order. */
  *within(range: Range): Generator<RowChange> {
    for (let { from } = range; from < range.to;) {
      if (this.last === undefined || from < this.last.from || from >= this.last.to)
        this.last = this.load(from)
      const { rows, changes, to } = this.last
      for (let at = lowerBound(rows, from); at < rows.length && (rows[at] as RowKey) < range.to; at++)
        yield changes.get(rows[at] as RowKey) as RowChange
      from = to
    }
  }

  private load(from: RowKey): Window {
    const changes = new Map<RowKey, RowChange>()
    let { to } = allRows
    let bytes = 0
    this.scan((change) => {
      const { row } = change
      if (row < from || row >= to) return
      const known = changes.get(row)
      const combined = known === undefined ? change : this.combine(known, change)
      changes.set(row, combined)
      bytes += sizeOf(combined) - sizeOf(known)
      if (bytes <= this.windowBytes || changes.size === 1) return
      const excess = [...changes.keys()].sort().slice(Math.floor(changes.size * keptShare))
      to = excess[0] as RowKey
      for (const dropped of excess) {
        bytes -= sizeOf(changes.get(dropped))
        changes.delete(dropped)
      }
    })
    return { from, to, changes, rows: [...changes.keys()].sort() }
  }
}

function sizeOf(change: RowChange | undefined): number {
  if (change === undefined) return 0
  const { row, value } = change
  return changeOverheadBytes + row.length + (isBytes(value) ? value.length : 0)
}

export interface Source<Item> {
  /** No item precedes this row. The source is not read, and takes no memory, until the merge gets there. */
  readonly from?: RowKey
  readonly items: Iterable<Item>
}

/** Merges sorted sources. Yields all items of one row together, in the order of their sources. */
export function* groupByRow<Item extends { readonly row: RowKey }>(
  sources: readonly Source<Item>[],
): Generator<[Item, ...Item[]]> {
  type Cursor = { row: RowKey; item: Item | undefined; rank: number; rest: Iterator<Item> }
  const heap = new Heap<Cursor>((a, b) => (a.row === b.row ? a.rank < b.rank : a.row < b.row))
  for (const [rank, { from = '', items }] of sources.entries())
    heap.push({ row: from, item: undefined, rank, rest: items[Symbol.iterator]() })
  for (let row = heap.peek()?.row; row !== undefined; row = heap.peek()?.row) {
    const group: Item[] = []
    while (heap.peek()?.row === row) {
      const cursor = heap.pop() as Cursor
      if (cursor.item !== undefined) group.push(cursor.item)
      const next = cursor.rest.next()
      if (next.done) continue
      cursor.item = next.value
      cursor.row = next.value.row
      heap.push(cursor)
    }
    if (group.length > 0) yield group as [Item, ...Item[]]
  }
}
