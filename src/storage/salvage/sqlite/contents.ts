// Reads the rows of an SQLite store by walking the tree of `entries` around its corrupt cells and pages. The
// pages that the tree no longer reaches, and the older images of all pages, supply the remnants.
//
// Invariant: wherever the walk may have missed a row, it yields a hole. The rows around a hole bound its gap.

import { viewOf } from '../../../base/bytes.js'
import type { Range } from '../../redo-log/logged-store.js'
import { redoBounds } from '../../redo-log/redo-record.js'
import { databaseFile, type IntactRow, intactRow, schema } from '../../sqlite/row-table.js'
import type { Row, RowKey } from '../../store.js'
import { allRows, onlyRow, successorOf } from '../gaps.js'
import type { Contents, Inspection, Steps } from '../inspection.js'
import { carveObjects, isIntactObject } from '../remnants.js'
import type { RowChange } from '../sorted-changes.js'
import {
  type Cell,
  cellAt,
  cellCount,
  columnsOf,
  isAccountedFor,
  lastChild,
  pageType,
  possibleCells,
} from './cells.js'
import { depthMax, LargeValues } from './large-values.js'
import { Pages } from './pages.js'

/** The table is created first, after the schema page and a pointer map. */
const rootPage = 3
/** The magic string, the page size, the versions for a WAL, no reserved bytes, and the payload fractions. */
const fileHeader = Buffer.from('SQLite format 3\0\x10\0\x02\x02\0\x40\x20\x20', 'latin1')

interface Hole {
  readonly page: number
  /** Set for an intact page in the wrong place. The files may then mix pages of different ages. */
  readonly isMisplaced?: true
}

export function* inspectSqlite(inspection: Inspection): Steps<Contents> {
  const pages = new Pages(inspection)
  yield* pages.applyWal(inspection)
  const first = pages.page(1)
  if (first.indexOf(fileHeader) !== 0 || !schema.every((statement) => first.includes(statement)))
    inspection.report(databaseFile, 'the header or the schema is corrupt')
  const contents = new SqliteContents(inspection, pages)
  yield* contents.verify()
  return contents
}

class SqliteContents implements Contents {
  private readonly large: LargeValues
  private readonly corruptPages = new Set<number>()
  private hasLostValues = false
  private leafDepth: number | undefined

  constructor(
    private readonly inspection: Inspection,
    private readonly pages: Pages,
  ) {
    this.large = new LargeValues(pages)
  }

  *verify(): Steps<void> {
    const report = (reason: string, gap: Range) => this.inspection.report(databaseFile, reason, gap)
    let last: RowKey | undefined
    let hole: Hole | undefined
    const endHole = (to: RowKey) => {
      if (hole === undefined) return
      report(`page ${hole.page} is corrupt`, { from: last === undefined ? '' : successorOf(last), to })
      hole = undefined
    }
    for (const found of this.walk(rootPage, 0, allRows, allRows)) {
      if ('page' in found) {
        this.corruptPages.add(found.page)
        if (found.isMisplaced) report(`page ${found.page} does not belong where it is`, allRows)
        else hole ??= found
        continue
      }
      endHole(found.row)
      const value = this.valueOf(found)
      if (value === undefined) {
        // Adjacent losses form one gap, so that a lost tree does not take memory for each of its rows.
        this.hasLostValues = true
        report('a large value is corrupt', { ...onlyRow(found.row), from: successorOf(last ?? '') })
      }
      last = found.row
      yield last.length + (value?.length ?? 0)
    }
    endHole(allRows.to)
  }

  *rows(range: Range): Generator<Row> {
    for (const found of this.walk(rootPage, 0, allRows, range)) {
      const value = 'page' in found ? undefined : this.valueOf(found)
      if (value !== undefined) yield { row: (found as IntactRow).row, value }
      else if (!('page' in found ? this.corruptPages.has(found.page) : this.hasLostValues))
        throw this.inspection.file(databaseFile).changedError()
    }
  }

  /** Walks the part of a subtree that overlaps `wanted`. Its ancestors confine its rows to `allowed`. */
  private *walk(number: number, depth: number, allowed: Range, wanted: Range): Generator<IntactRow | Hole> {
    if (allowed.from >= wanted.to || allowed.to <= wanted.from) return
    const hole = { page: number }
    const page = this.pages.page(number)
    const isLeaf = page[0] === pageType.indexLeaf
    if ((!isLeaf && page[0] !== pageType.indexInterior) || depth > depthMax) return yield hole
    const cells = Array.from({ length: cellCount(page) }, (_, at) => cellAt(page, page[0] as number, at))
    const entries = cells.map((cell) => cell && this.rowOf(page, cell))
    const rows = entries.flatMap((entry) => entry?.row ?? [])
    if (rows.length === 0 && depth > 0) return yield hole
    if (rows.some((row, at) => at > 0 && row <= (rows[at - 1] as RowKey))) return yield hole
    if (isLeaf) this.leafDepth ??= depth
    if ((isLeaf && depth !== this.leafDepth) || rows.some((row) => row < allowed.from || row >= allowed.to))
      return yield { page: number, isMisplaced: true }
    // If cells may be missing, they may be missing anywhere in the page.
    const isSound = isAccountedFor(page, cells)
    let { from } = allowed
    for (let at = 0, passed = 0; at <= cells.length; at++) {
      const child = at === cells.length ? lastChild(page) : (cells[at]?.child ?? 0)
      if (!isSound) yield hole
      if (!isLeaf)
        for (const found of this.walk(child, depth + 1, { from, to: rows[passed] ?? allowed.to }, wanted)) {
          if ('row' in found) from = successorOf(found.row)
          yield found
        }
      const entry = entries[at]
      if (!isSound || (entry === undefined && at < cells.length)) yield hole
      if (entry === undefined) continue
      passed++
      from = successorOf(entry.row)
      if (entry.row >= wanted.from && entry.row < wanted.to) yield entry
    }
  }

  private rowOf(page: Buffer, cell: Cell): IntactRow | undefined {
    const [key, checksum, value, large] = columnsOf(this.pages, page, cell)
    return intactRow({ key, checksum, value, large })
  }

  private valueOf({ row, value }: IntactRow): Uint8Array | undefined {
    return typeof value === 'number' ? this.large.get(row, value) : value
  }

  remnants(visit: (change: RowChange) => void): void {
    const { ring } = this.inspection
    const carve = (bytes: Buffer) =>
      carveObjects(ring, bytes, (row, at, length) =>
        visit({ row, sequence: 0, value: new Uint8Array(bytes.subarray(at, at + length)) }),
      )
    for (let index = 0; index < this.pages.imageCount; index++) {
      const page = this.pages.image(index)
      // The page may hold part of a redo log record that is corrupt elsewhere.
      carve(page)
      for (const type of [pageType.indexLeaf, pageType.indexInterior])
        for (const cell of possibleCells(page, type)) {
          const remnant = this.remnantIn(page, cell)
          if (remnant === undefined) continue
          const { row, value } = remnant
          if (isIntactObject(ring, row, value)) visit({ row, sequence: 0, value: this.lazy(index, cell) })
          else if (row.startsWith(redoBounds.after)) carve(viewOf(value, 0, value.length))
        }
    }
  }

  private remnantIn(page: Buffer, cell: Cell): Row | undefined {
    const entry = this.rowOf(page, cell)
    if (entry === undefined) return undefined
    const value = this.valueOf(entry) ?? this.large.search(entry.row, entry.value as number)
    return value && { row: entry.row, value }
  }

  private lazy(image: number, cell: Cell): () => Uint8Array {
    return () => {
      const remnant = this.remnantIn(this.pages.image(image), cell)
      if (remnant === undefined) throw this.inspection.file(databaseFile).changedError()
      return remnant.value
    }
  }
}
