// `ringspun explain`: has a running server read a key or a range, and tells what has happened to that request.

import type { Explanation } from '../client/api-reports.js'
import {
  type Arguments,
  integerOption,
  listOption,
  type Option,
  optionLines,
  readArguments,
  UsageError,
} from './arguments.js'
import { print, printJson } from './output.js'
import { sendCommand, serverOf, serverOptions } from './send-command.js'

const rangeOptions: readonly Option[] = [
  { name: 'index', value: 'NAME', help: 'a range in the order of this index, not of the keys' },
  { name: 'equals', value: 'VALUE', help: 'what the first field of the index holds', isRepeatable: true },
  { name: 'from', value: 'VALUE', help: 'the first key, or the least value of the next field' },
  { name: 'to', value: 'VALUE', help: 'the first that is not in the range any more' },
  { name: 'prefix', value: 'TEXT', help: 'only keys, or texts of the field, that begin with this' },
  { name: 'reverse', help: 'the greatest first' },
  { name: 'limit', value: 'COUNT', help: 'entries of the page', default: '128' },
]

const help = `Usage: ringspun explain get BUCKET KEY [OPTIONS]
       ringspun explain range BUCKET [OPTIONS]

Reads a key, or the first page of a range, and tells which nodes were asked, what each answered and when, which version
won, and what the nodes have decided meanwhile.

Options of a range. A VALUE of a field is a number, true, false, or a text; a date is '{"$date":"2026-01-31"}':
${optionLines(rangeOptions)}

Options:
${optionLines(serverOptions)}

Examples:
  ringspun explain get carts ann
  ringspun explain range orders --index byCustomer --equals ann`

async function explainRequest(args: readonly string[]): Promise<number> {
  const [operation, bucket = '--', key = '--', ...rest] = args
  const isRange = operation === 'range' && !bucket.startsWith('--')
  if (!isRange && (operation !== 'get' || bucket.startsWith('--') || key.startsWith('--')))
    throw new UsageError(
      'name a bucket and a key, such as: explain get carts ann; or a range, such as: explain range carts',
    )
  const given = isRange
    ? readArguments(args.slice(2), [...rangeOptions, ...serverOptions])
    : readArguments(rest, serverOptions)
  const subject = isRange ? JSON.stringify(rangeOf(given)) : key
  const command = ['RS.EXPLAIN', isRange ? 'RANGE' : 'GET', bucket, subject]
  const explained = (await sendCommand(serverOf(given), command)) as Explanation & { readonly text: string }
  const { text, ...explanation } = explained
  if (given['json'] === true) printJson(explanation)
  else print(text.split('\n'))
  return 0
}

/** The options of `bucket.range`, as JSON of an export has them. */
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

/** What is no JSON is text. */
function fieldValue(text: string): unknown {
  try {
    return JSON.parse(text)
  } catch {
    return text
  }
}

export const explain = { run: explainRequest, help }
