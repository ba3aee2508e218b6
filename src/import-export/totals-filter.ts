// Refuses or skips the rows of totals of one input (totals.ts).

import type { SourceLine } from './source.js'
import { type Cells, isTopLabel, Totals, type Verdict } from './totals.js'

interface TopRow {
  readonly place: string
  readonly cells: Cells
  readonly line: () => SourceLine
  readonly below: Totals
}

const fault =
  'this looks like a row of totals: leave it out with --totals skip, or import it with --totals keep'
const doubt =
  'this may be a row of totals, but not all its numbers are sums: remove it from the file, or import it with --totals keep'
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
    const verdict = this.totals.check(cells)
    if (isTop) {
      this.top = { place, cells, line, below: new Totals() }
      return undefined
    }
    if (verdict !== 'record') return this.leaveOut(place, verdict)
    this.top?.below.check(cells)
    return line()
  }

  end(): SourceLine[] {
    const { top } = this
    if (top === undefined) return []
    const verdict = top.below.judge(top.cells)
    const line = verdict === 'record' ? top.line() : this.leaveOut(top.place, verdict)
    return line === undefined ? [] : ['entry' in line ? { ...line, wasHeldBack: true } : line]
  }

  private leaveOut(place: string, verdict: Verdict): SourceLine | undefined {
    if (verdict === 'doubtful') return { place, fault: doubt }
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
