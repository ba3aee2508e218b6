// Tests the reading of trace files in real-world formats, and the error messages for those that are refused.

import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import * as zlib from 'node:zlib'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { loadTrace, type TraceOptions } from '../../../src/lab/load/trace/trace.js'

let folder = ''
beforeAll(() => {
  folder = mkdtempSync(join(tmpdir(), 'ringspun-trace-'))
})
afterAll(() => rmSync(folder, { recursive: true }))

const everything = { requestsMax: 1_000_000, client: 0, clients: 1 }

async function read(content: string | Uint8Array, options: Partial<TraceOptions> = {}) {
  const file = join(folder, 'trace')
  writeFileSync(file, content)
  const trace = await loadTrace(file, { ...everything, ...options })
  const requests = Array.from({ length: trace.length }, (_, i) => trace.at(i))
  return { requests, notes: trace.notes.map((note) => note.replace(file, 'FILE')) }
}

async function keysOf(content: string | Uint8Array, options?: Partial<TraceOptions>): Promise<string[]> {
  return (await read(content, options)).requests.map(({ key }) => key)
}

async function refusalOf(content: string | Uint8Array, options?: Partial<TraceOptions>): Promise<string> {
  const refusal = await read(content, options).then(
    () => 'read',
    (error) => `${error.code}: ${error.message}`,
  )
  return refusal.replace(join(folder, 'trace'), 'FILE')
}

describe('a trace with one key per line', () => {
  const keys = ['/shop?id=1,2', 'à la carte', '00123', 'a;b', '/shop?id=1,2']
  const text = keys.join('\n')

  it('keeps each key as it is, separators and zeros included', async () => {
    expect(await keysOf(text)).toEqual(keys)
    expect(await keysOf(`${text}\n\n`)).toEqual(keys)
    expect(await keysOf(`key\n${text}`)).toEqual(keys)
    expect(await keysOf('"a,""b"""\n c \n')).toEqual(['a,"b"', 'c'])
  })

  it('may have the line endings and encodings of Windows, old Macs and spreadsheets', async () => {
    expect(await keysOf(text.replaceAll('\n', '\r\n'))).toEqual(keys)
    expect(await keysOf(text.replaceAll('\n', '\r'))).toEqual(keys)
    expect(await keysOf(`\ufeff${text}`)).toEqual(keys)
    expect(await keysOf(Buffer.from(`\ufeff${text}`, 'utf16le'))).toEqual(keys)
    expect(await keysOf(Buffer.from(text, 'utf16le'))).toEqual(keys)
    expect(await keysOf(Buffer.from(`\ufeff${text}`, 'utf16le').swap16())).toEqual(keys)
    expect(await keysOf(Buffer.from(text, 'latin1'), { encoding: 'windows-1252' })).toEqual(keys)
  })

  it('may be compressed with gzip, or with zstd if Node.js supports it', async () => {
    expect(await keysOf(zlib.gzipSync(text))).toEqual(keys)
    expect(await keysOf(Buffer.concat([zlib.gzipSync('a\n'), zlib.gzipSync('b\n')]))).toEqual(['a', 'b'])
    const { zstdCompressSync } = zlib as { zstdCompressSync?: (text: string) => Buffer }
    if (zstdCompressSync !== undefined) expect(await keysOf(zstdCompressSync(text))).toEqual(keys)
    else expect(await refusalOf(Buffer.from('28b52ffd', 'hex'))).toMatch(/needs Node.js 22.15 or later/)
  })
})

describe('a table', () => {
  const requests = [
    { key: 'ann', size: 120, operation: 'get' },
    { key: 'x,y', size: undefined, operation: 'put' },
    { key: '0017', size: 4096, operation: 'delete' },
  ]
  const rows = ['1.5,ann,120,GET', '1.6,"x,y",,set', '1.9,0017,4.096E+03,delete']
  const table = ['Time,Cache Key,Value_Size,Op', ...rows].join('\n')

  it('has its columns found by name, despite title rows and empty rows', async () => {
    expect((await read(table)).requests).toEqual(requests)
    expect((await read(`Requests of May,,,\n\n${table.replaceAll('\n', '\n,,,\n')}`)).requests).toEqual(
      requests,
    )
    expect((await read('operation|key\nget|a\nset|b')).requests).toMatchObject([
      { key: 'a', operation: 'get' },
      { key: 'b', operation: 'put' },
    ])
  })

  it('may be separated by semicolons, tabs and blanks', async () => {
    const quoted = table.replace('"x,y"', 'x/y').replace('Cache Key', 'key')
    const others = requests.map((request) => (request.key === 'x,y' ? { ...request, key: 'x/y' } : request))
    expect((await read(quoted.replaceAll(',', ';'))).requests).toEqual(others)
    expect((await read(`sep=;\r\n${quoted.replaceAll(',', ';')}`)).requests).toEqual(others)
    expect((await read(quoted.replaceAll(',', '\t'))).requests).toEqual(others)
    expect(await keysOf('time   key size\n1 a     10\n2 b     20\n')).toEqual(['a', 'b'])
  })

  it('has its columns inferred from their contents if there is no header, with a note', async () => {
    const { requests: found, notes } = await read(rows.join('\n'))
    expect(found).toEqual(requests)
    expect(notes).toEqual([
      'FILE: there is no header, so the columns were inferred: keys in column 2, sizes in 3, operations in 4',
    ])
    // This is the format of the traces that Twitter publishes.
    const twitter = '0,q:1:8W,17,213,4,get,0\n0,yDqF:3q,27,27,5,set,60\n'
    expect((await read(twitter)).requests).toEqual([
      { key: 'q:1:8W', size: 213, operation: 'get' },
      { key: 'yDqF:3q', size: 27, operation: 'put' },
    ])
    expect((await read('5 77 100\n6 12 200\n9 77 100\n')).requests[1]).toMatchObject({ key: '12', size: 200 })
  })

  it('may have its columns named by the user', async () => {
    expect((await read('7,9\n5,8', { columns: 'size.key' })).requests[0]).toMatchObject({ key: '9', size: 7 })
    expect(await keysOf('7,9\n5,8', { columns: 'key' })).toEqual(['7,9', '5,8'])
    expect(await refusalOf('7,9', { columns: 'key.sise' })).toMatch(
      /^option-invalid: .* did you mean size\?$/,
    )
  })
})

describe('an invalid trace is refused with its line number', () => {
  const table = (row: string) => `time,key,size,op\n1,a,10,get\n2,"b\nb",20,get\n${row}\n3,c,30,get\n`

  it.each([
    [table('3,,30,get'), 'FILE, line 5: the key is empty'],
    [table('3,c,many,get'), 'FILE, line 5: the size must be a whole number of bytes, got "many"'],
    [table('3,c,-1,get'), 'FILE, line 5: the size must be a whole number of bytes, got "-1"'],
    [table('3,c,30,fly'), 'FILE, line 5: the operation must be get, set, delete or a synonym, got "fly"'],
    [
      table('3,c,d,30,get'),
      'FILE, line 5: the row has 5 cells, but the table has 4 columns: quote a key that contains a separator',
    ],
    [table('3,"c"d,30,get'), 'FILE, line 5: text follows the closing quote of a cell'],
    [
      table('3,"c,30,get'),
      'FILE, line 5: a quoted cell starts here and is never closed (the row extends to line 6)',
    ],
    // In a file without a header, a title row is skipped, but a broken row is an error.
    [
      'May\n1,2,c,d,30,get\n1,a,10,get\n2,b,5,get\n3,c,7,get',
      'FILE, line 2: the row has 6 cells, but the table has 4 columns: quote a key that contains a separator',
    ],
    ['', 'FILE: has no requests'],
    ['a\0b\n\0\0\n', 'FILE: is not a text file'],
    ['PK\x03\x04', 'FILE: is a spreadsheet or a zip archive: save it as CSV, or unpack it'],
    [`a\n${'x'.repeat(70_000)}\n`, 'FILE, line 2: the key has 70000 bytes, but the limit is 65536'],
    [`a\n${'x'.repeat(200_000)}`, 'FILE, line 2: the row is longer than the limit of 131072 bytes'],
  ])('case %#', async (content, reason) => {
    expect(await refusalOf(content)).toBe(`trace-invalid: ${reason}`)
  })

  it('or reason if it has the wrong encoding, is truncated, is ambiguous or is missing', async () => {
    expect(await refusalOf(Buffer.from('a\ncafé\n', 'latin1'))).toMatch(
      /line 2: the key .* is not UTF-8: save/,
    )
    expect(await refusalOf(zlib.gzipSync('a\nb\n').subarray(0, 15))).toMatch(
      /FILE: cannot be read: unexpected end/,
    )
    expect(await refusalOf('1,2\n3,4\n')).toMatch(/line 1: cannot infer which of the 2 columns/)
    await expect(loadTrace(join(folder, 'missing'), everything)).rejects.toThrow(/cannot be read: ENOENT/)
  })
})

describe('a large file', () => {
  const keys = Array.from({ length: 100_000 }, (_, i) => `key${i % 777}`)

  it('is distributed to the clients round-robin, in order', async () => {
    const [first, second] = [0, 1].map((client) => keysOf(keys.join('\n'), { client, clients: 2 }))
    expect(await first).toEqual(keys.filter((_, i) => i % 2 === 0))
    expect(await second).toEqual(keys.filter((_, i) => i % 2 === 1))
  })

  it('is read only up to the limit, with a note', async () => {
    const { requests, notes } = await read(keys.join('\n'), { requestsMax: 50_000 })
    expect(requests.length).toBe(50_000)
    expect(notes).toEqual(['FILE has more than 50000 requests: the run uses the first of them'])
  })
})
