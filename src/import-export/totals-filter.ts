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

interface TopRow {
  readonly place: string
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

  /** Returns undefined if the row is skipped or held back. */
  pass(place: string, cells: Cells, line: () => SourceLine): SourceLine | undefined {
    const isNamed = this.named.size > 0 && this.named.delete(rowNumberOf(place))
    if (!isNamed && this.options.keepsTotals) return line()
    const sums = this.top === undefined ? [this.totals] : [this.totals, this.top.below]
    if (isNamed || sums.some((each) => each.areTotals(cells))) {
      for (const each of sums) each.endGroup()
      return isNamed ? void this.skipped.push(place) : refusal(place)
    }
    for (const each of sums) each.add(cells)
    const isTop = this.isFirst && isTopLabel(cells)
    this.isFirst = false
    if (!isTop) return line()
    this.top = { place, cells, line, below: new Totals() }
    return undefined
  }

  end(): SourceLine[] {
    const { top, named } = this
    const missing = [...named].map((at) => ({ place: `--skip-totals ${at}`, fault: 'there is no such row' }))
    if (top === undefined) return missing
    const line = top.below.areTotals(top.cells) ? refusal(top.place) : top.line()
    return ['entry' in line ? { ...line, wasHeldBack: true } : line, ...missing]
  }

  get notes(): string[] {
    const { skipped } = this
    const more = skipped.length > examplesMax ? '; ...' : ''
    return skipped.length === 0 ? [] : [`Skipped ${skipped.slice(0, examplesMax).join('; ')}${more}`]
  }
}

/** A place is `line 4`, or `line 1, element 3` in a JSON array. */
function rowNumberOf(place: string): number {
  return Number(place.slice(place.lastIndexOf(' ')))
}

function refusal(place: string): SourceLine {
  const remedy = `leave it out with --skip-totals ${rowNumberOf(place)}, or import it with --keep-totals`
  return { place, fault: `this looks like a row of totals: ${remedy}` }
}
