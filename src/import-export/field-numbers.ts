// Reads the numbers that spreadsheets and databases write, with thousands separators, currency signs,
// percent signs, and parentheses for negative amounts.
//
// Invariant: `1,234` and `1.234` are read as thousands only if the declared type says so.

import { describe } from '../client/arguments/keys.js'
import { fromJson, refuse } from './json-values.js'

export const numberTypes = ['number', 'number-comma', 'number-grouped', 'number-comma-grouped'] as const
export type NumberType = (typeof numberTypes)[number]

/** Groups have three digits, except in India, where all but the last have two. */
const grouped = /^[1-9]\d{0,2}([.,'’ ])(?:(?:\d{3}\1){0,100}|(?:\d\d\1){1,100})\d{3}$/

/** As in JSON input, an integer that a float would round becomes a bigint. Throws `import-invalid`. */
export function numberOf(given: string, type: NumberType, what: string): unknown {
  const [point, otherPoint] = type.includes('comma') ? [',', '.'] : ['.', ',']
  const fail = (remedy = '') =>
    refuse(`${what} must be a number such as 1234${point}5, got ${describe(given)}${remedy}`)
  const otherType = `: for a decimal ${point === '.' ? 'comma, use the type number-comma' : 'point, use the type number'}`
  const text = given
    .replace(/\s+/g, ' ')
    .replace('−', '-')
    .replace(/(?<=^[+(-]?)\p{Sc} ?| ?\p{Sc}(?=\)?$)/u, '')
    .replace(/^\((.*)\)$/, '-$1')
  const [, sign, digits = '', exponent, percent] =
    /^(?:\+|(-))?([\d.,'’ ]*[\d.,])(?:e([+-]?\d+))?( ?%)?$/i.exec(text) ?? fail()
  const [whole = '', fraction, ...more] = digits.split(point)
  if (more.length > 0 || /\D/.test(fraction ?? '') || (/\D/.test(whole) && !grouped.test(whole)))
    fail(digits.includes(otherPoint) ? otherType : '')
  if (fraction === undefined && whole.split(otherPoint).length === 2 && !type.endsWith('grouped'))
    fail(`${otherType}, and for a thousands separator, ${type}-grouped`)
  const integer = `${sign ?? ''}${whole.replace(/\D/g, '')}`
  // Shifting the exponent of a percentage avoids the rounding error of a division.
  const number = Number(`${integer}.${fraction ?? ''}e${Number(exponent ?? 0) - (percent ? 2 : 0)}`)
  const isInteger = fraction === undefined && exponent === undefined && percent === undefined
  if (isInteger && !Number.isSafeInteger(number)) return fromJson({ $bigint: integer })
  return Number.isFinite(number) ? number : fail()
}
