// Reads all that is readable in a closed store, however corrupt it is. It parses the files itself, because
// both engines stop at the first fault, need an intact manifest or header, and discard data when they
// recover. Opening verifies every file and determines the gaps. `rows` then merges three sources:
//
//     engine     the tables or pages, with the engine's write-ahead log applied
//     redo log   the objects that had not been flushed
//     remnants   intact objects in corrupt blocks and obsolete log files, used only within gaps
//
// Invariants: no file is changed. Outside the gaps, the rows are exactly those that the node would recover.

import { onlyMalformed } from '../../base/bytes.js'
import { setImmediate } from '../../base/system/real-time.js'
import type { Ring } from '../../core/ring/ring.js'
import { decodeMeta, type Meta, metaRow } from '../meta.js'
import type { Range } from '../redo-log/logged-store.js'
import { redoBounds } from '../redo-log/redo-record.js'
import type { Bounds } from '../row-keys.js'
import { databaseFile } from '../sqlite/row-table.js'
import type { Row } from '../store.js'
import { allRows, gapsWithin, isInGap, onlyRow, rangeOf } from './gaps.js'
import { type Contents, type Fault, Inspection, type Steps } from './inspection.js'
import { inspectRedoLog } from './redo-contents.js'
import { isIntactObject, mergeCopies } from './remnants.js'
import { inspectRocksDB } from './rocksdb/contents.js'
import { bytesOf, groupByRow, type RowChange, SortedChanges } from './sorted-changes.js'
import { inspectSqlite } from './sqlite/contents.js'

export interface ReaderOptions {
  /** Supplies the hash function and the number of partitions. */
  readonly ring: Ring
  /** The reason why the whole store is a gap, if that is known. More of its files are then searched. */
  readonly outdated?: string
  /** Ends the write-ahead log at its first break, as the engines do, and reports no fault for that. */
  readonly stopsAtBreak?: boolean
  /** Receives the number of bytes verified since the previous call. It may throw to cancel the opening. */
  readonly onProgress?: ((bytes: number) => void) | undefined
}

export interface SalvagedRow extends Row {
  /** True within a gap, where a newer version or a deletion of the row may have been lost. */
  readonly isSuspect: boolean
}

const bytesPerTurn = 1024 * 1024

/**
 * Verifies the store in the folder `dir`. Corrupt and missing files become faults and gaps. It rejects only
 * for a failure of the environment, such as a missing permission.
 */
export async function openStoreReader(dir: string, options: ReaderOptions): Promise<StoreReader> {
  const inspection = new Inspection(dir, options.ring, options.stopsAtBreak, options.outdated !== undefined)
  try {
    const engine = await complete(inspectEngine(inspection), options)
    const reader = new StoreReader(inspection, engine, inspectRedoLog(inspection, engine))
    if (options.outdated !== undefined) reader.reject(options.outdated)
    return reader
  } finally {
    inspection.close()
  }
}

function* inspectEngine(inspection: Inspection): Steps<Contents> {
  const names = inspection.list()
  if (names.some((name) => name.startsWith(databaseFile))) return yield* inspectSqlite(inspection)
  if (names.length > 0) return yield* inspectRocksDB(inspection)
  inspection.report('', 'the files of the store are missing', allRows)
  return { rows: () => [], remnants: () => {} }
}

async function complete<Result>(steps: Steps<Result>, { onProgress }: ReaderOptions): Promise<Result> {
  for (let bytes = 0; ;) {
    const step = steps.next()
    if (!step.done) bytes += step.value
    if (!step.done && bytes < bytesPerTurn) continue
    onProgress?.(bytes)
    bytes = 0
    await new Promise((resolve) => setImmediate(resolve))
    if (step.done) return step.value
  }
}

export class StoreReader {
  /** The newest readable meta row. */
  readonly meta: Meta | undefined
  gaps: readonly Range[]
  private remnants: SortedChanges | undefined

  constructor(
    readonly inspection: Inspection,
    private readonly engine: Contents,
    private readonly redo: Contents,
  ) {
    this.meta = metaOf([...engine.rows(onlyRow(metaRow)), ...redo.rows(onlyRow(metaRow))].at(-1))
    this.gaps = inspection.gaps()
    // A graceful shutdown leaves no records that a gap could hide.
    if (this.meta?.clean !== true && !this.vouchesFor(redoBounds))
      this.distrust('records of the redo log may be among the unreadable rows')
  }

  get faults(): readonly Fault[] {
    return this.inspection.faults
  }

  /** Whether a fault keeps the store from opening, so that every start notices it. */
  get isEvident(): boolean {
    return this.inspection.isEvident
  }

  /** Makes the whole store a gap, for a reason that every start notices. Call it before `rows`. */
  reject(reason: string): void {
    this.inspection.isEvident = true
    this.distrust(reason)
  }

  private distrust(reason: string): void {
    if (this.gaps[0]?.from === allRows.from && this.gaps[0].to === allRows.to) return
    this.inspection.report('', reason, allRows)
    this.gaps = [allRows]
    this.remnants = undefined
  }

  /** Whether no gap overlaps the bounds. */
  vouchesFor(bounds: Bounds): boolean {
    return gapsWithin(this.gaps, rangeOf(bounds)).length === 0
  }

  /**
   * Yields the rows in order, except for the redo log's own. Throws if a file has changed since it was
   * verified. Ranges are cheapest in ascending order, because large logs are sorted one window at a time.
   */
  *rows(bounds: Bounds = { after: allRows.from, before: allRows.to }): Generator<SalvagedRow> {
    const range = rangeOf(bounds)
    const sources = [this.redo.rows(range), this.engine.rows(range), this.remnantsWithin(range)]
    for (const copies of groupByRow(sources.map((items) => ({ items })))) {
      const [{ row, value }] = copies
      if (row > redoBounds.after && row < redoBounds.before) continue
      const isSuspect = isInGap(this.gaps, row)
      yield { row, value: isSuspect && copies.length > 1 ? this.merged(copies) : value, isSuspect }
    }
  }

  /** Within a gap, the sources have no reliable order, so the versions themselves decide. */
  private merged(copies: readonly [Row, ...Row[]]): Uint8Array {
    const { ring } = this.inspection
    const [{ row, value }] = copies
    const intact = copies.map((copy) => copy.value).filter((bytes) => isIntactObject(ring, row, bytes))
    return intact.length === 0 ? value : intact.reduce((a, b) => mergeCopies(ring, row, a, b))
  }

  private *remnantsWithin(range: Range): Generator<Row> {
    this.remnants ??= new SortedChanges(
      (visit) => {
        for (const source of [this.engine, this.redo])
          source.remnants((remnant) => {
            if (isInGap(this.gaps, remnant.row)) visit(remnant)
          })
      },
      (a, b) => mergeRemnants(this.inspection.ring, a, b),
    )
    for (const gap of gapsWithin(this.gaps, range))
      for (const remnant of this.remnants.within(gap))
        yield { row: remnant.row, value: bytesOf(remnant) as Uint8Array }
  }

  close(): void {
    this.inspection.close()
  }
}

function mergeRemnants(ring: Ring, a: RowChange, b: RowChange): RowChange {
  const [first, second] = [bytesOf(a), bytesOf(b)] as [Uint8Array, Uint8Array]
  const value = mergeCopies(ring, a.row, first, second)
  return value === first ? a : value === second ? b : { ...a, value }
}

function metaOf(found: Row | undefined): Meta | undefined {
  try {
    return found && decodeMeta(found.value)
  } catch (error) {
    onlyMalformed(error)
    return undefined
  }
}
