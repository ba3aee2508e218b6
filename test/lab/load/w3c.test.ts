// Tests the replay of access logs in the W3C extended format.

import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { loadTrace, type TraceOptions } from '../../../dist/lab/load/trace/trace.js'

async function read(text: string, options: Partial<TraceOptions> = {}) {
  const folder = mkdtempSync(join(tmpdir(), 'ringspun-w3c-'))
  onTestFinished(() => rmSync(folder, { recursive: true }))
  const file = join(folder, 'access.log')
  writeFileSync(file, text)
  const trace = await loadTrace(file, { requestsMax: 10_000, client: 0, clients: 1, ...options })
  const requests = Array.from({ length: trace.length }, (_, at) => trace.at(at))
  return {
    requests: requests.map(({ operation, key, size }) => `${operation} ${key} ${size}`),
    notes: trace.notes.map((note) => note.replace(`${file}: `, '')),
  }
}

const fields = '#Fields: time cs-method cs-uri-stem cs(User-Agent) sc-bytes'
const directives = `#Software: Microsoft Internet Information Services 10.0\n#Version: 1.0\n${fields}\n`
const entries = '10:00:00 GET /a,b curl 120\n10:00:01 OPTIONS * - -\n10:00:02 PUT /c - 7\n'
const log = directives + entries
const requests = ['get /a,b 120', 'put /c 7']

test.each([
  ['the spaces and line breaks of IIS', log.replaceAll('\n', ' \r\n')],
  ['the tabs of CloudFront', directives + entries.replaceAll(' ', '\t').replace('curl', 'curl 8')],
  ['an empty field between tabs', directives + entries.replaceAll(' ', '\t').replace('curl', '')],
  ['the semicolons of a spreadsheet', log.replaceAll(' ', ';').replaceAll('\n', ';;\n')],
  ['quoted strings', log.replace('curl', '"curl ""8"" x"').replace('/c', '"/c"')],
  ['stray quotes in user agents', log.replace('curl', '"curl').replace('/c -', '/c curl"')],
  ['whole URIs', log.replace('cs-uri-stem', 'cs-uri')],
  ['names without prefixes', `#Fields: time method key agent size\n${entries}`],
  ['a remark at the end', `${log}#Remark: rotated`],
])('a log with %s replays its entries', async (_, text) => {
  expect((await read(text)).requests).toEqual(requests)
})

test.each([undefined, 'time.operation.key.other.size'])(
  'repeated directives are skipped, and the notes name the fields, with columns=%s',
  async (columns) => {
    expect(await read(`${log}\ufeff${log}`, { columns })).toEqual({
      requests: [...requests, ...requests],
      notes: [
        'Read as a W3C log: #Fields on line 3, key column "cs-uri-stem", size column "sc-bytes", operation column "cs-method"',
        'Directives skipped: 6',
        expect.stringContaining('skipped 2 rows'),
      ],
    })
  },
)

test.each<[string, string, RegExp, Partial<TraceOptions>?]>([
  [
    'changes its fields',
    `${log}${entries.repeat(400)}#Fields: time cs-uri-stem cs-method cs(User-Agent) sc-bytes\n`,
    /line 1207: #Fields differs from line 3/,
  ],
  ['has a truncated entry', `${log}10:00:03 GET /d`, /line 7: #Fields on line 3 .* the entry has 3/],
  ['has only directives', directives, /has no requests/],
  ['has no key', '#Fields: time c-ip\n10:00:00 ::1', /line 1: none of "time", "c-ip" is a known name/],
  [
    'has other columns than the user named',
    log,
    /#Fields names 5 fields, but columns= names 2/,
    { columns: 'time.key' },
  ],
])('a log that %s is refused', async (_, text, reason, options) => {
  await expect(read(text, options)).rejects.toThrow(reason)
})

test.each([
  ['#news\n#sport', ['get #news undefined', 'get #sport undefined']],
  ['#Fields: see below\nkey,size\n#a,1', ['get #a 1']],
  ['#Version: 1.0\nkey,size\na,1', ['get a 1']],
])('the file %j is not taken for a log', async (text, expected) => {
  expect((await read(text)).requests).toEqual(expected)
})

test('header= selects an ordinary table below leftover directives, unless it names a directive', async () => {
  const table = `${directives}cs-uri-stem,sc-bytes\n/a,10\n/b,20\n`
  expect((await read(table, { header: 4 })).requests).toEqual(['get /a 10', 'get /b 20'])
  expect((await read(log, { header: 3 })).requests).toEqual(requests)
})
