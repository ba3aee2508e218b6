// Watches the rows of a table for backslashes that may escape quotes, as in an export of Cassandra. In an
// ordinary file they are data, as in "C:\Reports\", so only the user can choose that reading.
//
// Invariant: no row is changed. A row that is valid with backslash escapes is never accepted without a
// warning, unless the user has chosen the quoting.

import { type CsvRow, RowParser } from './rows.js'
import { backslashAdvice, mayBeEscaped, misfitOf, type Table, type TableRules } from './table.js'

export class BackslashCheck {
  /** The first accepted row that would also fit if backslashes escaped its quotes. */
  private escapedLine: number | undefined
  /** Reads a row again with backslash escapes, in which case it may extend over the following rows. */
  private trial: { readonly line: number; readonly parser: RowParser } | undefined
  /** The first row that still has a backslash after its escapes were decoded. */
  private undecodedLine: number | undefined

  constructor(
    private readonly table: Table,
    private readonly option: TableRules['option'],
  ) {}

  get notes(): string[] {
    const { escapedLine, undecodedLine } = this
    if (escapedLine !== undefined)
      return [
        `Warning: a backslash before a quote was kept as data, first on line ${escapedLine}. ${backslashAdvice(this.option)}`,
      ]
    if (undecodedLine === undefined) return []
    return [
      `Backslashes remain in the data, first on line ${undecodedLine}. Only \\" and \\\\ are decoded, and other sequences such as \\n are not`,
    ]
  }

  /** Adds the option to the reason for a row's refusal, if escapes could be the cause. */
  refused(row: CsvRow, reason: string): string {
    const isSuspect = this.trial !== undefined || mayBeEscaped(row, this.table)
    this.trial = undefined
    return isSuspect ? `${reason}. ${backslashAdvice(this.option)}` : reason
  }

  accepted(row: CsvRow): void {
    const { table } = this
    const { line, cells, text } = row
    if (table.quotes === 'backslash' && cells.some((cell) => cell.includes('\\'))) this.undecodedLine ??= line
    if (this.escapedLine === undefined && mayBeEscaped(row, table)) {
      // The escapes may be the very reason why no quotes seemed to enclose a cell.
      if (table.quotes === 'none') this.escapedLine = line
      else this.trial ??= { line, parser: new RowParser({ ...table, quotes: 'backslash' }) }
    }
    if (this.trial === undefined) return
    const [other] = this.trial.parser.push(Buffer.from(`${text}\n`, 'latin1'))
    if (other === undefined) return
    if (misfitOf(other, table) === undefined) this.escapedLine = this.trial.line
    this.trial = undefined
  }
}
