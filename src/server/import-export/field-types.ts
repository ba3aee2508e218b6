// Converts the fields of imported records to the types that the user declares, and notices indexed fields
// that need such a declaration.
//
// Invariant: no type or notation is guessed. Text that does not match the declared type is refused.

import { expiresMin } from '../../client/bucket/change.js'
import { describe } from '../../client/keys.js'
import type { BucketRules } from './entries.js'
import { fromJson, type Json, markerOf, refuse, timeOf } from './json-values.js'
import { findField, unwrapped } from './record-keys.js'

export const fieldTypes = [
  'string',
  'number',
  'number-comma',
  'boolean',
  'date',
  'date-utc',
  'date-dmy',
  'date-mdy',
] as const
export type FieldType = (typeof fieldTypes)[number]
export type FieldTypes = ReadonlyMap<string, FieldType>

/** How spreadsheets, R, pandas and SQL databases write a missing value. */
const missing = /^(?:|NA|N\/A|NaN|NULL|\\N)$/i

/** Converts a CSV cell or a JSON property. Throws `import-invalid`. */
export function convert(field: unknown, type: FieldType, name: string): unknown {
  const value = unwrapped(field)
  const what = describe(name)
  if (value === null) return null
  if (typeof value === 'object') return refuse(`${what} must be of type ${type}, got ${describe(value)}`)
  if (type === 'string') return String(value)
  const text = String(value).trim()
  if (missing.test(text)) return null
  if (type === 'boolean') return booleanOf(text, what)
  if (type === 'number' || type === 'number-comma')
    return typeof value === 'number' ? value : numberOf(text, type === 'number' ? '.' : ',', what)
  if (type === 'date-dmy' || type === 'date-mdy') return dayOf(text, type === 'date-dmy', what)
  if (typeof value !== 'number') return dateOf(text, type === 'date-utc', what)
  if (Math.abs(value) < expiresMin && markerOf(field as Json) !== '$date')
    refuse(`${what} must be in milliseconds since 1970, got ${value}, which looks like seconds`)
  return new Date(timeOf(value, what))
}

function booleanOf(text: string, what: string): boolean {
  if (/^(?:true|t|yes|y|1)$/i.test(text)) return true
  if (/^(?:false|f|no|n|0)$/i.test(text)) return false
  return refuse(`${what} must be true, false, yes, no, 1 or 0, got ${describe(text)}`)
}

/** As in JSON input, an integer that a float would round becomes a bigint. */
function numberOf(text: string, point: '.' | ',', what: string): unknown {
  const isWellFormed = /^[+-]?(?:\d+(?:[.,]\d*)?|[.,]\d+)(?:e[+-]?\d+)?$/i.test(text)
  const hasOtherPoint = text.includes(point === '.' ? ',' : '.')
  const number = isWellFormed && !hasOtherPoint ? Number(text.replace(',', '.')) : Number.NaN
  if (/^[+-]?\d+$/.test(text) && !Number.isSafeInteger(number))
    return fromJson({ $bigint: text.replace('+', '') })
  if (Number.isFinite(number)) return number
  const remedy =
    isWellFormed && text.includes(',') && hasOtherPoint
      ? ': for a decimal comma, use the type number-comma'
      : ''
  return refuse(`${what} must be a number such as 1234${point}5, got ${describe(text)}${remedy}`)
}

const yearLast = /^(\d\d?)[-/.](\d\d?)[-/.](\d{4})$/

function dayOf(text: string, isDayFirst: boolean, what: string): Date {
  const [, first = '', second = '', year] = yearLast.exec(text) ?? []
  const [day, month] = isDayFirst ? [first, second] : [second, first]
  if (year === undefined || Number(month) > 12)
    refuse(`${what} must be a date such as ${isDayFirst ? '31/01' : '01/31'}/2026, got ${describe(text)}`)
  return new Date(timeOf(`${year}-${month.padStart(2, '0')}-${day.padStart(2, '0')}`, what))
}

function dateOf(text: string, assumesUtc: boolean, what: string): Date {
  if (yearLast.test(text))
    refuse(`${what} is not an ISO date in ${describe(text)}: use the type date-dmy or date-mdy`)
  const [, time, zone] = /^(\d{4}-\d\d-\d\d[T ][\d:.]+)([+-]\d\d)?$/.exec(text) ?? []
  if (time === undefined) return new Date(timeOf(text, what))
  if (zone === undefined && !assumesUtc)
    refuse(`${what} has no time zone in ${describe(text)}: to read it as UTC, use the type date-utc`)
  // PostgreSQL leaves out the minutes of an offset.
  return new Date(timeOf(zone === undefined ? `${time}Z` : `${time}${zone}:00`, what))
}

interface IndexedField {
  readonly index: string
  /** The number of strings in the field, by what they look like. */
  readonly counts: { number: number; date: number; string: number }
}

/** Finds indexed fields whose numbers or dates are stored as strings, which an index sorts as text. */
export class IndexedStrings {
  private readonly fields = new Map<string, IndexedField>()

  constructor({ indexes = {} }: BucketRules, declared: readonly string[]) {
    for (const [index, paths] of Object.entries(indexes))
      for (const path of paths)
        if (!declared.includes(path))
          this.fields.set(path, { index, counts: { number: 0, date: 0, string: 0 } })
  }

  add(record: unknown): void {
    for (const [path, { counts }] of this.fields) {
      const field = findField(record, path)
      const value = unwrapped(field?.parent[field.name])
      const text = typeof value === 'string' ? value.trim() : ''
      if (/^\d{1,4}([-/.])\d\d?\1\d{1,4}(?:$|[T ])/.test(text)) counts.date++
      else if (/^[+-]?[$€£]?\.?\d[\d.,]*(?:e[+-]?\d+)?$/i.test(text)) counts.number++
      else if (!missing.test(text)) counts.string++
    }
  }

  get warnings(): string[] {
    return [...this.fields].flatMap(([path, { index, counts }]) => {
      const type = counts.date > counts.number ? 'date' : 'number'
      if (counts[type] <= counts.string) return []
      const problem = `${describe(path)} is imported as strings, so the index ${describe(index)} will not compare it as ${type}s`
      return `Warning: ${problem}. Import with --types ${path}=${type}, or confirm with --types ${path}=string`
    })
  }
}
