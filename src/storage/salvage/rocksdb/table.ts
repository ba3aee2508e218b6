// Verifies one RocksDB table, and reads around its corrupt blocks. It needs neither the index nor the footer.
//
// Invariant: the rows of a corrupt block lie between the intact rows on both sides, which bound its gap.

import type { Range } from '../../redo-log/logged-store.js'
import type { RowKey } from '../../store.js'
import { allRows, clamp, successorOf } from '../gaps.js'
import type { Inspection, Steps, StoreFile } from '../inspection.js'
import { carveObjects, isIntactObject } from '../remnants.js'
import type { RowChange } from '../sorted-changes.js'
import { changeType, type InternalKey, parseKey, type RangeDeletion } from './internal-keys.js'
import { blockAt, type Extent, nextCandidate, readEntries, readLayout, saltOf } from './table-blocks.js'

/** Adjacent intact blocks. The groups serve as a sparse index. */
interface BlockGroup {
  readonly at: number
  readonly first: RowKey
  end: number
  last: RowKey
}

interface TableEntry extends InternalKey {
  readonly value: Buffer | undefined
}

const groupBytes = 512 * 1024

export class Table {
  readonly deletions: RangeDeletion[] = []
  private readonly groups: BlockGroup[] = []
  private readonly corrupt: Extent[] = []
  private salt: number | undefined

  /** `range` holds the table's rows according to the manifest, if that lists the table. */
  constructor(
    private readonly inspection: Inspection,
    private readonly file: StoreFile,
    private readonly range: Range = allRows,
  ) {}

  get firstRow(): RowKey {
    return this.groups[0]?.first ?? allRows.to
  }

  *verify(): Steps<void> {
    const { file, inspection, range } = this
    const { salt, metaBlocks } = readLayout(file)
    this.salt = salt
    if (metaBlocks === undefined) inspection.report(file.name, 'the end of the table is corrupt', range)
    let dataEnd = file.size
    for (const [name, { at, end }] of metaBlocks ?? []) {
      dataEnd = Math.min(dataEnd, at)
      const block = file.read(at, end - at)
      const hasDeletions = name === 'rocksdb.range_del'
      if (saltOf(block, at) !== salt)
        inspection.report(file.name, `the block ${name} is corrupt`, hasDeletions ? range : undefined)
      else if (hasDeletions) this.addDeletions(entriesOf(block))
    }
    yield* this.verifyData(dataEnd)
    if (metaBlocks !== undefined) this.reportCorruptBlocks()
  }

  private *verifyData(end: number): Steps<void> {
    const read = this.file.sequential()
    let intactTo = 0
    for (let at = 0, next = 0; at < end; at = next) {
      const block = blockAt(read, at)
      if (block !== undefined && saltOf(block, at) === this.salt) {
        if (at > intactTo) this.corrupt.push({ at: intactTo, end: at })
        next = at + block.length
        intactTo = next
        this.addBlock(entriesOf(block), at, next)
      } else next = nextCandidate(this.file, at, end)
      yield next - at
    }
    if (end > intactTo) this.corrupt.push({ at: intactTo, end })
  }

  /** Without a footer, the blocks that follow the data arrive here too. */
  private addBlock(entries: readonly TableEntry[], at: number, end: number): void {
    if (entries.every(({ type }) => type === changeType.rangeDeletion)) this.addDeletions(entries)
    if (entries.some(({ type }) => type > changeType.put)) return
    const last = (entries.at(-1) as TableEntry).row
    const group = this.groups.at(-1)
    if (group?.end === at && end - group.at <= groupBytes) Object.assign(group, { end, last })
    else this.groups.push({ at, end, first: (entries[0] as TableEntry).row, last })
  }

  /** A compaction copies a deletion into each table that it overlaps, where it applies only to that range. */
  private addDeletions(entries: readonly TableEntry[]): void {
    for (const { row, sequence, value } of entries) {
      const range = { from: row, to: (value as Buffer).toString('latin1') }
      this.deletions.push({ ...clamp(range, this.range), sequence, isUnbounded: this.range === allRows })
    }
  }

  private reportCorruptBlocks(): void {
    const { groups, range } = this
    for (const { at, end } of this.corrupt) {
      const before = groups.findLast((group) => group.end <= at)
      const after = groups.find((group) => group.at >= end)
      // Versions of a row are stored newest first, so the next row may have lost a newer one.
      this.inspection.report(this.file.name, `the block at byte ${at} is corrupt`, {
        from: before === undefined ? range.from : successorOf(before.last),
        to: after === undefined ? range.to : successorOf(after.first),
      })
    }
  }

  *changes({ from, to }: Range): Generator<RowChange> {
    const read = this.file.sequential()
    for (const group of this.groups) {
      if (group.last < from || group.first >= to) continue
      for (let { at } = group; at < group.end;) {
        const block = blockAt(read, at)
        if (block === undefined || saltOf(block, at) !== this.salt) throw this.file.changedError()
        at += block.length
        for (const entry of entriesOf(block)) {
          if (entry.row >= to) return
          if (entry.row >= from) yield entry
        }
      }
    }
  }

  /** Tries each zero byte in the corrupt blocks as the start of an entry with a complete key. */
  remnants(visit: (change: RowChange) => void): void {
    const { ring } = this.inspection
    for (const { at, end } of this.corrupt) {
      const bytes = this.file.read(at, end - at)
      const found = (row: RowKey, start: number, length: number) =>
        visit({ row, sequence: 0, value: this.file.lazy(at + start, length) })
      for (let next = bytes.indexOf(0); next >= 0; next = bytes.indexOf(0, next))
        readEntries(bytes, next++, (key, keyBytes, value) => {
          const { row } = parseKey(key, keyBytes)
          if (!isIntactObject(ring, row, value)) return
          const start = value.byteOffset - bytes.byteOffset
          found(row, start, value.length)
          next = start + value.length
        })
      carveObjects(ring, bytes, found)
    }
  }
}

function entriesOf(block: Buffer): TableEntry[] {
  const entries: TableEntry[] = []
  readEntries(block, 0, (key, keyBytes, value) => {
    const { row, type, sequence } = parseKey(key, keyBytes)
    entries.push({ row, type, sequence, value: type === changeType.deletion ? undefined : value })
  })
  return entries
}
