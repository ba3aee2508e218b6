// Refuses the rows of totals of one input (totals.ts), unless the user has said what to do with them.
//
// Invariant: a row is left out only if the user has named its line, because a record can look like totals.

import type { SourceLine } from './source.js'
import { type Cells, isTopLabel, Totals } from './totals.js'

export interface TotalsOptions {
  /** The numbers of the lines whose totals are left out. */
  readonly skippedTotals?: readonly number[] | undefined
  /** Whether the other rows that look like totals are records. By default, they are faults. */
  readonly keepsTotals?: boolean | undefined
}

interface Row {
  /** Starts with `line N`. */
  readonly place: string
  readonly cells: Cells
  readonly line: () => SourceLine
}

export class TotalsFilter {
  private readonly totals = new Totals()
  private isFirst = true
  /** A first row with a label may sum up the rows below it, so it waits for the end. */
  private top: { readonly row: Row; readonly below: Totals } | undefined
  private readonly named: ReadonlySet<number>
  private readonly skipped = new Set<number>()

  constructor(private readonly options: TotalsOptions) {
    this.named = new Set(options.skippedTotals)
  }

  /** Returns undefined if the row is skipped or held back. */
  pass(place: string, cells: Cells, line: () => SourceLine): SourceLine | undefined {
    if (this.options.keepsTotals && this.named.size === 0) return line()
    const isTop = this.isFirst && isTopLabel(cells)
    this.isFirst = false
    const sums = this.top === undefined ? [this.totals] : [this.totals, this.top.below]
    if (sums.some((each) => each.areTotals(cells)) && !this.keeps(place)) {
      for (const each of sums) each.endGroup()
      return this.leaveOut(place)
    }
    for (const each of sums) each.add(cells)
    if (!isTop) return line()
    this.top = { row: { place, cells, line }, below: new Totals() }
    return undefined
  }

  end(): SourceLine[] {
    const top = this.top && this.settleTop(this.top.row, this.top.below)
    const fault = '--skip-totals names this line, but it has no row of totals'
    const missing = [...this.named.difference(this.skipped)].map((at) => ({ place: `line ${at}`, fault }))
    return top === undefined ? missing : [top, ...missing]
  }

  private settleTop({ place, cells, line }: Row, below: Totals): SourceLine | undefined {
    if (below.areTotals(cells) && !this.keeps(place)) return this.leaveOut(place)
    const kept = line()
    return 'entry' in kept ? { ...kept, wasHeldBack: true } : kept
  }

  private keeps(place: string): boolean {
    return this.options.keepsTotals === true && !this.named.has(lineNumberOf(place))
  }

  private leaveOut(place: string): SourceLine | undefined {
    const number = lineNumberOf(place)
    if (this.named.has(number)) return void this.skipped.add(number)
    const remedy = `leave it out with --skip-totals ${number}, or import it with --keep-totals`
    return { place, fault: `this looks like a row of totals: ${remedy}` }
  }

  get notes(): string[] {
    const { size } = this.skipped
    return size === 0 ? [] : [`Skipped the totals on ${size} ${size === 1 ? 'line' : 'lines'}`]
  }
}

function lineNumberOf(place: string): number {
  return Number.parseInt(place.slice('line '.length), 10)
}
