// Splits CSV (RFC 4180, with any separator) into rows of cells, for imports and trace files. A quoted cell
// may contain separators, line breaks and escaped quotes. LF, CR LF, CR and CR CR LF all end a row; Python on
// Windows writes the last of these.
//
// Cells are binary strings with one character per UTF-8 byte, so that an invalid byte is found in its row.
//
// Invariants: the rows do not depend on how the input is divided into chunks. Time is linear in the input. A
// malformed or oversized row is returned as an error, and parsing continues with the next row.

import { isUtf8 } from 'node:buffer'
import { limits } from '../base/limits.js'
import { type Fault, type Peeked, peek } from './text.js'
import { TextBuilder } from './text-builder.js'

export interface CsvRow {
  /** The line on which the row starts, counted from 1. */
  readonly line: number
  readonly cells: readonly string[]
  /** Why the row cannot be parsed. Such a row has no cells. */
  readonly error?: string
  /** True if a cell of the row starts with a quote that was read as syntax. */
  readonly isQuoted?: boolean
  /** The row as the file has it. The text of an oversized row is incomplete. */
  readonly text?: string
}

/** A space stands for any run of spaces and tabs. With undefined, each line is a single cell. */
export type Separator = '\t' | ';' | ',' | '|' | ' ' | undefined

/**
 * With `double`, a quoted cell doubles its quotes. With `backslash`, every cell has a backslash before each
 * quote and backslash. With `none`, a quote is an ordinary character, and every line is a row.
 */
export const quotings = ['double', 'backslash', 'none'] as const
export type Quotes = (typeof quotings)[number]

export interface Layout {
  readonly separator: Separator
  /** Undefined if it is not known. Quotes are then parsed as with `double`. */
  readonly quotes?: Quotes | undefined
  /** The largest row, including the line breaks in its quoted cells. */
  readonly rowBytesMax: number
  /** Keeps the whitespace around unquoted cells. Whitespace around quoted cells is always dropped. */
  readonly keepsBlanks?: boolean
}

const lineBreaks = /\r{0,2}\n|\r/g
const quoteCode = 34
const escapes = /\\(["\\])/g

export class RowParser {
  private line = 0
  /** The incomplete last line. Its text is dropped when it exceeds the limit, but its length is counted. */
  private partial = ''
  private partialBytes = 0
  /** Trailing carriage returns, which a line feed in the next chunk may complete. */
  private heldBack = ''
  private rowLine = 0
  private rowBytes = 0
  /** The lines of the current row, up to the limit on its size. */
  private readonly rowText = new TextBuilder()
  private isQuoted = false
  private cells: string[] = []
  /** A quoted cell that is still open, with its quotes still escaped. */
  private quoted: TextBuilder | undefined

  constructor(private readonly layout: Layout) {}

  /** Whether the input so far ends inside a quoted cell. */
  get isInCell(): boolean {
    return this.quoted !== undefined
  }

  /** Returns the rows that this chunk completes. Blank rows are omitted. */
  push(chunk: Buffer): CsvRow[] {
    const text = this.heldBack + chunk.toString('latin1')
    const rows: CsvRow[] = []
    let start = 0
    this.heldBack = ''
    lineBreaks.lastIndex = 0
    for (let found = lineBreaks.exec(text); found !== null; found = lineBreaks.exec(text)) {
      const [lineBreak] = found
      if (lineBreak === '\r' && /^\r{1,2}$/.test(text.slice(found.index, found.index + 3))) {
        this.heldBack = text.slice(found.index)
        break
      }
      this.append(text.slice(start, found.index))
      this.endLine(lineBreak, rows)
      start = found.index + lineBreak.length
    }
    this.append(text.slice(start, text.length - this.heldBack.length))
    return rows
  }

  /** Returns the last row, if no line feed follows it. */
  end(): CsvRow[] {
    const rows: CsvRow[] = []
    if (this.partialBytes > 0) this.endLine('', rows)
    if (this.quoted !== undefined) this.fail('a quoted cell starts here and is never closed', rows)
    return rows
  }

  private append(text: string): void {
    this.partialBytes += text.length
    this.partial = this.partialBytes > this.layout.rowBytesMax ? '' : this.partial + text
  }

  private endLine(lineBreak: string, rows: CsvRow[]): void {
    const { partial: text, partialBytes, layout } = this
    this.partial = ''
    this.partialBytes = 0
    this.line++
    if (this.quoted === undefined) {
      this.rowLine = this.line
      this.rowBytes = 0
      this.isQuoted = false
    }
    this.rowBytes += partialBytes
    if (partialBytes > layout.rowBytesMax) this.failAsTooLarge(rows)
    else if (this.quoted === undefined && isPlain(text, layout)) {
      const cells = plainCells(text, layout)
      if (cells.some((cell) => trimmed(cell) !== '')) rows.push({ line: this.line, cells, text })
    } else this.parseLine(text, lineBreak, rows)
  }

  private parseLine(text: string, lineBreak: string, rows: CsvRow[]): void {
    if (this.rowBytes <= this.layout.rowBytesMax) this.rowText.add(text)
    const error = this.parseCells(text)
    if (error !== undefined) this.fail(error, rows)
    else if (this.quoted !== undefined) this.continueCell(lineBreak)
    else if (this.rowBytes > this.layout.rowBytesMax) this.failAsTooLarge(rows)
    else {
      rows.push({ line: this.rowLine, cells: this.cells, isQuoted: this.isQuoted, text: this.rowText.take() })
      this.cells = []
    }
  }

  /** An oversized row is parsed to its end but not kept, so that its lines are not mistaken for rows. */
  private continueCell(lineBreak: string): void {
    this.rowBytes += lineBreak.length
    if (this.rowBytes <= this.layout.rowBytesMax) {
      this.quoted?.add(lineBreak)
      this.rowText.add(lineBreak)
    } else {
      this.cells = []
      this.quoted = new TextBuilder()
    }
  }

  /** Adds the cells of one line to the current row. Returns the reason if the line is malformed. */
  private parseCells(text: string): string | undefined {
    const { separator, quotes } = this.layout
    const hasEscapes = quotes === 'backslash'
    for (let at = 0; at <= text.length; at++) {
      if (this.quoted === undefined) {
        const from = at
        while (isBlank(text.charCodeAt(at)) && (separator === ' ' || text[at] !== separator)) at++
        if (separator === ' ' && at >= text.length) break
        if (text.charCodeAt(at) !== quoteCode) {
          at = endOfCell(text, at, separator)
          const cell = bareCell(text.slice(from, at), this.layout)
          if (hasEscapes && unescapedQuote(cell, 0) >= 0)
            return 'a quote inside a cell has no backslash before it'
          this.cells.push(hasEscapes ? cell.replace(escapes, '$1') : cell)
          continue
        }
        this.quoted = new TextBuilder()
        this.isQuoted = true
        at++
      }
      const quote = hasEscapes ? unescapedQuote(text, at) : closingQuote(text, at)
      this.quoted.add(text.slice(at, quote < 0 ? text.length : quote))
      if (quote < 0) break
      const cell = this.quoted.take()
      this.cells.push(hasEscapes ? cell.replace(escapes, '$1') : cell.replaceAll('""', '"'))
      this.quoted = undefined
      at = endOfCell(text, quote + 1, separator)
      if (trimmed(text.slice(quote + 1, at)) !== '') return 'text follows the closing quote of a cell'
    }
    return undefined
  }

  private failAsTooLarge(rows: CsvRow[]): void {
    this.fail(`the row is longer than the limit of ${this.layout.rowBytesMax} bytes`, rows)
  }

  private fail(reason: string, rows: CsvRow[]): void {
    const extent = this.line > this.rowLine ? ` (the row extends to line ${this.line})` : ''
    const { rowLine: line, isQuoted } = this
    rows.push({ line, cells: [], error: reason + extent, isQuoted, text: this.rowText.take() })
    this.cells = []
    this.quoted = undefined
  }
}

/** Whether a line that starts a row can simply be split at its separators. */
function isPlain(text: string, { quotes }: Layout): boolean {
  return quotes === 'none' || !(text.includes('"') || (quotes === 'backslash' && text.includes('\\')))
}

/** The first quote from `from` on that no backslash escapes, or -1. */
function unescapedQuote(text: string, from: number): number {
  for (let at = from; at < text.length; at++) {
    if (text[at] === '"') return at
    if (text[at] === '\\') at++
  }
  return -1
}

/** The first quote from `from` on that is not doubled, or -1. */
function closingQuote(text: string, from: number): number {
  let quote = text.indexOf('"', from)
  while (quote >= 0 && text.charCodeAt(quote + 1) === quoteCode) quote = text.indexOf('"', quote + 2)
  return quote
}

/** Trims ASCII whitespace only. `trim` would also remove the byte A0, which ends many UTF-8 characters. */
function trimmed(cell: string): string {
  let start = 0
  let end = cell.length
  while (start < end && isBlank(cell.charCodeAt(start))) start++
  while (end > start && isBlank(cell.charCodeAt(end - 1))) end--
  return cell.slice(start, end)
}

function isBlank(code: number): boolean {
  return code === 32 || (code >= 9 && code <= 13)
}

function bareCell(cell: string, { keepsBlanks }: Layout): string {
  return keepsBlanks === true ? cell : trimmed(cell)
}

function plainCells(text: string, { separator, keepsBlanks }: Layout): string[] {
  if (separator === ' ') return trimmed(text).split(/[ \t]+/)
  const cells = separator === undefined ? [text] : text.split(separator)
  return keepsBlanks === true ? cells : cells.map(trimmed)
}

function endOfCell(text: string, from: number, separator: Separator): number {
  if (separator === ' ') {
    let end = from
    while (end < text.length && text[end] !== ' ' && text[end] !== '\t') end++
    return end
  }
  const end = separator === undefined ? -1 : text.indexOf(separator, from)
  return end < 0 ? text.length : end
}

/** The start of a file, from which its layout is detected. */
export interface Sample {
  readonly bytes: Buffer
  /** True if the sample is the entire file. */
  readonly isComplete: boolean
  /** The separator that a first line such as `sep=;` declares, as Excel writes it. */
  readonly declared: Separator
}

/** Reads enough of a text to detect its format and layout. */
export function peekSample(chunks: AsyncIterable<Buffer>): Promise<Peeked> {
  return peek(chunks, limits.csvSampleBytesMax)
}

export function sampleOf({ head, isComplete }: Peeked, fault: Fault): Sample {
  const bytes = head.subarray(0, limits.csvSampleBytesMax)
  const nul = bytes.indexOf(0)
  if (nul >= 0) {
    const line = bytes.toString('latin1', 0, nul).split(lineBreaks).length
    throw fault(line, 'contains a NUL byte, so the file is corrupt or is not a text file')
  }
  const declared = /^sep=(.)[ \t]*[\r\n]/i.exec(bytes.toString('latin1', 0, 80))?.[1] as Separator
  return { bytes, isComplete: isComplete && bytes.length === head.length, declared }
}

/** The first rows of a sample in this layout, including malformed ones, but without the `sep=` line. */
export function sampleRows({ bytes, isComplete, declared }: Sample, layout: Layout): readonly CsvRow[] {
  const parser = new RowParser(layout)
  const rows: CsvRow[] = []
  const step = 4096
  for (let at = 0; at < bytes.length && rows.length < limits.csvSampleRowsMax; at += step) {
    rows.push(...parser.push(bytes.subarray(at, at + step)))
    if (isComplete && at + step >= bytes.length) rows.push(...parser.end())
  }
  return rows.slice(declared === undefined ? 0 : 1, limits.csvSampleRowsMax)
}

/** Decodes a cell. Returns undefined if it is not valid UTF-8. */
export function utf8Of(binary: string): string | undefined {
  if (!/[\x80-\xff]/.test(binary)) return binary
  const bytes = Buffer.from(binary, 'latin1')
  return isUtf8(bytes) ? bytes.toString() : undefined
}

/** Quotes a cell for a message, and shortens a long one. */
export function shown(cell: string): string {
  const text = Buffer.from(cell.slice(0, 200), 'latin1').toString()
  return JSON.stringify(text.length > 40 ? `${text.slice(0, 40)}…` : text)
}
