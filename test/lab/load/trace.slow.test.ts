// Tests the reading of trace files in real-world formats, and the error messages for those that are refused.

import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import * as zlib from 'node:zlib'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { loadTrace, type TraceOptions } from '../../../dist/lab/load/trace/trace.js'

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
    expect(await keysOf(Buffer.from(text, 'utf16le'), { encoding: 'utf-16le' })).toEqual(keys)
    expect(await keysOf(Buffer.from(`\ufeff${text}`, 'utf16le').swap16())).toEqual(keys)
    expect(await keysOf(Buffer.from(text, 'latin1'), { encoding: 'windows-1252' })).toEqual(keys)
  })

  it('may be compressed with gzip or zstd', async () => {
    expect(await keysOf(zlib.gzipSync(text))).toEqual(keys)
    expect(await keysOf(Buffer.concat([zlib.gzipSync('a\n'), zlib.gzipSync('b\n')]))).toEqual(['a', 'b'])
    expect(await keysOf(zlib.zstdCompressSync(text))).toEqual(keys)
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
      'FILE: Read as CSV: separator ",", no header, key column 2, size column 3, operation column 4',
    ])
    // This is the format of the traces that Twitter publishes.
    const twitter = '0,q:1:8W,17,213,4,get,0\n0,yDqF:3q,27,27,5,set,60\n'
    expect((await read(twitter)).requests).toEqual([
      { key: 'q:1:8W', size: 213, operation: 'get' },
      { key: 'yDqF:3q', size: 27, operation: 'put', ttl: 60_000 },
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

const linesOf = (count: number, line: (at: number) => string) =>
  Array.from({ length: count }, (_, at) => line(at)).join('\n')

describe('a log', () => {
  const command = (at: number) =>
    ['get a', 'set a v', 'SET b v EX 60', 'HSET c f v', 'ping'][at % 5] as string
  const quoted = (at: number) => command(at).replace(/\S+/g, '"$&"')

  it.each<[string, (at: number) => string]>([
    ['MONITOR', (at) => (at === 0 ? 'OK' : `${1_700_000_000 + at}.25 [0 127.0.0.1:5000] ${quoted(at)}`)],
    ['commands', command],
    ['quoted commands', quoted],
    ['commands with commas', (at) => command(at).replaceAll(' ', ',')],
    ['commands with relative times', (at) => `${at / 8} ${command(at)}`],
    ['an append-only file', (at) => `*2\n$3\nDEL\n$2\nk${at % 7}`],
    ['JSON Lines', (at) => JSON.stringify({ at, key: `k${at % 7}` })],
    ['JSON Lines with spaces', (at) => `{"key": "k${at % 7}", "op": "get"}`],
    ['indented JSON', (at) => JSON.stringify({ at, key: 'k' }, null, 2)],
    ['syslog', (at) => `Jan 31 12:00:00 web app[7]: ${command(at)}`],
    ['ISO times', (at) => `2026-01-31T12:00:00.${at}Z ${command(at)}`],
    ["Python's logging", (at) => `2026-01-31 12:00:00,${100 + at} INFO ${command(at)}`],
    ['logfmt', (at) => `level=info key=k${at} msg="${command(at)}"`],
    ['a web server', (at) => `::1 - - [31/Jan/2026:12:00:00 +0000] "GET /a" 200 ${'agent '.repeat(at % 5)}`],
  ])('is refused, unless the user asks for whole lines: %s', async (_, line) => {
    const text = linesOf(100, line)
    expect(await refusalOf(text)).toMatch(/^trace-invalid: FILE, line \d: .* looks like .* columns=key/)
    expect(await keysOf(text, { columns: 'key', quotes: 'none' })).toContain(text.split('\n').at(-1)?.trim())
  })

  it.each([
    ['lamp', 'red lamp', 'set of four chairs', 'get well card'],
    ['12 Oak Street', '1984', '2001 a space odyssey', '7 up'],
    ['{user:1}:cart', '{user:2}:cart', '[draft]'],
    ['get:1', 'set:2', 'get'],
    ['rate:2026-01-31T12:00:00Z', '1700000000', '00:11:22:33:44:55'],
    ['SELECT 1', 'SELECT a FROM b', 'SELECT a FROM b WHERE c'],
  ])('is not suspected in keys such as %j', async (...keys) => {
    expect(await keysOf(keys.join('\n'))).toEqual(keys)
  })

  it('is read if its columns are regular, or if a header names the key', async () => {
    expect(await keysOf('{"id":1}\t20\n{"id":2}\t10')).toEqual(['{"id":1}', '{"id":2}'])
    expect(await keysOf('get a\nset b\nget a')).toEqual(['a', 'b', 'a'])
    expect(await keysOf('key\n{"id":1}\n{"id":2}')).toEqual(['{"id":1}', '{"id":2}'])
  })
})

describe('the time in a trace without a header', () => {
  const clocks: Record<string, (at: number) => number | string> = {
    'seconds that outlast the sample': (at) => 1_700_000_000 + Math.floor(at / 1100),
    'seconds from several servers': (at) => 1_700_000_000 + ((at * 7) % 3),
    nanoseconds: (at) => `${1_700_000_000_000 + at}000000`,
    'seconds since the start': (at) => Math.floor(at / 1100),
    'seconds since boot': (at) => 3600 + Math.floor(at / 1100),
    'roughly ordered milliseconds': (at) => 500 + at + ((at * 7) % 5),
    'newest first': (at) => 9000 - at,
    dates: (at) => `2026-01-31 12:00:0${Math.floor(at / 500)}`,
  }

  it.each(Object.entries(clocks))('is never taken for a size or a key: %s', async (_, time) => {
    const request = (at: number) => ({ key: `${70 + (at % 7)}`, size: 100 + (at % 7), operation: 'get' })
    const all = await read(linesOf(1200, (at) => `${time(at)},${request(at).key},${request(at).size}`))
    expect(all.requests.at(-1)).toEqual(request(1199))
    for (const line of [(at: number) => `${time(at)},k${at % 7}`, (at: number) => `k${at % 7},${time(at)}`]) {
      const outcome = await read(linesOf(1200, line)).then(({ requests }) => requests[0], String)
      if (typeof outcome === 'string') expect(outcome).toMatch(/line \d+: .* columns=time\.key\.size/)
      else expect(outcome).toEqual({ key: 'k0', operation: 'get' })
    }
  })

  it('is not confused with a size that never changes', async () => {
    expect((await read(linesOf(1200, (at) => `k${at},512`))).requests[1199]?.size).toBe(512)
  })
})

describe('the layout of a trace', () => {
  const blocks = 'version,time,op,size,lbn\n1,50,2a,512,907\n1,51,28,4096,33\n'

  it('has a header with unknown names skipped if the user names the columns', async () => {
    const { requests, notes } = await read(blocks + blocks, { columns: 'other.time.other.size.key' })
    expect(requests.map(({ key, size }) => `${key}=${size}`).join()).toBe('907=512,33=4096,907=512,33=4096')
    expect(notes).toEqual([
      'FILE: Read as CSV: separator ",", header on line 1, key column "lbn", size column "size"',
      'FILE: Repeated headers skipped: 1',
    ])
  })

  it('has no header just because a key looks like a column name', async () => {
    expect(await keysOf('1,id,30\n2,b,10\n3,c,20')).toEqual(['id', 'b', 'c'])
    expect(await keysOf('/path\n/b')).toEqual(['/path', '/b'])
    expect(await keysOf('\n\nkey\na')).toEqual(['a'])
  })

  it.each<[string, RegExp, Partial<TraceOptions>, string[]]>([
    [blocks, /none of "version", .* known name/, { columns: 'other.time.other.size.key' }, ['907', '33']],
    ['id,url\n1,/a', /both "id" and "url" could be the key/, { columns: 'other.key' }, ['/a']],
    [
      '7;a,30\n5;b,10',
      /fit as the separator: choose one with separator=/,
      { separator: ';' },
      ['a,30', 'b,10'],
    ],
    ['"a\nb\nc"\nd', /lines 1 to 3 .* quotes=none/, { quotes: 'none' }, ['"a', 'b', 'c"', 'd']],
    ['user,page\nann,a', /cannot infer/, { columns: 'other.key', header: 1 }, ['a']],
  ])('is refused until the user settles an ambiguity: %j', async (text, reason, options, keys) => {
    expect(await refusalOf(text)).toMatch(reason)
    expect(await keysOf(text, options)).toEqual(keys)
  })

  it('must have the columns that the user names', async () => {
    expect(await refusalOf('a\nb', { columns: 'time.key' })).toMatch(/no separator splits the rows into 2/)
    expect(await refusalOf('a,b', { columns: 'key.key' })).toMatch(/only one key column/)
  })
})

describe('TTL and count columns', () => {
  const header = 'op_time,key,key_size,op,op_count,size,cache_hits,ttl\n'
  const text = `${header}5,a,9,SET_LEASE,1,70,0,30\n5,a,9,GET_LEASE,3,70,3,0\n6,b,9,GET,0,1,0,0\n6,a,9,SET,1,80,0,0\n7,a,9,GET,1,80,1,0`

  it("repeat requests, and give a read the TTL of its key's last write", async () => {
    expect((await read(text)).requests).toEqual([
      { key: 'a', size: 70, operation: 'put', ttl: 30_000 },
      ...Array(3).fill({ key: 'a', size: 70, operation: 'get', ttl: 30_000 }),
      { key: 'a', size: 80, operation: 'put' },
      { key: 'a', size: 80, operation: 'get' },
    ])
    const shares = await Promise.all([0, 1].map((client) => read(text, { client, clients: 2 })))
    expect(shares.flatMap(({ requests }) => requests)).toEqual((await read(text)).requests)
  })

  it('obey the limit on requests, and must hold numbers', async () => {
    expect(await keysOf('a,999999999999', { columns: 'key.count', requestsMax: 2 })).toEqual(['a', 'a'])
    expect(await refusalOf('key,ttl\na,1h')).toMatch(/line 2: the TTL must be a number of seconds/)
    expect(await refusalOf('key,op_count\na,-2')).toMatch(/line 2: the count must be a whole number/)
  })
})

describe('an invalid trace is refused with its line number', () => {
  const table = (row: string) => `time,key,size,op\n1,a,10,get\n2,"b\nb",20,get\n${row}\n3,c,30,get\n`

  it.each([
    [table('3,,30,get'), 'FILE, line 5: the key is empty'],
    [table('3,c,many,get'), 'FILE, line 5: the size must be a whole number of bytes, got "many"'],
    [table('3,c,-1,get'), 'FILE, line 5: the size must be a whole number of bytes, got "-1"'],
    [
      table('3,c,30,fly'),
      'FILE, line 5: the operation must be get, set, delete or a synonym, got "fly": correct it, or name the columns, as in columns=time.key.size, with "other" for those to ignore',
    ],
    [
      table('3,c,d,30,get'),
      'FILE, line 5: the row has 5 cells for 4 columns: quote cells that contain the separator',
    ],
    [table('3,"c"d,30,get'), 'FILE, line 5: text follows the closing quote of a cell'],
    [
      table('3,"c,30,get'),
      'FILE, line 5: a quoted cell starts here and is never closed (the row extends to line 6)',
    ],
    // In a file without a header, a title row is skipped, but a broken row is an error.
    [
      'May\n1,2,c,d,30,get\n1,a,10,get\n2,b,5,get\n3,c,7,get',
      'FILE, line 2: the row has 6 cells for 4 columns: quote cells that contain the separator',
    ],
    ['', 'FILE: has no requests'],
    [
      'a\0b\n\0\0\n',
      'FILE: is not UTF-8 text, because it contains a zero byte: save it as UTF-8, or name its encoding, such as utf-16le',
    ],
    ['first key\0b\n', 'FILE, line 1: contains a NUL byte, so the file is corrupt or is not a text file'],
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

  it('is distributed to the clients by key, in order', async () => {
    const [first, second] = [0, 1].map((client) => keysOf(keys.join('\n'), { client, clients: 2 }))
    const own = new Set(await first)
    expect(own.size / 777).toBeCloseTo(0.5, 1)
    expect(await first).toEqual(keys.filter((key) => own.has(key)))
    expect(await second).toEqual(keys.filter((key) => !own.has(key)))
  })

  it('is read only up to the limit, with a note', async () => {
    const { requests, notes } = await read(keys.join('\n'), { requestsMax: 50_000 })
    expect(requests.length).toBe(50_000)
    expect(notes).toEqual([
      'FILE: Read as CSV: one column, no header, key column 1',
      'FILE has more than 50000 requests: the run uses the first of them',
    ])
  })
})

describe("a table from a web server's log", () => {
  const rows = 'OPTIONS,/a,-\nGET,/a,1200\nPATCH,/b,80\n-,-,-\nGET,/a,-\nPROPFIND,/c,7\nPURGE,/a,0\n'

  it.each(['method,url,bytes\n', 'request_method,request_uri,body_bytes_sent\n', ''])(
    'is replayed without the methods that a cache does not have, given the header %j',
    async (header) => {
      const { requests, notes } = await read(header + rows)
      expect(requests.map(({ operation, key, size }) => `${operation} ${key} ${size}`).join()).toBe(
        'get /a 1200,put /b 80,get /a 0,delete /a 0',
      )
      expect(notes.join()).toContain('skipped 3 rows')
    },
  )

  it('skips any unknown word in a column that is named for HTTP methods', async () => {
    const { requests, notes } = await read('url,request_method\n/a,GET\n/b,SSTP_DUPLEX_POST\n')
    expect([requests.length, notes.join()]).toEqual([1, expect.stringContaining('skipped 1 row')])
  })

  it('is refused if a method is unknown, or if every row is skipped', async () => {
    expect(await refusalOf('method,url\nGET,/a\nOslo,/b\n')).toContain('line 3: the operation must be')
    expect(await refusalOf('method,url\nOPTIONS,/a\n')).toContain('has no requests: skipped 1 row')
  })
})
