// Reads the data rows of a table whose layout is known (table.ts), and describes how it read them.
//
// Invariant: every line that is not blank is part of a returned row, or is a header or title that the notes
// mention. A stray quote never joins rows without an error or a note, wherever it is in the file.

import { describe } from '../client/arguments/keys.js'
import { BackslashCheck } from './backslashes.js'
import { QuotingTrial } from './quoting-trial.js'
import { type CsvRow, RowParser } from './rows.js'
import { mayBeUnquoted, misfitOf, repeatsHeader, type Table, type TableRules } from './table.js'

export class TableReader {
  private readonly option: TableRules['option']
  private readonly backslashes: BackslashCheck
  /** Undefined if the quoting is known. */
  private readonly unquoted: QuotingTrial | undefined
  private repeatedHeaders = 0
  /** The first accepted row whose quotes might have been data. */
  private doubtfulLine: number | undefined

  constructor(
    private readonly table: Table,
    { option }: TableRules,
  ) {
    this.option = option
    this.backslashes = new BackslashCheck(table, option)
    this.unquoted = table.quotes === undefined ? new QuotingTrial(table, 'none') : undefined
  }

  /** Yields the data rows of each chunk. A row that does not fit the table has an `error`. */
  async *rows(chunks: AsyncIterable<Buffer>): AsyncGenerator<CsvRow[]> {
    const parser = new RowParser(this.table)
    for await (const chunk of chunks) yield this.dataOf(parser.push(chunk))
    yield this.dataOf(parser.end())
  }

  /** Sentences about the rows read so far. `choices` says how the consumer uses the columns. */
  notes(choices: readonly string[]): string[] {
    const { separator, quotes, header, titles } = this.table
    const layout = [
      separator === undefined ? 'one column' : `separator ${describe(separator)}`,
      ...(quotes === 'none' ? ['no quoting'] : []),
      ...(quotes === 'backslash' ? ['backslash escapes'] : []),
      header === undefined ? 'no header' : `header on line ${header.line}`,
    ]
    const notes = [`Read as CSV: ${[...layout, ...choices].join(', ')}`]
    if (titles > 0) notes.push(`Title rows skipped above the ${header ? 'header' : 'table'}: ${titles}`)
    if (this.repeatedHeaders > 0) notes.push(`Repeated headers skipped: ${this.repeatedHeaders}`)
    if (this.doubtfulLine !== undefined) {
      const advice = this.unquoted?.fitsAcceptedRows ? `. ${this.quotesAdvice}` : ''
      notes.push(`Quotes were taken to enclose a cell, as on line ${this.doubtfulLine}${advice}`)
    }
    return [...notes, ...this.backslashes.notes]
  }

  private get quotesAdvice(): string {
    return `If the quotes are part of the data, add ${this.option('quotes', 'none')}`
  }

  private dataOf(rows: readonly CsvRow[]): CsvRow[] {
    const { table } = this
    const data: CsvRow[] = []
    for (const row of rows) {
      if (row.line < table.firstLine) continue
      if (repeatsHeader(row, table)) this.repeatedHeaders++
      else {
        const error =
          row.isQuoted && table.quotes === undefined ? this.checkQuoted(row) : misfitOf(row, table)
        if (error === undefined) this.backslashes.accepted(row)
        data.push(
          error === undefined
            ? row
            : { line: row.line, cells: [], error: this.backslashes.refused(row, error) },
        )
      }
    }
    return data
  }

  /** Checks a row with a quoted cell, in a file that is not known to use quoting. */
  private checkQuoted(row: CsvRow): string | undefined {
    const { table } = this
    const isUncertain = mayBeUnquoted(table)
    const misfit = misfitOf(row, table)
    const joined = misfit === undefined ? joinedLines(row, table) : 0
    const isAccepted = misfit === undefined && !(isUncertain && joined > 0)
    this.unquoted?.read(row, isAccepted)
    const mayBeData = isUncertain && this.unquoted?.mayFitLastRow
    if (misfit !== undefined) return mayBeData ? `${misfit}. ${this.quotesAdvice}` : misfit
    if (!isAccepted) {
      const reason = `lines ${row.line} to ${row.line + joined} are either separate rows or one row with a quoted cell`
      const double = this.option('quotes', 'double')
      return mayBeData
        ? `${reason}. ${this.quotesAdvice}, and otherwise ${double}`
        : `${reason}. If they are one row, add ${double}`
    }
    if (isUncertain || joined > 0) this.doubtfulLine ??= row.line
    return undefined
  }
}

/** Counts the line breaks in a row if two of its lines could be complete rows. Otherwise, returns 0. */
function joinedLines({ cells }: CsvRow, { separator = ',', names }: Table): number {
  if (!cells.some((cell) => cell.includes('\n') || cell.includes('\r'))) return 0
  const lines = cells.join(separator).split(/\r{0,2}\n|\r/)
  const complete = lines.filter((line) => line.split(separator, names.length).length === names.length)
  return complete.length > 1 ? lines.length - 1 : 0
}
