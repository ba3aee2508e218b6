// Recognizes logs that are passed as traces. Their lines have no regular columns, so each would become a key
// of its own, and the run would report a meaningless hit ratio.
//
// Invariant: a space alone does not make a line a log entry, because keys may contain spaces.

import { type CsvRow, type Sample, sampleRows, shown } from '../../../tables/rows.js'
import type { Table } from '../../../tables/table.js'
import type { Fault } from '../../../tables/text.js'
import { operationOf } from './requests.js'

const json = /^(?:\{\s*["']|\[\s*[{"\d].*,)/
const logLevel = /(?:^|[\s[])(?:TRACE|DEBUG|INFO|NOTICE|WARN|WARNING|ERROR)[\]:]?\s+\S+\s/
const logEntries = [
  logLevel,
  // A Unix time, as in the output of MONITOR.
  /^[+[]?\d{10}(?:\d{3}){0,3}(?:\.\d+)?\]?[\s,;|]/,
  // A time of day that is followed by more fields, as in syslog and in access logs.
  /(?:^|[\s[]|\dT|\d{4}:)\d\d:\d\d:\d\d\S*[\s,;|]\s*\S/,
  // The named fields of logfmt.
  /(?:^|\s)(?:ts|time|level|op|cmd|method)=\S+\s+\w+=/,
  // The lengths in the Redis protocol, as in an append-only file.
  /^[*$]\d+$/,
]

/** The frequent commands of Redis and memcached, apart from the operations of a trace. */
const commands =
  /^(?:[hm]?(?:get|set|del)(?:ex|nx|all|del)?|hm[gs]et|psetex|h?(?:incr|decr)by|p?(?:expire|ttl)|h?exists|unlink|touch|[lr](?:push|pop)|[sxz]add|[sz](?:rem|card)|[lxz](?:rev)?range|zscore|smembers|sismember|publish|eval(?:sha)?)$/i

/** A time or a connection number may precede the command. */
function isCommand(line: string): boolean {
  const [, word = ''] = /^(?:[<[]?\d[\d.:/-]*\]?[\s,;|]+)*"?(\w+)"?[\s,;|]+\S/.exec(line) ?? []
  return operationOf(word) !== undefined || commands.test(word) || /^(?:ping|multi|exec)$/i.test(line)
}

interface LogFormat {
  readonly name: string
  readonly matches: (line: string) => boolean
  /** The share of the lines that must match. A log may also contain stack traces, values and replies. */
  readonly shareMin: number
}

const formats: readonly LogFormat[] = [
  { name: 'JSON', matches: (line) => json.test(line) || /^"\w+":\s/.test(line), shareMin: 0.25 },
  { name: 'a log entry', matches: (line) => logEntries.some((each) => each.test(line)), shareMin: 0.25 },
  // Phrases such as "set of chairs" also start with a command, so this format needs a majority.
  { name: 'a command', matches: isCommand, shareMin: 0.51 },
]

/** The start of a line decides, which bounds the time that the patterns take. */
const charactersMax = 200

const startOf = ({ cells }: CsvRow): string => (cells[0] ?? '').slice(0, charactersMax)

/** Throws if `table`, which was detected without the user's list of columns, is a misread log. */
export function refuseLog(sample: Sample, table: Table, fault: Fault): void {
  const { header, names, data, separator } = table
  // The first line of JSON Lines can pass for a header, because it names the key.
  if (header !== undefined && !json.test(header.cells.join())) return
  // The comma in a time such as 12:00:00,123 splits a log into two columns.
  const hasMessages = data.some(({ cells }) =>
    cells.some((cell) => logLevel.test(cell.slice(0, charactersMax))),
  )
  const isTable = names.length > 1 && !(names.length === 2 && hasMessages)
  // Only commas and spaces can make JSON look like a table.
  if (isTable && separator !== ',' && separator !== ' ') return
  const lines = sampleRows(sample, { ...table, separator: undefined, quotes: 'none' })
  for (const { name, matches, shareMin } of formats) {
    if (isTable && name !== 'JSON') continue
    const matching = lines.filter((row) => matches(startOf(row)))
    const [first] = matching
    if (first === undefined || matching.length < shareMin * lines.length) continue
    const remedy =
      'convert the file to a table with a header such as operation,key, or pass columns=key if each whole line is a key'
    throw fault(first.line, `${shown(startOf(first))} looks like ${name}, not like a key: ${remedy}`)
  }
}
