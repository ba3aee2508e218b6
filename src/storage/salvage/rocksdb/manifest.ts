// Reads RocksDB's manifest, a log of edits that says which tables and write-ahead logs make up the store.
//
// Invariant: a manifest is used only if all its records are intact, apart from a torn last one.

import { Malformed, onlyMalformed, Reader } from '../../../base/bytes.js'
import type { Range } from '../../redo-log/logged-store.js'
import { allRows, successorOf } from '../gaps.js'
import type { Inspection, StoreFile } from '../inspection.js'
import { changeType, parseKey } from './internal-keys.js'
import { readLog } from './log-records.js'

export interface ListedTable extends Range {
  readonly size: number
}

export interface Manifest {
  /** The live tables by file number. */
  readonly tables: Map<number, ListedTable>
  /** The write-ahead logs with lower numbers have been flushed. */
  firstLog: number
  lastSequence: number
}

const tags = { comparator: 1, log: 2, lastSequence: 4, deletedTable: 6, newTable: 103 } as const
/** The other fields that hold one number: file numbers and column families. */
const numberTags: readonly number[] = [3, 9, 10, 200, 203]
/** A field whose tag has this bit starts with its length, and may be ignored. */
const ignorableBit = 1 << 13
const endOfTableFields = 1

/** Returns the newest manifest, or undefined if it is unusable. */
export function findManifest(inspection: Inspection): Manifest | undefined {
  const names = inspection.list().filter((name) => /^MANIFEST-\d+$/.test(name))
  const newest = names.sort((a, b) => a.length - b.length || (a < b ? -1 : 1)).at(-1)
  const pointer = pointerOf(inspection)
  const current = names.find((name) => pointer === `${name}\n`)
  if (newest === undefined) {
    inspection.reportEvident('', 'the manifest is missing', allRows)
    return undefined
  }
  if (current === undefined) inspection.reportEvident('CURRENT', 'the file is missing, or names no manifest')
  const manifest = readManifest(inspection.file(current ?? newest))
  if (manifest === undefined) inspection.reportEvident(current ?? newest, 'the manifest is corrupt', allRows)
  if (manifest === undefined || (current ?? newest) === newest) return manifest
  const later = readManifest(inspection.file(newest))
  if (later === undefined || later.firstLog <= manifest.firstLog) return manifest
  // A crash during an open also leaves a later manifest, but nothing was logged under that one.
  const isUsed = (name: string) =>
    name.endsWith('.log') &&
    Number.parseInt(name, 10) >= later.firstLog &&
    inspection.file(name).size > emptyLogBytes
  if (!inspection.list().some(isUsed) && !hasOldManifest(inspection)) return manifest
  inspection.report('CURRENT', `the file names ${current}, which is older than ${newest}`)
  return later
}

function pointerOf(inspection: Inspection): string {
  return inspection.file('CURRENT').read(0, 64).toString('latin1')
}

/** RocksDB may start the log that follows a recovery with an empty batch. */
const emptyLogBytes = 19

function readManifest(file: StoreFile): Manifest | undefined {
  const manifest: Manifest = { tables: new Map(), firstLog: -1, lastSequence: 0 }
  try {
    for (const stretch of readLog(file)) {
      if (stretch.kind === 'corrupt') return undefined
      if (stretch.kind === 'record') applyEdit(manifest, new Reader(stretch.bytes))
    }
  } catch (error) {
    onlyMalformed(error)
    return undefined
  }
  return manifest.firstLog < 0 ? undefined : manifest
}

function applyEdit(manifest: Manifest, edit: Reader): void {
  while (edit.rest > 0) {
    const tag = edit.varint()
    if (tag === tags.log) manifest.firstLog = Math.max(manifest.firstLog, edit.varint())
    else if (tag === tags.lastSequence) manifest.lastSequence = edit.varint()
    else if (tag === tags.deletedTable) manifest.tables.delete(readTableNumber(edit))
    else if (tag === tags.newTable) manifest.tables.set(readTableNumber(edit), readTable(edit))
    else if (numberTags.includes(tag)) edit.varint()
    else if (tag === tags.comparator || (tag & ignorableBit) !== 0) edit.skip(edit.varint())
    else throw new Malformed('unknown field in a manifest')
  }
}

function readTableNumber(edit: Reader): number {
  // The level does not matter, because sequence numbers order the changes.
  edit.varint()
  return edit.varint()
}

function readTable(edit: Reader): ListedTable {
  const size = edit.varint()
  const first = parseKey(edit.raw(edit.varint()))
  const last = parseKey(edit.raw(edit.varint()))
  // The lowest and highest sequence numbers.
  edit.varint()
  edit.varint()
  while (edit.varint() !== endOfTableFields) edit.skip(edit.varint())
  return {
    size,
    from: first.row,
    to: last.type === changeType.rangeDeletion ? last.row : successorOf(last.row),
  }
}

/** Whether CURRENT is older than the last time that the store was opened. */
export function hasOldManifest(inspection: Inspection): boolean {
  const current = Number(/^MANIFEST-(\d+)\n$/.exec(pointerOf(inspection))?.[1])
  const names = inspection.list()
  const numbersOf = (pattern: RegExp) => names.flatMap((name) => pattern.exec(name)?.[1] ?? []).map(Number)
  // An open writes a manifest, then CURRENT, and then an options file. A crash can leave a manifest that is
  // newer than CURRENT, but not the options file that follows it.
  const lastOptions = Math.max(...numbersOf(/^OPTIONS-(\d+)$/))
  return numbersOf(/^MANIFEST-(\d+)$/).some((manifest) => manifest > current && manifest < lastOptions)
}
