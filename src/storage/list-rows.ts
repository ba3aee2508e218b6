// The rows of a node's sorted lists (runtime/indexes). Each list has a number, and all of its rows form one
// range, so a single range deletion removes the list. It removes the header first, and a restart deletes any
// entries that have no header.
//
//     'x' 0 (4 bytes) NUL              owner: format, two maintaining incarnations, revision, crc32
//     'x' number (4 bytes) NUL         header: bucket prefix, fields, partitions built so far, crc32
//     'x' number (4 bytes) entry NUL   an entry (core/indexing/terms.ts): empty, or its expiry as an f64
//
// The final NUL does not change the order of entries. It lets a walk, which excludes its bounds, start at an
// entry.

import { float64At, Malformed, Reader, Writer } from '../base/bytes.js'
import { isSealed, sealed } from '../base/crc.js'
import type { Incarnation, Millis } from '../base/units.js'
import type { IndexEntry } from '../core/indexing/list-piece.js'
import { type Bounds as EntryBounds, end } from '../core/indexing/pages.js'
import type { Bounds } from './row-keys.js'
import type { Row, RowKey, Write } from './store.js'

/** Must change whenever an object would get a different entry. Lists in a different format are rebuilt. */
const format = 1
/** A second part of the format, at the end of the owner row. */
const revision = 1
const writer = new Writer(256)
const neverExpires = new Uint8Array(0)
const entryAt = 5

export interface ListHeader {
  readonly id: number
  /** The common prefix of the keys of one generation of a bucket. */
  readonly prefix: string
  /** The fields by which the list is sorted; empty for key order. */
  readonly fields: readonly string[]
  /** The list covers the object rows of the partitions below this number. */
  readonly built: number
  /**
   * The wall clock time of the last use, for an index that is no longer declared, and for a key list that
   * only listings asked for.
   */
  readonly unusedSince?: Millis | undefined
}

/** The common prefix of the rows of a list. They all sort before the prefix of the next number. */
export function listRow(id: number): RowKey {
  return String.fromCharCode(0x78, id >>> 24, (id >>> 16) & 0xff, (id >>> 8) & 0xff, id & 0xff)
}

/** The first row of a list: the row that the empty entry would have. */
function headerRow(id: number): RowKey {
  return `${listRow(id)}\0`
}

export function isHeaderRow(row: RowKey): boolean {
  return row.length === entryAt + 1
}

export function listIdOfRow(row: RowKey): number {
  return Buffer.from(row.slice(0, entryAt).padEnd(entryAt, '\0'), 'latin1').readUInt32BE(1)
}

export const ownerRow: RowKey = headerRow(0)
export const allListRows = { from: 'x', to: 'y' } as const

/** The bounds of a walk whose first row is the header of the next list after this number. */
export function listsAfter(id: number): Bounds {
  return { after: listRow(id + 1), before: allListRows.to }
}

// -- entries ----------------------------------------------------------------------------------------------

/** `first` is the `listRow` of the list. */
export function entryWrite(first: RowKey, entry: string, ends: Millis): Write {
  const row = `${first}${entry}\0`
  if (ends === Number.POSITIVE_INFINITY) return { row, value: neverExpires }
  writer.reset()
  writer.f64(ends)
  return { row, value: writer.copy() }
}

export function entryDeletion(first: RowKey, entry: string): Write {
  return { row: `${first}${entry}\0`, value: undefined }
}

export function entryOfRow({ row, value }: Row): IndexEntry {
  const ends = value.length === 0 ? Number.POSITIVE_INFINITY : float64At(value, 0)
  return { entry: row.slice(entryAt, -1), ends }
}

/** The bounds of a walk over the entries within the given bounds. */
export function entryBounds(id: number, { from, to }: EntryBounds): Bounds {
  const first = listRow(id)
  const after = from === '' ? headerRow(id) : first + from
  return { after: pastPrefix(after) ?? after, before: pastPrefix(first + to) ?? `${first}${to}\0` }
}

/** For a bound that ends in `end`, which is not a byte: the first name after all names with its prefix. */
function pastPrefix(bound: string): RowKey | undefined {
  if (!bound.endsWith(end)) return undefined
  let length = bound.length - 1
  while (bound.charCodeAt(length - 1) === 0xff) length--
  return bound.slice(0, length - 1) + String.fromCharCode(bound.charCodeAt(length - 1) + 1)
}

// -- headers and owner ------------------------------------------------------------------------------------

export function headerWrite(header: ListHeader): Write {
  const { id, prefix, fields, built, unusedSince } = header
  writer.reset()
  writer.raw(Buffer.from(JSON.stringify({ id, prefix, fields, built, unusedSince })))
  return { row: headerRow(id), value: sealed(writer) }
}

export function headerDeletion(id: number): Write {
  return { row: headerRow(id), value: undefined }
}

/** Throws `Malformed` if the row is not an intact header. Stored key lists may have `builtInRevision`. */
export function decodeHeader({ row, value }: Row): ListHeader {
  const text = Buffer.from(unsealed(value)).toString()
  const { builtInRevision, ...header } = JSON.parse(text) as ListHeader & { builtInRevision?: number }
  if (row !== headerRow(header.id)) throw new Malformed('the header of a list is in the wrong row')
  return { ...header, built: builtInRevision ?? header.built }
}

/**
 * The owner row names the incarnations that keep the lists up to date. A node writes it before its meta row,
 * so it names the previous incarnation too.
 */
export function ownerWrite(previous: Incarnation, present: Incarnation): Write {
  writer.reset()
  writer.u8(format)
  writer.f64(previous)
  writer.f64(present)
  writer.u8(revision)
  return { row: ownerRow, value: sealed(writer) }
}

/** Throws `Malformed` if the row is corrupt. */
export function isOwner(value: Uint8Array, incarnation: Incarnation): boolean {
  const reader = new Reader(unsealed(value))
  const isMaintained = reader.u8() === format && [reader.f64(), reader.f64()].includes(incarnation)
  return isMaintained && reader.rest > 0 && reader.u8() === revision
}

function unsealed(value: Uint8Array): Uint8Array {
  if (value.length <= 4 || !isSealed(value)) throw new Malformed('invalid row of a list')
  return value.subarray(0, -4)
}
