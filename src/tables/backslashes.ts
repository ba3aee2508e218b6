// Watches the rows of a table for backslashes that may escape quotes, as in an export of Cassandra. In an
// ordinary file they are data, as in "C:\Reports\", so only the user can choose that reading.
//
// Invariant: no row is changed. A file that is valid with backslash escapes is never accepted without a
// warning, unless the user has chosen the quoting.

import { QuotingTrial } from './quoting-trial.js'
import type { CsvRow } from './rows.js'
import { backslashAdvice, mayBeEscaped, type Table, type TableRules } from './table.js'

export class BackslashCheck {
  /** The first row in which a backslash may escape a quote, unless its refusal has named the option. */
  private escapedLine: number | undefined
  /** Undefined if the user has chosen the quoting. */
  private readonly trial: QuotingTrial | undefined
  /** The first row that still has a backslash after its escapes were decoded. */
  private undecodedLine: number | undefined

  constructor(
    private readonly table: Table,
    private readonly option: TableRules['option'],
  ) {
    this.trial = table.isQuotingGiven ? undefined : new QuotingTrial(table, 'backslash')
  }

  get notes(): string[] {
    const { escapedLine, undecodedLine } = this
    if (escapedLine !== undefined && this.trial?.fitsAcceptedRows)
      return [
        `Warning: a backslash before a quote was kept as data, first on line ${escapedLine}. ${backslashAdvice(this.option)}`,
      ]
    if (undecodedLine === undefined) return []
    return [
      `Backslashes remain in the data, first on line ${undecodedLine}. Only \\" and \\\\ are decoded, and other sequences such as \\n are not`,
    ]
  }

  /** Adds the option to the reason for a row's refusal, if escapes are a possible cause. */
  refused(row: CsvRow, reason: string): string {
    const { trial } = this
    if (trial === undefined) return reason
    const isSuspect = trial.isInCell || mayBeEscaped(row, this.table)
    trial.read(row, false)
    // A well-formed row with a cell such as "C:\Reports\" leaves that cell open if backslashes escape.
    const helps = trial.mayFitLastRow && !(trial.isInCell && row.error === undefined)
    if (!isSuspect) return reason
    if (helps) return `${reason}. ${backslashAdvice(this.option)}`
    // If a later row closes that cell, the notes name the option.
    if (trial.mayFitLastRow) this.escapedLine ??= row.line
    return reason
  }

  accepted(row: CsvRow): void {
    const { table } = this
    const { line, cells } = row
    if (table.quotes === 'backslash' && cells.some((cell) => cell.includes('\\'))) this.undecodedLine ??= line
    if (this.escapedLine === undefined && mayBeEscaped(row, table)) this.escapedLine = line
    this.trial?.read(row, true)
  }
}
