// The workload parameters that describe the format of a trace file.

import { quotings } from '../../../tables/rows.js'
import { choice, integer, text, type ValuesOf } from '../workloads/parameters.js'
import type { TraceOptions } from './trace.js'

/** Separators go by name, because a comma ends a parameter. */
const separators = { auto: undefined, comma: ',', semicolon: ';', tab: '\t', bar: '|', space: ' ' } as const

export const formatParameters = {
  columns: text('', 'a dot-separated list of names', 'columns of the table, such as time.key.size'),
  separator: choice('auto', Object.keys(separators) as (keyof typeof separators)[], 'column separator'),
  header: integer(-1, -1, 1000, 'line of the header; 0: none, -1: detected'),
  quotes: choice('auto', ['auto', ...quotings], 'quoting of cells'),
  encoding: text(
    '',
    'the name of an encoding',
    'encoding of the file, unless it is UTF-8 or has a byte order mark',
  ),
}

export function formatOf(
  values: ValuesOf<typeof formatParameters>,
): Pick<TraceOptions, keyof typeof formatParameters> {
  const { columns, separator, header, quotes, encoding } = values
  return {
    columns: columns || undefined,
    separator: separators[separator],
    header: header < 0 ? undefined : header,
    quotes: quotes === 'auto' ? undefined : quotes,
    encoding: encoding || undefined,
  }
}
