// `ringspun explain`: asks a running server to read a key or a range, and shows how the request was handled.

import type { Explanation } from '../../client/api/reports.js'
import { sendCommand, serverOf, serverOptions } from '../connect/send-command.js'
import {
  type Arguments,
  integerOption,
  listOption,
  type Option,
  optionLines,
  readWithBucket,
  UsageError,
} from '../terminal/arguments.js'
import { print, printJson } from '../terminal/output.js'

const rangeOptions: readonly Option[] = [
  { name: 'index', value: 'NAME', help: 'order the range by this index instead of by key' },
  {
    name: 'equals',
    value: 'VALUE',
    help: 'required value of the next leading index field; repeatable',
    isRepeatable: true,
  },
  { name: 'from', value: 'VALUE', help: 'inclusive lower bound for the key or the next index field' },
  { name: 'to', value: 'VALUE', help: 'exclusive upper bound for the key or the next index field' },
  { name: 'prefix', value: 'TEXT', help: 'only keys or field values that start with TEXT' },
  { name: 'reverse', help: 'descending order' },
  { name: 'limit', value: 'COUNT', help: 'entries per page', default: '128' },
]

const help = `Usage: ringspun explain get BUCKET KEY [OPTIONS]
       ringspun explain range BUCKET [OPTIONS]

Reads a key, or the first page of a range, and shows which nodes were asked, how and when each responded, which
version won, and which decisions the nodes made during the request.

Range options. A field VALUE is a number, true, false or a string. Write a date as '{"$date":"2026-01-31"}':
${optionLines(rangeOptions)}

Options:
${optionLines(serverOptions)}

Examples:
  ringspun explain get carts ann
  ringspun explain range orders --index byCustomer --equals ann`

async function explainRequest(args: readonly string[]): Promise<number> {
  const [operation, ...rest] = args
  const isRange = operation === 'range'
  if (!isRange && operation !== 'get')
    throw new UsageError('missing get or range, as in: explain get carts ann, or: explain range carts')
  // An operand before the first option may start with a single hyphen, like the key -1.
  const firstOption = rest.findIndex((word) => word.startsWith('--'))
  const leading = rest.splice(0, firstOption < 0 ? rest.length : firstOption)
  const { given, bucket, words } = isRange
    ? readWithBucket(rest, [...rangeOptions, ...serverOptions], [], leading)
    : readWithBucket(rest, serverOptions, ['KEY'], leading)
  const subject = words[0] ?? JSON.stringify(rangeOf(given))
  const command = ['RS.EXPLAIN', isRange ? 'RANGE' : 'GET', bucket, subject]
  const explained = (await sendCommand(serverOf(given), command)) as Explanation & { readonly text: string }
  const { text, ...explanation } = explained
  if (given['json'] === true) printJson(explanation)
  else print(text.split('\n'))
  return 0
}

/** Builds the options for `bucket.range`, in the JSON encoding that exports use. */
function rangeOf(given: Arguments): object {
  const { index, from, to, prefix, reverse } = given
  const equals = listOption(given, 'equals').map(fieldValue)
  const bound = (text: unknown) => (index === undefined ? text : fieldValue(text as string))
  return {
    index,
    prefix,
    reverse,
    limit: integerOption(given, 'limit', 1, 512),
    ...(equals.length > 0 && { equals }),
    ...(from !== undefined && { from: bound(from) }),
    ...(to !== undefined && { to: bound(to) }),
  }
}

/** Parses a field value as JSON. Anything that is not valid JSON is taken as a string. */
function fieldValue(text: string): unknown {
  try {
    return JSON.parse(text)
  } catch {
    return text
  }
}

export const explain = { run: explainRequest, help }
