// Reads the rows of a table a second time with another quoting, to find out whether advising it would help.
//
// Invariant: a quoting is never advised if it refuses a row that the present reading has accepted.

import { type CsvRow, type Quotes, RowParser } from './rows.js'
import { misfitOf, repeatsHeader, type Table } from './table.js'

export class QuotingTrial {
  private readonly parser: RowParser
  private losesRows = false
  private fitsLastRow = true

  constructor(
    private readonly table: Table,
    private readonly quotes: Exclude<Quotes, 'double'>,
  ) {
    this.parser = new RowParser({ ...table, quotes })
  }

  /** Whether the last row ended inside a quoted cell of this reading. */
  get isInCell(): boolean {
    return this.parser.isInCell
  }

  /** Whether this quoting reads all accepted rows so far. */
  get fitsAcceptedRows(): boolean {
    return !this.losesRows && !this.isInCell
  }

  /** Whether this quoting may also read the last row. Later rows may still have to close its last cell. */
  get mayFitLastRow(): boolean {
    return !this.losesRows && this.fitsLastRow
  }

  /** Call it in order for every data row, or for the quoting `none`, for every row with a quoted cell. */
  read(row: CsvRow, isAccepted: boolean): void {
    if (this.losesRows) return
    const { table } = this
    if (!this.isInCell && this.readsAlike(row)) this.fitsLastRow = isAccepted
    else {
      const others = this.parser.push(Buffer.from(`${row.text ?? ''}\n`, 'latin1'))
      this.fitsLastRow = others.every(
        (other) => repeatsHeader(other, table) || misfitOf(other, table) === undefined,
      )
      this.losesRows = isAccepted && !this.fitsLastRow
    }
  }

  /** Most rows have the same number of cells in both readings, and need not be parsed again. */
  private readsAlike({ text = '', cells, error, isQuoted }: CsvRow): boolean {
    if (this.quotes === 'none') {
      const { separator = '\n' } = this.table
      const splits = (cell: string) => cell.includes(separator) || /[\r\n]/.test(cell)
      return !isQuoted || (error === undefined && !cells.some(splits))
    }
    if (!text.includes('"')) return true
    return error === undefined && !text.includes('\\"') && !cells.some((cell) => cell.includes('"'))
  }
}
