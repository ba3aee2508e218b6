// Reads the batches in RocksDB's write-ahead logs, including those that follow a corrupt one.
//
//     batch:   sequence number of its first change (8), number of changes (4), changes
//     change:  type (1), length and name of the row; length and value, or end of the range, unless a deletion
//
// Invariant: sequence numbers are consecutive, so a missing batch or log is noticed unless it was the last.

import { Reader } from '../../../base/bytes.js'
import { allRows } from '../gaps.js'
import type { Inspection, Steps, StoreFile } from '../inspection.js'
import { carveObjects } from '../remnants.js'
import type { RowChange, Scan } from '../sorted-changes.js'
import { changeType, type RangeDeletion } from './internal-keys.js'
import { lazyPayload, readLog, type Stretch } from './log-records.js'

const batchHeaderBytes = 12

export interface WriteAheadLogs {
  readonly changes: Scan
  readonly remnants: Scan
  readonly deletions: readonly RangeDeletion[]
  /** False if the logs do not start where the tables of the manifest end. */
  readonly followTables: boolean
}

/** `files` are in order, and `flushedTo` is the last sequence number in the manifest. */
export function* inspectLogs(
  inspection: Inspection,
  files: readonly StoreFile[],
  flushedTo: number,
): Steps<WriteAheadLogs> {
  const deletions: RangeDeletion[] = []
  const broken: { file: StoreFile; position: number; length: number }[] = []
  let expected = flushedTo + 1
  let first: number | undefined
  let records = 0
  for (const { file, stretch } of stretchesOf(files, inspection.stopsAtBreak)) {
    if (stretch.kind !== 'record') {
      broken.push({ file, ...stretch })
      if (stretch.kind === 'torn') continue
      inspection.reportBreak(file.name, `the log is corrupt after byte ${stretch.position}`)
      expected = Number.POSITIVE_INFINITY
      continue
    }
    const start = stretch.bytes.readUIntLE(0, 6)
    first ??= start
    records++
    if (start > expected) inspection.report(file.name, 'earlier batches are missing from the log', allRows)
    inspection.hasBrokenLog ||= start > expected && broken.length > 0
    expected = readBatch(file, stretch, undefined, deletions)
    yield stretch.bytes.length
  }
  if (files.length === 0) inspection.reportBreak('', 'the write-ahead log is missing')
  return {
    deletions,
    followTables: first !== undefined && first <= flushedTo + 1,
    changes(visit) {
      let left = records
      for (const { file, stretch } of stretchesOf(files, inspection.stopsAtBreak)) {
        if (stretch.kind !== 'record') continue
        readBatch(file, stretch, visit, [])
        left--
      }
      if (left !== 0) throw (files.at(-1) as StoreFile).changedError()
    },
    remnants(visit) {
      for (const { file, position, length } of broken)
        carveObjects(inspection.ring, lazyPayload(file, position, length)(), (row, at, size) =>
          visit({ row, sequence: 0, value: lazyPayload(file, position + at, size) }),
        )
    },
  }
}

/** After a break, RocksDB continues only with a later log that starts at the very next change. */
function* stretchesOf(
  files: readonly StoreFile[],
  stopsAtBreak: boolean,
): Generator<{ file: StoreFile; stretch: Stretch }> {
  let next: number | undefined
  let isAfterBreak = false
  for (const file of files)
    for (const stretch of readLog(file)) {
      if (stretch.kind === 'record') {
        const start = stretch.bytes.readUIntLE(0, 6)
        if (isAfterBreak && start !== next) return
        next = start + stretch.bytes.readUInt32LE(8)
      }
      isAfterBreak = stopsAtBreak && stretch.kind !== 'record'
      if (isAfterBreak) break
      yield { file, stretch }
    }
}

/** Returns the sequence number that follows the batch. */
function readBatch(
  file: StoreFile,
  { position, bytes }: { position: number; bytes: Buffer },
  visit: ((change: RowChange) => void) | undefined,
  deletions: RangeDeletion[],
): number {
  let sequence = bytes.readUIntLE(0, 6)
  for (const batch = new Reader(bytes, batchHeaderBytes); batch.rest > 0; sequence++) {
    const type = batch.u8()
    const row = batch.latin1(batch.varint())
    if (type === changeType.deletion) visit?.({ row, sequence, value: undefined })
    else if (type === changeType.rangeDeletion)
      deletions.push({ from: row, to: batch.latin1(batch.varint()), sequence })
    else {
      const length = batch.varint()
      visit?.({ row, sequence, value: lazyPayload(file, position + batch.at, length) })
      batch.skip(length)
    }
  }
  return sequence
}
