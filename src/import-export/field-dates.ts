// Reads the dates and times that spreadsheets and databases write.
//
// Invariant: the order of day and month, the century, the time zone and the unit of a number come from the
// text or from the declared type, and never from the machine or from other records.

import { describe } from '../client/arguments/keys.js'
import { refuse, timeOf } from './json-values.js'

export const dateTypes = [
  'date',
  'date-utc',
  'date-dmy',
  'date-mdy',
  'date-ms',
  'date-seconds',
  'date-excel',
] as const
type DateType = (typeof dateTypes)[number]

const dayMs = 86_400_000
/** As seconds, smaller numbers cover the years 1653 to 2286. As milliseconds, they cover eight months. */
const secondsMax = 1e10
/** The serial number of January 1, 1970 in a spreadsheet. */
const epochSerial = 25_569
/** Spreadsheets disagree about the serial numbers before March 1900. */
const serialMin = 61

const months = 'january february march april may june july august september october november december'.split(
  ' ',
)
const weekday = /^(?:mon|tue|wed|thu|fri|sat|sun)[a-z]{0,6},? /i
const dayForms = [
  /^(?<year>\d{4}|[+-]\d{6})([-/.])(?<month>\d\d?)\2(?<day>\d\d?)/,
  /^(?<first>\d\d?)[-/.] ?(?<second>\d\d?)[-/.] ?(?<year>\d{4}|\d\d)/,
  /^(?<day>\d\d?)[- ](?<name>[a-z]{3,9})[- ](?<year>\d{4}|\d\d)/i,
  /^(?<name>[a-z]{3,9})\.? (?<day>\d\d?),? (?<year>\d{4})/i,
]
const timeForm = /^(?:T|,? )(\d\d?)[:.](\d\d)(?:[:.](\d\d)(?:[.,](\d{1,12}))?)? ?([AP]M)? ?(.*)$/i
const zoneForm = /^(?:Z|UTC|GMT|(?:UTC|GMT)?([+-])(\d\d?)(?::?(\d\d))?)$/i

const twoDigits = (number: string | number) => String(number).padStart(2, '0')

/** `what` names the field in messages. Throws `import-invalid`. */
export function dateOf(value: string | number, type: DateType, what: string): Date {
  if (type === 'date-ms' || type === 'date-seconds' || type === 'date-excel')
    return new Date(timeOf(millisOf(String(value), type, what), what))
  if (typeof value === 'string' || type === 'date-dmy' || type === 'date-mdy')
    return new Date(timeOf(isoOf(String(value), type, what), what))
  // A whole number of days is a date without a time, such as a birthday.
  if (Math.abs(value) < secondsMax && value % dayMs !== 0)
    refuse(
      `${what} must be in milliseconds since 1970, got ${value}, which looks like seconds: use the type date-seconds or date-ms`,
    )
  return new Date(timeOf(value, what))
}

function millisOf(text: string, type: DateType, what: string): number {
  if (!/^-?\d+(?:[.,]\d+)?$/.test(text))
    refuse(`${what} must be a plain number for the type ${type}, got ${describe(text)}`)
  const number = Number(text.replace(',', '.'))
  if (type !== 'date-excel') return Math.round(type === 'date-ms' ? number : number * 1000)
  if (number < serialMin)
    refuse(`${what} must be a serial date of at least ${serialMin}, got ${describe(text)}`)
  return Math.round((number - epochSerial) * dayMs)
}

function isoOf(given: string, type: DateType, what: string): string {
  const fail = (problem: string, remedy: string) =>
    refuse(`${what} ${problem} in ${describe(given)}: ${remedy}`)
  const example = type === 'date-dmy' ? '31/01/2026' : type === 'date-mdy' ? '01/31/2026' : '2026-01-31'
  const malformed = () =>
    refuse(`${what} must be a date such as ${example}, with an optional time, got ${describe(given)}`)
  const text = given.replace(/\s+/g, ' ').replace(weekday, '')
  if (/^-?\d+(?:[.,]\d+)?$/.test(text))
    fail('has no unit', 'use the type date-ms, date-seconds or date-excel')
  const found = dayForms.find((form) => form.test(text))?.exec(text) ?? malformed()
  const { year = '', first, second, name } = found.groups ?? {}
  const { day = type === 'date-dmy' ? first : second, month = type === 'date-dmy' ? second : first } =
    found.groups ?? {}
  if (first !== undefined && type !== 'date-dmy' && type !== 'date-mdy')
    fail('is not an ISO date', 'use the type date-dmy or date-mdy')
  if (year.length === 2) fail('has no century', 'export the years with four digits')
  const number =
    name === undefined ? Number(month) : 1 + months.findIndex((each) => each.startsWith(name.toLowerCase()))
  if (number < 1 || number > 12) malformed()
  const date = `${year}-${twoDigits(number)}-${twoDigits(day ?? '')}`
  const rest = text.slice(found[0].length)
  if (rest === '') return date

  const [, hours, minutes, seconds = '00', fraction = '0', half, zone] = timeForm.exec(rest) ?? malformed()
  if (half !== undefined && Number(hours) > 12) malformed()
  const hour = half === undefined ? Number(hours) : (Number(hours) % 12) + (/p/i.test(half) ? 12 : 0)
  if (zone === '' && type === 'date') fail('has no time zone', 'to read it as UTC, use the type date-utc')
  const [, sign = '+', zoneHours = '0', zoneMinutes = '00'] =
    zoneForm.exec(zone || 'Z') ?? fail('has an unknown time zone', 'use UTC, or an offset such as +01:00')
  return `${date}T${twoDigits(hour)}:${minutes}:${seconds}.${fraction}${sign}${twoDigits(zoneHours)}:${zoneMinutes}`
}
