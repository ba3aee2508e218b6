// Reads access logs in the W3C extended format, as IIS and CloudFront write them. The directive `#Fields:`
// names the columns, and a server repeats its directives whenever it reopens the file.
//
// Invariant: every line that is not blank or a directive is one row. A client chooses its user agent, so a
// stray quote must never join lines.

import {
  type CsvRow,
  type Layout,
  RowParser,
  type Sample,
  type Separator,
  sampleRows,
} from '../../../tables/rows.js'
import type { LayoutOptions, TableRules } from '../../../tables/table.js'

/** In concatenated files, a byte order mark may precede a directive. */
const directive = /^(?:\xef\xbb\xbf)?[ \t]*#/
const fieldsDirective = /^(?:\xef\xbb\xbf)?[ \t]*#Fields:[ \t,;]*(.*)$/is
/** A prefix says who sent a field to whom, as in cs-method and sc(Content-Type). */
const prefixedName = /^(?:[csrx]|cs|sc|sr|rs)[-(]/i

const textOf = ({ cells }: CsvRow): string => cells[0] ?? ''

/** Returns the names in a `#Fields:` directive, or undefined for any other line. */
function namesIn(text: string): string[] | undefined {
  return fieldsDirective
    .exec(text)?.[1]
    ?.split(/[ \t,;]+/)
    .filter((name) => name !== '')
}

export class W3cReader {
  private directives = 0

  private constructor(
    /** The names in the first `#Fields:` directive. */
    readonly fields: CsvRow,
    private readonly options: LayoutOptions,
    private readonly lineLayout: Layout,
  ) {}

  /** Returns undefined unless the sample is a W3C log. */
  static detect(sample: Sample, options: LayoutOptions, { rowBytesMax }: TableRules): W3cReader | undefined {
    const layout = { separator: undefined, quotes: 'none', rowBytesMax, keepsBlanks: true } as const
    const lines = sampleRows(sample, layout)
    const found = lines.find((row) => fieldsDirective.test(textOf(row)))
    if (found === undefined) return undefined
    // A table that was converted from a log may have kept the directives above its header.
    if (lines.some((row) => row.line === options.header && !directive.test(textOf(row)))) return undefined
    const names = namesIn(textOf(found)) as string[]
    // The format has only tabs and spaces, but a spreadsheet saves a log with its own separator.
    const separator = options.separator ?? (/[,;]/.exec(textOf(found))?.[0] as Separator)
    const reader = new W3cReader({ line: found.line, cells: names }, { ...options, separator }, layout)
    if (names.some((name) => prefixedName.test(name))) return reader
    // Otherwise, the line may be a comment above an ordinary table.
    const first = lines.find((row) => !directive.test(textOf(row)))
    const cells = first === undefined || separator !== undefined ? [] : reader.cellsOf(textOf(first))
    return names.length > 1 && cells.length === names.length && !reader.hasNames(cells) ? reader : undefined
  }

  /** Yields the entries of each chunk. An entry that does not match the fields has an `error`. */
  async *rows(chunks: AsyncIterable<Buffer>): AsyncGenerator<CsvRow[]> {
    const parser = new RowParser(this.lineLayout)
    for await (const chunk of chunks) yield parser.push(chunk).flatMap((line) => this.entryOf(line) ?? [])
    yield parser.end().flatMap((line) => this.entryOf(line) ?? [])
  }

  /** Sentences about the lines read so far. `choices` says how the trace uses the fields. */
  notes(choices: readonly string[]): string[] {
    return [
      `Read as a W3C log: ${[`#Fields on line ${this.fields.line}`, ...choices].join(', ')}`,
      `Directives skipped: ${this.directives}`,
    ]
  }

  private entryOf(row: CsvRow): CsvRow | undefined {
    if (row.error !== undefined) return row
    const { line } = row
    const { fields } = this
    const text = textOf(row)
    if (directive.test(text)) {
      this.directives++
      const names = namesIn(text)
      if (names === undefined || this.hasNames(names)) return undefined
      const error = `#Fields differs from line ${fields.line}: split the W3C log here, and replay each part by itself`
      return { line, cells: [], error }
    }
    const cells = this.cellsOf(text)
    if (cells.length === 0) return undefined
    if (cells.length === fields.cells.length) return { line, cells }
    const error = `#Fields on line ${fields.line} of this W3C log names ${fields.cells.length} fields, but the entry has ${cells.length}: correct or remove the entry`
    return { line, cells: [], error }
  }

  private hasNames(cells: readonly string[]): boolean {
    return cells.join(' ').toLowerCase() === this.fields.cells.join(' ').toLowerCase()
  }

  /**
   * Some servers quote their strings, and others log a quote as it came, so a line is read in the way that
   * fits. CloudFront separates its entries with tabs, although it separates the names with spaces.
   */
  private cellsOf(text: string): readonly string[] {
    const { separator = text.trim().includes('\t') ? '\t' : ' ', quotes } = this.options
    const { length } = this.fields.cells
    const split = (layout: Pick<Layout, 'quotes'>) => {
      const parser = new RowParser({ separator, rowBytesMax: text.length, ...layout })
      const cells = parser.push(Buffer.from(`${text}\n`, 'latin1'))[0]?.cells ?? []
      return cells.slice(length).every((cell) => cell === '') ? cells.slice(0, length) : cells
    }
    const cells = split({ quotes })
    return cells.length === length ? cells : split({ quotes: 'none' })
  }
}
