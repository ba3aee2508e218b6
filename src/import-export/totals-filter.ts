// Refuses the rows of totals of one input (totals.ts), unless the user has said what to do with them.
//
// Invariant: a row is left out if and only if the user has named it, because a record can look like totals.

import type { SourceLine } from './source.js'
import { type Cells, isTopLabel, Totals } from './totals.js'

export interface TotalsOptions {
  /** The rows that are left out: line numbers, or element numbers for a JSON array. */
  readonly skippedTotals?: readonly number[] | undefined
  /** Whether the other rows that look like totals are records. By default, they are faults. */
  readonly keepsTotals?: boolean | undefined
}

export interface Row {
  readonly place: string
  /** The number by which `skippedTotals` names the row. */
  readonly number: number
}

interface TopRow {
  readonly row: Row
  readonly cells: Cells
  readonly line: () => SourceLine
  readonly below: Totals
}

const examplesMax = 5

export class TotalsFilter {
  private readonly totals = new Totals()
  private isFirst = true
  /** A first row with a label may sum up the rows below it, so it waits for the end. */
  private top: TopRow | undefined
  /** The named rows that have not been read yet. */
  private readonly named: Set<number>
  private readonly skipped: string[] = []

  constructor(private readonly options: TotalsOptions) {
    this.named = new Set(options.skippedTotals)
  }

  /** Whether the user has named the row. Such a row ends a group, whatever it contains. */
  skips({ place, number }: Pick<Row, 'place'> & Partial<Row>): boolean {
    if (number === undefined || !this.named.delete(number)) return false
    this.skipped.push(place)
    this.endGroup()
    return true
  }

  /** Checks a row that is not skipped. Returns undefined if the row is held back. */
  pass(row: Row, readCells: () => Cells, line: () => SourceLine): SourceLine | undefined {
    if (this.options.keepsTotals) return line()
    const cells = readCells()
    if (this.totals.areTotals(cells) || this.top?.below.areTotals(cells)) {
      this.endGroup()
      return refusal(row)
    }
    this.totals.add(cells)
    this.top?.below.add(cells)
    const isTop = this.isFirst && isTopLabel(cells)
    this.isFirst = false
    if (!isTop) return line()
    this.top = { row, cells, line, below: new Totals() }
    return undefined
  }

  end(): SourceLine[] {
    const { top, named } = this
    const missing = [...named].map((at) => ({ place: `--skip-totals ${at}`, fault: 'there is no such row' }))
    if (top === undefined) return missing
    const line = top.below.areTotals(top.cells) ? refusal(top.row) : top.line()
    return ['entry' in line ? { ...line, wasHeldBack: true } : line, ...missing]
  }

  get notes(): string[] {
    const { skipped } = this
    const more = skipped.length > examplesMax ? '; ...' : ''
    return skipped.length === 0 ? [] : [`Skipped ${skipped.slice(0, examplesMax).join('; ')}${more}`]
  }

  private endGroup(): void {
    this.totals.endGroup()
    this.top?.below.endGroup()
  }
}

function refusal({ place, number }: Row): SourceLine {
  const remedy = `leave it out with --skip-totals ${number}, or import it with --keep-totals`
  return { place, fault: `this looks like a row of totals: ${remedy}` }
}
