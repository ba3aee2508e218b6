// Reads the redo log of a closed store: the records in its files, and those that were written as rows.
// Released and corrupt parts of the files still hold objects, which are offered as remnants.
//
// Invariant: a lost record could have changed any key, so it makes the whole store a gap.

import { join } from 'node:path'
import { copyBytes, onlyMalformed } from '../../base/bytes.js'
import { partitionOf } from '../../core/ring/ring.js'
import { metaRow } from '../meta.js'
import { type EntryNote, marksRow, readEntryNote, readMarks } from '../redo-log/entry-format.js'
import { findLog, type LogEntry } from '../redo-log/entry-log.js'
import { logFileName, logFileNumbers, logFolder } from '../redo-log/log-files.js'
import { readRedo, redoBounds } from '../redo-log/redo-record.js'
import { objectRow } from '../row-keys.js'
import type { Row, RowKey } from '../store.js'
import { allRows, onlyRow, rangeOf } from './gaps.js'
import type { Contents, Inspection, StoreFile } from './inspection.js'
import { carveObjects, rowOfKey } from './remnants.js'
import { bytesOf, type RowChange, type Scan, SortedChanges } from './sorted-changes.js'

type Files = ReadonlyMap<number, StoreFile>

/** Returns the objects and the meta row that are newer than the rows of `engine`. */
export function inspectRedoLog(inspection: Inspection, engine: Contents): Contents {
  const numbers = logFileNumbers(inspection.list(logFolder))
  const files: Files = new Map(numbers.map((at) => [at, inspection.file(join(logFolder, logFileName(at)))]))
  const [stored] = engine.rows(onlyRow(marksRow))
  const marks = readMarks(stored?.value)
  const { entries, found, isCorrupt } = findLog(
    {
      numbers: () => numbers,
      length: (number) => (files.get(number) as StoreFile).size,
      read: (number, at, into) => (files.get(number) as StoreFile).read(at, into.length).copy(into),
    },
    marks,
    readEntryNote,
  )
  const hasOldRows = found.some(({ note }) => note.rowBatches > marks.rowBatches)
  inspection.hasLostBatches = hasOldRows || isCorrupt
  if (hasOldRows) inspection.reportEvident('', 'the rows are older than the redo log', allRows)
  else if (isCorrupt) inspection.reportEvident(logFolder, 'entries of the redo log are missing', allRows)
  const meta = entries.findLast(({ number, note }) => number > marks.metaTo && note.meta !== undefined)
  const changes = new SortedChanges((visit) => {
    if (meta !== undefined) visit({ row: metaRow, sequence: 0, value: meta.note.meta })
    for (const record of engine.rows(rangeOf(redoBounds))) visitRecord(inspection, record, copyBytes, visit)
    scanEntries(inspection, files, entries, visit)
  })
  return {
    *rows(range) {
      for (const change of changes.within(range)) {
        const value = bytesOf(change)
        if (value !== undefined) yield { row: change.row, value }
      }
    },
    remnants(visit) {
      for (const file of files.values())
        carveObjects(inspection.ring, file.read(), (row, at, length) =>
          visit({ row, sequence: 0, value: file.lazy(at, length) }),
        )
    },
  }
}

type Visit = Parameters<Scan>[0]

function scanEntries(
  inspection: Inspection,
  files: Files,
  entries: readonly LogEntry<EntryNote>[],
  visit: Visit,
) {
  for (const [number, file] of files) {
    const read = file.sequential()
    for (const { file: holder, end, note } of entries) {
      if (holder !== number || note.row === undefined) continue
      const start = end - note.valueBytes
      const value = read(start, note.valueBytes)
      const keep = (part: Uint8Array) => file.lazy(start + part.byteOffset - value.byteOffset, part.length)
      visitRecord(inspection, { row: note.row, value }, keep, visit)
    }
  }
}

/** A change without a value means that the engine has the key's latest state. */
function visitRecord(
  inspection: Inspection,
  record: Row,
  keep: (value: Uint8Array) => RowChange['value'],
  visit: Visit,
): void {
  const { ring } = inspection
  const sequence = sequenceOf(record.row)
  try {
    readRedo(record.value, {
      object: (key, hash, value) =>
        visit({ row: objectRow(partitionOf(ring, hash), key), sequence, value: keep(value) }),
      settled: (key) => visit({ row: rowOfKey(ring, key), sequence, value: undefined }),
    })
  } catch (error) {
    onlyMalformed(error)
    inspection.report(logFolder, `the record of batch ${sequence} is corrupt`, allRows)
  }
}

function sequenceOf(record: RowKey): number {
  return [...record.slice(1)].reduce((sum, byte) => sum * 256 + byte.charCodeAt(0), 0)
}
