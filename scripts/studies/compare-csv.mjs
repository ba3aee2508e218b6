// Compares the CSV parser of src/tables/rows.ts with csv-parse and Papa Parse: CPU time on
// three kinds of input, and the handling of malformed rows. docs/internals/dependencies.md has the
// conclusions.
//
//     npm install --prefix DIR csv-parse papaparse
//     npm run build && node scripts/studies/compare-csv.mjs DIR

import { createRequire } from 'node:module'
import { resolve } from 'node:path'
import { Readable } from 'node:stream'
import { finished } from 'node:stream/promises'
import { RowParser } from '../../dist/tables/rows.js'

const load = createRequire(resolve(process.argv[2] ?? '.', 'package.json'))
const { parse } = load('csv-parse')
const papa = load('papaparse')

const rowBytesMax = 2 ** 24

function* chunksOf(bytes) {
  for (let at = 0; at < bytes.length; at += 32 * 1024) yield bytes.subarray(at, at + 32 * 1024)
}

/** Each parser calls `onRow(line, cells)`, with undefined cells for a malformed row. */
const parsers = {
  ringspun(bytes, onRow) {
    const parser = new RowParser({ separator: ',', rowBytesMax, keepsBlanks: true })
    const deliver = (rows) => {
      for (const { line, cells, error } of rows) onRow(line, error === undefined ? cells : undefined)
    }
    for (const chunk of chunksOf(bytes)) deliver(parser.push(chunk))
    deliver(parser.end())
  },
  async 'csv-parse'(bytes, onRow) {
    const parser = parse({
      encoding: 'latin1',
      record_delimiter: ['\r\r\n', '\r\n', '\n', '\r'],
      max_record_size: rowBytesMax,
      relax_column_count: true,
      skip_empty_lines: true,
      skip_records_with_error: true,
      on_record: (cells, { lines }) => void onRow(lines, cells),
      on_skip: (error) => void onRow(error.lines, undefined),
    })
    await finished(Readable.from(chunksOf(bytes)).pipe(parser).resume())
  },
  papaparse(bytes, onRow) {
    const text = Readable.from(Array.from(chunksOf(bytes), (chunk) => chunk.toString('latin1')))
    // Papa Parse reports no line numbers.
    const step = ({ data, errors }) => onRow('?', errors.length === 0 ? data : undefined)
    return new Promise((complete) =>
      papa.parse(text, { delimiter: ',', skipEmptyLines: true, step, complete }),
    )
  },
}

const repeated = (count, line) => Array.from({ length: count }, (_, at) => line(at)).join('')
const inputs = {
  plain: repeated(100_000, (at) => `${at},user ${at},Oslo,2026-01-31,${at % 97}.50\n`),
  quoted: repeated(100_000, (at) => `"${at}","Berg, ""Ann""","Oslo","2026-01-31"\r\n`),
  'one cell': `1,"${repeated(100_000, (at) => `  ""field${at}"": ""some text"",\n`)}"\n`,
}

for (const [name, text] of Object.entries(inputs)) {
  const bytes = Buffer.from(text)
  const times = Object.fromEntries(Object.keys(parsers).map((each) => [each, []]))
  for (let round = 0; round < 3; round++) {
    for (const [each, run] of Object.entries(parsers)) {
      const before = process.cpuUsage()
      await run(bytes, () => {})
      const { user, system } = process.cpuUsage(before)
      times[each].push((user + system) / 1000)
    }
  }
  const medians = Object.entries(times).map(
    ([each, all]) => `${each} ${all.sort((a, b) => a - b)[1].toFixed(0)} ms`,
  )
  console.log(`${name}, ${(bytes.length / 1e6).toFixed(1)} MB: ${medians.join(', ')}`)
}

const awkward = {
  'text after a closing quote': '1,"a"b\n2,c\n3,"d"\n4,e\n',
  'CR LF inside a cell': '1,"a\r\nb"\r\n2,c\r\n',
  'CR CR LF': '1,a\r\r\n2,b\r\r\n',
  'mixed line breaks': '1,a\r\n2,b\n3,c\r\n',
  'a quote inside a cell': '1,5" disk\n2,b\n',
}

for (const [name, text] of Object.entries(awkward)) {
  console.log(`\n${name}: ${JSON.stringify(text)}`)
  for (const [each, run] of Object.entries(parsers)) {
    const rows = []
    await run(Buffer.from(text), (line, cells) => rows.push(`${line}:${JSON.stringify(cells) ?? 'error'}`))
    console.log(`  ${each.padEnd(10)} ${rows.join(' ')}`)
  }
}
