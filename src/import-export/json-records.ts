// Splits a stream of JSON into records without parsing them. The stream is either JSON Lines, where a record
// may also be pretty-printed over several lines, or an array, whose elements are the records.
//
// Invariants: the records do not depend on how the input is divided into chunks. Time is linear in the input,
// and only the current record is held in memory. In JSON Lines, a `{` in the first column always starts a new
// record, so a truncated line does not swallow the lines after it.

import { limits } from '../base/limits.js'
import {
  backslash,
  closeBracket,
  comma,
  isClosing,
  isOpening,
  isSpace,
  openBrace,
  openBracket,
  quote,
} from './json-text.js'

/**
 * The text of a record has no line breaks. `number` is its line, or its element number in an array. A fault
 * of the array itself has no number.
 */
export type JsonRecord =
  | { readonly place: string; readonly number: number; readonly json: Buffer }
  | { readonly place: string; readonly number?: number; readonly fault: string }

const [lineFeed, carriageReturn] = [10, 13]
/** Concatenated files have a byte order mark in front of each part. */
const byteOrderMark = [0xef, 0xbb, 0xbf]
const recordBytesMax = limits.importRecordBytesMax
const initialBytes = 64 * 1024

export class JsonSplitter {
  private readonly isArray: boolean
  private records: JsonRecord[] = []
  private line = 1
  private carriageReturns = 0
  private isFirstColumn = true
  private isIndentation = true
  /** The line of the opening bracket, or 0 outside the array. */
  private arrayLine = 0
  private elements = 0
  /** The line on which the current record starts, or 0 between records. */
  private recordLine = 0
  private record: Buffer = Buffer.allocUnsafe(initialBytes)
  private length = 0
  private depth = 0
  private isInString = false
  private isEscaped = false
  private hasBrokenString = false

  constructor(format: 'lines' | 'array') {
    this.isArray = format === 'array'
  }

  /** Returns the records that this chunk completes. */
  push(chunk: Buffer): JsonRecord[] {
    for (let at = 0; at < chunk.length; at++) {
      const code = chunk[at] as number
      if (code === lineFeed || code === carriageReturn) this.breakLine(code)
      else {
        this.carriageReturns = 0
        if (this.isInString) this.addToString(code)
        else this.add(code)
      }
    }
    return this.records.splice(0)
  }

  end(): JsonRecord[] {
    if (this.recordLine > 0) this.endRecord()
    if (this.arrayLine > 0) {
      const fault = 'the array that starts here is never closed: the input may be truncated'
      this.records.push({ place: `line ${this.arrayLine}`, fault })
    }
    return this.records.splice(0)
  }

  /** CR LF and CR CR LF count as one line break. */
  private breakLine(code: number): void {
    this.line += code === lineFeed ? 1 - Math.min(2, this.carriageReturns) : 1
    this.carriageReturns = code === lineFeed ? 0 : this.carriageReturns + 1
    if (this.isInString) this.hasBrokenString = true
    this.isInString = false
    this.isEscaped = false
    if (this.recordLine > 0 && this.depth <= 0 && this.arrayLine === 0) this.endRecord()
    // The space keeps two tokens apart.
    else if (this.recordLine > 0 && !this.isIndentation) this.keep(32)
    this.isFirstColumn = true
    this.isIndentation = true
  }

  private addToString(code: number): void {
    if (this.isEscaped) this.isEscaped = false
    else if (code === backslash) this.isEscaped = true
    else if (code === quote) this.isInString = false
    this.keep(code)
  }

  private add(code: number): void {
    if (this.isFirstColumn && code === openBrace && this.recordLine > 0 && !this.isArray) this.endRecord()
    this.isFirstColumn = false
    if (this.isIndentation && isSpace(code)) return
    this.isIndentation = false
    if (this.arrayLine > 0 && this.depth <= 0 && (code === comma || code === closeBracket)) {
      if (this.recordLine > 0) this.endRecord()
      if (code === closeBracket) this.arrayLine = 0
      return
    }
    if (this.recordLine === 0) {
      if (isSpace(code)) return
      if (this.isArray && this.arrayLine === 0 && code === openBracket) {
        this.arrayLine = this.line
        return
      }
      this.recordLine = this.line
    }
    if (code === quote) this.isInString = true
    else if (isOpening(code)) this.depth++
    else if (isClosing(code)) this.depth--
    this.keep(code)
    if (this.length === 3 && byteOrderMark.every((byte, at) => byte === this.record[at])) this.reset()
  }

  /** Bytes beyond the limit are only counted. */
  private keep(code: number): void {
    if (this.length === this.record.length && this.length < recordBytesMax) {
      const larger = Buffer.allocUnsafe(2 * this.length)
      this.record.copy(larger)
      this.record = larger
    }
    if (this.length < this.record.length) this.record[this.length] = code
    this.length++
  }

  private endRecord(): void {
    const element = this.arrayLine > 0 ? `, element ${++this.elements}` : ''
    const place = `line ${this.recordLine}${element}`
    const fault = this.faultOfRecord()
    const number = this.isArray ? this.elements : this.recordLine
    if (fault === undefined)
      this.records.push({ place, number, json: Buffer.from(this.record.subarray(0, this.length)) })
    else this.records.push(this.isArray && this.arrayLine === 0 ? { place, fault } : { place, number, fault })
    this.reset()
  }

  private faultOfRecord(): string | undefined {
    if (this.length > recordBytesMax) return `the record is longer than the limit of ${recordBytesMax} bytes`
    if (this.isArray && this.arrayLine === 0) return 'invalid JSON: text follows the end of the array'
    if (this.hasBrokenString || this.isInString) return 'invalid JSON: a string is not closed on its line'
    return this.depth > 0 ? 'invalid JSON: the object that starts here is never closed' : undefined
  }

  private reset(): void {
    if (this.record.length > initialBytes) this.record = Buffer.allocUnsafe(initialBytes)
    this.recordLine = 0
    this.length = 0
    this.depth = 0
    this.isInString = false
    this.hasBrokenString = false
  }
}
