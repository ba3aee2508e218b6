// Converts the fields of imported records to the types that the user declares, and notices indexed fields
// that need such a declaration.
//
// Invariant: no type or notation is guessed. Text that does not match the declared type is refused.

import { describe } from '../client/arguments/keys.js'
import type { BucketRules } from './entries.js'
import { dateOf, dateTypes } from './field-dates.js'
import { type NumberType, numberOf, numberTypes } from './field-numbers.js'
import { type Json, markerOf, refuse } from './json-values.js'
import { findField, unwrapped } from './record-keys.js'

export const fieldTypes = ['string', ...numberTypes, 'boolean', ...dateTypes] as const
export type FieldType = (typeof fieldTypes)[number]
export type FieldTypes = ReadonlyMap<string, FieldType>

/** How spreadsheets, R, pandas and SQL databases write a missing value. */
const missing = /^(?:|NA|#?N\/A|NaN|NaT|<NA>|NULL|\\N)$/i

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
  if (isNumberType(type)) return typeof value === 'number' ? value : numberOf(text, type, what)
  if (typeof value !== 'number') return dateOf(text, type, what)
  return dateOf(value, markerOf(field as Json) === '$date' ? 'date-ms' : type, what)
}

function isNumberType(type: FieldType): type is NumberType {
  return type.startsWith('number')
}

function booleanOf(text: string, what: string): boolean {
  if (/^(?:true|t|yes|y|1)$/i.test(text)) return true
  if (/^(?:false|f|no|n|0)$/i.test(text)) return false
  return refuse(`${what} must be true, false, yes, no, 1 or 0, got ${describe(text)}`)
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
