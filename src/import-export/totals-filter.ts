// Refuses or skips the rows of totals of one input (totals.ts).

import type { SourceLine } from './source.js'
import { type Cells, isTopLabel, Totals } from './totals.js'

interface TopRow {
  readonly place: string
  readonly cells: Cells
  readonly line: () => SourceLine
  readonly below: Totals
}

const fault =
  'this looks like a row of totals: leave it out with --totals skip, or import it with --totals keep'
const examplesMax = 5

export class TotalsFilter {
  private readonly totals = new Totals()
  private isFirst = true
  /** A first row with a label may sum up the rows below it, so it waits for the end. */
  private top: TopRow | undefined
  private skipped = 0
  private readonly examples: string[] = []

  constructor(private readonly mode: 'skip' | 'keep' | undefined) {}

  /** Returns undefined if the row is skipped or held back. */
  pass(place: string, cells: Cells, line: () => SourceLine): SourceLine | undefined {
    if (this.mode === 'keep') return line()
    const isTop = this.isFirst && isTopLabel(cells)
    this.isFirst = false
    const isTotals = this.totals.check(cells)
    if (isTop) {
      this.top = { place, cells, line, below: new Totals() }
      return undefined
    }
    if (isTotals) return this.leaveOut(place)
    this.top?.below.check(cells)
    return line()
  }

  end(): SourceLine[] {
    const { top } = this
    const line = top && (top.below.sumsUp(top.cells) ? this.leaveOut(top.place) : top.line())
    return line === undefined ? [] : ['entry' in line ? { ...line, wasHeldBack: true } : line]
  }

  private leaveOut(place: string): SourceLine | undefined {
    if (this.mode === undefined) return { place, fault }
    if (++this.skipped <= examplesMax) this.examples.push(place)
    return undefined
  }

  get notes(): string[] {
    const { skipped, examples } = this
    return skipped === 0
      ? []
      : [`Skipped the totals on ${examples.join(', ')}${skipped > examplesMax ? ', ...' : ''}`]
  }
}
