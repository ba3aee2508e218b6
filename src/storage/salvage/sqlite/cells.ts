// Parses the B-tree pages of SQLite's file format. `entries` is an index tree, whose interior cells hold rows
// too. `large_values` is a table tree, ordered by row ID.
//
//     page:  type (1), first free block (2), cell count (2), start of the cells (2), fragmented bytes (1),
//            last child if interior (4), offsets of the cells (2 each)
//     cell:  child if interior (4), payload length, row ID in a table, payload, first overflow page (4)
//
// Invariant: any bytes are accepted without an exception. The checksums of the rows decide what is intact.

import { viewOf } from '../../../base/bytes.js'
import { pageBytes } from '../../sqlite/row-table.js'
import type { Pages } from './pages.js'

export const pageType = { indexInterior: 2, tableInterior: 5, indexLeaf: 10, tableLeaf: 13 } as const

/** The limits of the part of a payload that stays in its cell, for pages of 4,096 bytes. */
const localBytes = { min: 489, indexMax: 1002, tableMax: 4061 } as const
const overflowBytes = pageBytes - 4
const integerBytes = [0, 1, 2, 3, 4, 6]
const columnsMax = 4

export interface Cell {
  /** The page with the preceding rows, or 0 in a leaf. */
  readonly child: number
  readonly id: number
  readonly payloadBytes: number
  /** The part of the payload that is in this page. */
  readonly from: number
  readonly to: number
  readonly size: number
}

const isInterior = (type: number) => type < pageType.indexLeaf
const offsetsAt = (type: number) => (isInterior(type) ? 12 : 8)

export const cellCount = (page: Buffer): number => Math.min(page.readUInt16BE(3), pageBytes / 4)
export const lastChild = (page: Buffer): number => page.readUInt32BE(8)

class Cursor {
  constructor(
    private readonly bytes: Buffer,
    public at: number,
  ) {}

  varint(): number {
    for (let value = 0, left = 7; ; left--) {
      const byte = this.bytes[this.at++] ?? 0
      value = value * 0x80 + (byte & 0x7f)
      if (byte < 0x80 || left === 1) return value
    }
  }
}

/** Returns undefined if the cell does not lie within the page. */
export function cellAt(page: Buffer, type: number, index: number): Cell | undefined {
  const start = page.readUInt16BE(offsetsAt(type) + 2 * index)
  if (start <= offsetsAt(type) + 2 * index || start + 4 > pageBytes) return undefined
  const isTable = type === pageType.tableInterior || type === pageType.tableLeaf
  const child = isInterior(type) ? page.readUInt32BE(start) : 0
  const cursor = new Cursor(page, isInterior(type) ? start + 4 : start)
  const payloadBytes = type === pageType.tableInterior ? 0 : cursor.varint()
  const id = isTable ? cursor.varint() : 0
  const max = isTable ? localBytes.tableMax : localBytes.indexMax
  const remainder = localBytes.min + ((payloadBytes - localBytes.min) % overflowBytes)
  const to = cursor.at + (payloadBytes <= max ? payloadBytes : remainder <= max ? remainder : localBytes.min)
  const end = payloadBytes <= max ? to : to + 4
  return end > pageBytes ? undefined : { child, id, payloadBytes, from: cursor.at, to, size: end - start }
}

/** Returns the cells that the page would have with this type, without relying on its header. */
export function possibleCells(page: Buffer, type: number): Cell[] {
  const cells: Cell[] = []
  for (let index = 0, misses = 0; index < pageBytes / 4 && misses < 3; index++) {
    const cell = cellAt(page, type, index)
    if (cell === undefined) misses++
    else cells.push(cell)
  }
  return cells
}

/** Whether the cells and the free space add up to the page. This reveals a corrupt cell count. */
export function isAccountedFor(page: Buffer, cells: readonly (Cell | undefined)[]): boolean {
  let bytes = page.readUInt16BE(5) + page.readUInt8(7)
  for (let at = page.readUInt16BE(1), last = 0; at !== 0; last = at, at = page.readUInt16BE(at)) {
    if (at <= last || at + 4 > pageBytes) return false
    bytes += page.readUInt16BE(at + 2)
  }
  return cells.reduce((sum, cell) => sum + (cell?.size ?? Number.NaN), bytes) === pageBytes
}

/** Returns the columns of a cell's record, or none if it is not a record of nulls, integers and blobs. */
export function columnsOf(pages: Pages, page: Buffer, cell: Cell): (Buffer | number | null)[] {
  const header = new Cursor(page, cell.from)
  let at = header.varint()
  const types: number[] = []
  while (header.at < cell.from + at && types.length < columnsMax) types.push(header.varint())
  if (types.reduce((sum, type) => sum + sizeOf(type), at) !== cell.payloadBytes) return []
  const payload = payloadOf(pages, page, cell)
  if (payload === undefined) return []
  return types.map((type) => {
    const start = at
    at += sizeOf(type)
    if (type >= 12) return viewOf(payload, start, at)
    return type === 0 ? null : type >= 8 ? type - 8 : payload.readIntBE(start, at - start)
  })
}

/** Serial types 8 and 9 are the constants 0 and 1, and even types from 12 on are blobs. */
function sizeOf(type: number): number {
  if (type >= 12 && type % 2 === 0) return (type - 12) / 2
  return type === 8 || type === 9 ? 0 : (integerBytes[type] ?? Number.NaN)
}

function payloadOf(pages: Pages, page: Buffer, { from, to, payloadBytes }: Cell): Buffer | undefined {
  const parts = [viewOf(page, from, to)]
  if (to - from === payloadBytes) return parts[0]
  let next = page.readUInt32BE(to)
  for (let left = payloadBytes - (to - from); left > 0; left -= overflowBytes) {
    if (next === 0 || parts.length > pages.imageCount) return undefined
    const overflow = pages.page(next)
    parts.push(overflow.subarray(4))
    next = overflow.readUInt32BE(0)
  }
  return Buffer.concat(parts, payloadBytes)
}
