// Merges the tables and write-ahead logs of a RocksDB store. The change with the highest sequence number
// wins.
//
// Invariant: a table that the manifest does not list is read only if the manifest is unusable or outdated.
// Otherwise it is the leftover of an interrupted flush or compaction.

import type { Range } from '../../redo-log/logged-store.js'
import type { Row } from '../../store.js'
import { allRows, byStart } from '../gaps.js'
import type { Contents, Inspection, Steps, StoreFile } from '../inspection.js'
import { bytesOf, groupByRow, newerOf, type RowChange, SortedChanges } from '../sorted-changes.js'
import type { RangeDeletion } from './internal-keys.js'
import { findManifest, type Manifest } from './manifest.js'
import { Table } from './table.js'
import { inspectLogs } from './write-ahead-logs.js'

export function* inspectRocksDB(inspection: Inspection): Steps<Contents> {
  const manifest = findManifest(inspection)
  const { firstLog = 0, lastSequence = Number.POSITIVE_INFINITY } = manifest ?? {}
  const live = [...numberedFiles(inspection, '.log')].flatMap(([at, file]) => (at >= firstLog ? [file] : []))
  const logs = yield* inspectLogs(inspection, live, lastSequence)
  const tables = selectTables(inspection, manifest, logs.followTables)
  for (const table of tables) yield* table.verify()
  const deletions = [logs, ...tables].flatMap((source) => source.deletions).sort(byStart)
  const logged = new SortedChanges(logs.changes)
  return {
    rows(range: Range) {
      const sources = tables.map((table) => ({ from: table.firstRow, items: table.changes(range) }))
      return liveRows(groupByRow([{ items: logged.within(range) }, ...sources]), deletions)
    },
    remnants(visit) {
      for (const source of [logs, ...tables]) source.remnants(visit)
    },
  }
}

/** Returns the files with this extension by number, in ascending order. */
export function numberedFiles(inspection: Inspection, extension: string): Map<number, StoreFile> {
  const names = inspection.list().filter((name) => /^\d+(\.\w+)$/.exec(name)?.[1] === extension)
  const files = names.map((name) => [Number.parseInt(name, 10), inspection.file(name)] as const)
  return new Map(files.sort(([a], [b]) => a - b))
}

/** Returns the tables to read, newest first. */
function selectTables(inspection: Inspection, manifest: Manifest | undefined, logsFollow: boolean): Table[] {
  const files = numberedFiles(inspection, '.sst')
  let isCurrent = manifest !== undefined && (logsFollow || inspection.gaps().length === 0)
  for (const [number, listed] of manifest?.tables ?? []) {
    const file = files.get(number)
    if (file === undefined) {
      inspection.reportEvident(`${String(number).padStart(6, '0')}.sst`, 'the table is missing', listed)
      isCurrent = false
    } else if (file.size !== listed.size)
      inspection.reportEvident(
        file.name,
        `the table has ${file.size} bytes instead of ${listed.size}`,
        listed,
      )
  }
  return [...files].reverse().flatMap(([number, file]) => {
    const listed = manifest?.tables.get(number)
    // If the store has lost batches, they may be in a table whose record the manifest has lost.
    const mayBeNewer = inspection.isOutdated && number >= (manifest?.firstLog ?? 0)
    if (listed === undefined && isCurrent && !mayBeNewer) return []
    if (listed === undefined && manifest !== undefined)
      inspection.report(file.name, 'the manifest does not list the table', allRows)
    return [new Table(inspection, file, listed)]
  })
}

/** `deletions` are sorted by their start. */
function* liveRows(groups: Iterable<RowChange[]>, deletions: readonly RangeDeletion[]): Generator<Row> {
  let covering: RangeDeletion[] = []
  let next = 0
  for (const group of groups) {
    const newest = group.reduce(newerOf)
    const { row, sequence } = newest
    for (; next < deletions.length && (deletions[next] as RangeDeletion).from <= row; next++)
      covering.push(deletions[next] as RangeDeletion)
    if (covering.length > 0) covering = covering.filter(({ to }) => to > row)
    if (covering.some((each) => each.sequence > sequence && (sequence > 0 || !each.isUnbounded))) continue
    const value = bytesOf(newest)
    if (value !== undefined) yield { row, value }
  }
}
