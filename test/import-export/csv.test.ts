// Tests CSV input. A table is either read exactly or refused with a line number, and every choice of layout
// is reported.

import { gzipSync } from 'node:zlib'
import fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import type { RingspunError } from '../../dist/base/errors.js'
import type { FileOptions } from '../../dist/import-export/file-source.js'
import { fromJson } from '../../dist/import-export/json-values.js'
import { RowParser } from '../../dist/tables/rows.js'
import { runs } from '../support/runs.js'
import { read, readAll, rules, sourceOf } from './helpers.js'

const byId = { key: 'id' }

const awkward = [
  ',',
  ';',
  '\t',
  '|',
  '"',
  '\n',
  '\r\n',
  '\r',
  ' ',
  'id',
  'ID',
  'é',
  '€',
  '12,50',
  '7',
  'a',
  '$date',
]
const cell = fc.array(fc.constantFrom(...awkward), { maxLength: 3 }).map((parts) => parts.join(''))
const tables = fc
  .shuffledSubarray(['ID', 'name', 'a;b', 'x,y', '$date', 'größe'], { maxLength: 3 })
  .chain((others) =>
    fc.record({
      names: fc.nat(others.length).map((at) => others.toSpliced(at, 0, 'id')),
      rows: fc.array(fc.array(cell, { minLength: others.length + 1, maxLength: others.length + 1 }), {
        minLength: 1,
        maxLength: 6,
      }),
    }),
  )
const dialects = fc.record({
  separator: fc.constantFrom(...([',', ';', '\t', '|'] as const)),
  lineBreak: fc.constantFrom('\n', '\r\n', '\r', '\r\r\n'),
  top: fc.constantFrom('header', 'header', 'title', 'sep', 'none', 'index'),
  quotesAll: fc.boolean(),
  endsWithBreak: fc.boolean(),
  bytes: fc.constantFrom('utf8', 'bom', 'utf16', 'gzip'),
  chunkBytes: fc.integer({ min: 1, max: 50 }),
})

type Dialect = typeof dialects extends fc.Arbitrary<infer T> ? T : never

function written(names: readonly string[], rows: readonly string[][], dialect: Dialect): Buffer {
  const { separator, lineBreak, top, quotesAll, endsWithBreak, bytes } = dialect
  const needsQuotes = (text: string) => quotesAll || text.includes(separator) || /["\r\n]/.test(text)
  const quoted = (text: string) => (needsQuotes(text) ? `"${text.replaceAll('"', '""')}"` : text)
  const table = [...(top === 'none' ? [] : [names]), ...rows].map((row, at) =>
    (top === 'index' ? [at === 0 ? '' : String(at), ...row] : row).map(quoted).join(separator),
  )
  const above = top === 'title' ? ['Customers', ''] : top === 'sep' ? [`sep=${separator}`] : []
  const text = [...above, ...table].join(lineBreak) + (endsWithBreak ? lineBreak : '')
  if (bytes === 'utf16') return Buffer.from(`\ufeff${text}`, 'utf16le')
  return bytes === 'gzip' ? gzipSync(text) : Buffer.from(bytes === 'bom' ? `\ufeff${text}` : text)
}

describe('any table in any dialect', () => {
  it('round-trips or is refused with a line number, and always round-trips if its layout is given', async () => {
    const outcomes = { equal: 0, refused: 0 }
    await fc.assert(
      fc.asyncProperty(tables, dialects, async ({ names, rows: cells }, dialect) => {
        const key = names.indexOf('id')
        const rows = cells.map((row, at) => row.with(key, `${at}${row[key]}`))
        const expected = rows.map((row) => ({
          key: row[key],
          value: Object.fromEntries(names.map((name, at) => [name, row[at]])),
        }))
        const bytes = written(names, rows, dialect)
        const options = { ...byId, columns: dialect.top === 'none' ? names : undefined }
        const entries = async (more: FileOptions) =>
          (await readAll(sourceOf(bytes, { ...options, ...more }, dialect.chunkBytes))).map(fromJson)
        const header = { none: 0, header: 1, index: 1, sep: 2, title: 3 }[dialect.top]
        expect(await entries({ separator: dialect.separator, header, quotes: 'double' })).toEqual(expected)
        const found = await entries({}).catch((error: RingspunError) => [error.message.replace(/^.*?, /, '')])
        const faults = found.filter((each) => typeof each === 'string')
        for (const fault of faults) expect(fault).toMatch(/^line \d+: /)
        if (faults.length === 0) expect(found).toEqual(expected)
        outcomes[faults.length === 0 ? 'equal' : 'refused']++
      }),
      { seed: 11, numRuns: runs(4_000) },
    )
    expect(outcomes.refused).toBeLessThan(outcomes.equal / 10)
  })

  it('has the same rows and errors in chunks of any size, even if it is malformed', () => {
    const text = fc.array(fc.constantFrom('a', ',', '"', '""', '\r', '\n', ' '), {
      maxLength: 40,
      size: 'max',
    })
    const rowsOf = (bytes: Buffer, step: number) => {
      const parser = new RowParser({ separator: ',', rowBytesMax: 12 })
      const rows = []
      for (let at = 0; at < bytes.length; at += step) rows.push(...parser.push(bytes.subarray(at, at + step)))
      return [...rows, ...parser.end()]
    }
    fc.assert(
      fc.property(text, fc.integer({ min: 1, max: 5 }), (parts, step) => {
        const bytes = Buffer.from(parts.join(''))
        expect(rowsOf(bytes, step)).toEqual(rowsOf(bytes, 1000))
      }),
      { seed: 12, numRuns: runs(10_000) },
    )
  })
})

describe('a table', () => {
  const rows = ['0017,"Bérg, ""Ann""",=1+1', '18,"two\nlines",']
  const table = ['id,name,note', ...rows].join('\n')
  const entries = [
    { key: '0017', value: { id: '0017', name: 'Bérg, "Ann"', note: '=1+1' } },
    { key: '18', value: { id: '18', name: 'two\nlines', note: '' } },
  ]

  it('keeps its cells as strings, whatever its separators, titles and blank rows', async () => {
    expect(await read(table, byId)).toEqual(entries)
    expect(await read(`Customers,,\n\n${table}\n,,\n`, byId)).toEqual(entries)
    expect(await read(`Exported,today,by us\n\n${table}`, byId)).toEqual(entries)
    expect(await read(table.replaceAll('\n', '\r').replace('two\r', 'two\n'), byId)).toEqual(entries)
    expect(await read(table.replace('\n', '\r').replace('1\n', '1\r\n'), byId)).toEqual(entries)
    expect(await read(`sep=;\r\n${table.replaceAll(/,(?! )/g, ';')}`, byId)).toEqual(entries)
    expect(await read(table.replaceAll(/,(?! )/g, '\t'), { key: 'ID' })).toEqual(entries)
    expect(await read(Buffer.from(table, 'latin1'), { ...byId, encoding: 'windows-1252' })).toEqual(entries)
    expect(await read(rows.join('\n'), { ...byId, columns: ['id', 'name', 'note'] })).toEqual(entries)
    expect(await read(table, { ...byId, columns: ['id', 'name', 'note'] })).toEqual(entries)
    const renamed = table.replace('id,name,note', 'No.,Person,Remark')
    expect(await read(renamed, { ...byId, header: 1, columns: ['id', 'name', 'note'] })).toEqual(entries)
  })

  it('of keys and values stores the values alone, with their whitespace', async () => {
    expect(await read('key,value\r\nann, Oslo \r\n')).toEqual([{ key: 'ann', value: ' Oslo ' }])
    expect(await read('key,value,\nann,Oslo,\n')).toEqual([{ key: 'ann', value: 'Oslo' }])
    expect(await read('key, value\nann, Oslo\n')).toEqual([{ key: 'ann', value: 'Oslo' }])
    expect(await read('key,value\nkey,Schlüssel\n')).toEqual([{ key: 'key', value: 'Schlüssel' }])
    expect(await read('value,name\n1,Ann', { key: 'value' })).toEqual([
      { key: '1', value: { value: '1', name: 'Ann' } },
    ])
    const euro = Buffer.from('key,value\na,\x80', 'latin1')
    expect(await read(euro, { encoding: 'windows-1252' })).toEqual([{ key: 'a', value: '€' }])
  })

  it('reports what was chosen and what was skipped', async () => {
    const source = sourceOf('Prices\n;ID;id\n0;x;1\n\ufeff"";ID;id\n0;y;2\n', byId)
    expect(await readAll(source)).toEqual([
      { key: '1', value: { ID: 'x', id: '1' } },
      { key: '2', value: { ID: 'y', id: '2' } },
    ])
    expect(source.notes).toEqual([
      'Read as CSV: separator ";", header on line 2, key column "id"',
      'Title rows skipped above the header: 1',
      'Repeated headers skipped: 1',
      'The unnamed first column holds row numbers and is not stored',
    ])
  })

  it('keeps the row labels of pandas and R, which can also be the keys', async () => {
    const cars = '"","id"\n"Fiat 128","7"\n'
    const value = { index: 'Fiat 128', id: '7' }
    expect(await read(cars, byId)).toEqual([{ key: '7', value }])
    expect(await read(cars, { key: '' })).toEqual([{ key: 'Fiat 128', value }])
    expect(await read('[id],[x]\n1,2', { key: '[id]' })).toEqual([
      { key: '1', value: { '[id]': '1', '[x]': '2' } },
    ])
  })

  it('names every row that does not fit, and continues after it', async () => {
    const text = `key,a\nx,1,2\ny\n"z"z,1\r\r\na,key\nb,"${'x\n'.repeat(70_000)}"\nz,3,\n1,"x\n2,y`
    expect(await readAll(sourceOf(text, {}, 5000), { ...rules, valueBytesMax: 10 })).toEqual([
      'line 2: the row has 3 cells for 2 columns: quote cells that contain the separator',
      'line 3: the row has only 1 of 2 cells',
      'line 4: text follows the closing quote of a cell',
      'line 5: the row is a header with another column order',
      'line 6: the row is longer than the limit of 131092 bytes (the row extends to line 70006)',
      { key: 'z', value: { key: 'z', a: '3' } },
      'line 70008: a quoted cell starts here and is never closed (the row extends to line 70009)',
    ])
  })

  const prices = { ...byId, columns: ['id', 'price'] }
  it.each<[string, FileOptions, RegExp]>([
    [table, {}, /line 1: no column is named "key"; this row has "id", "name", "note"/],
    ['no,name,state\n1,Ann,MA\n2,Cleo,ID\n3,Dan,TX', byId, /no column is named "id".* --header 3$/],
    [',name,state\n0,Cleo,ID\n1,Dan,TX', byId, /no column is named "id"/],
    ['item\nlock\nKey\nhinge', {}, /no column is named "key"/],
    ['Sorted by,id\nid,name\n1,Ann', byId, /line 1: either this line or line 2 could be the header/],
    ['1001;12,50\n1002;7,00', prices, /line 1: both "," and ";" fit as the separator/],
    ['1001;12,50\n1002;7,00\nTotal 19,50', prices, /fit as the separator/],
    ['1;2;3', prices, /no separator splits the rows into 2 columns/],
    ['Number,Price\n1,2', prices, /line 1: .* could be a header: skip it with --header 1/],
    ['ID,Id\n1,2', byId, /both "ID" and "Id" could be the key column/],
    ['key,a,a\n1,2,3', {}, /line 1: two columns are named "a"/],
    ['1,2', { columns: ['a', 'b'] }, /--columns has no column "key"/],
  ])('is refused if its layout is ambiguous: %j', async (text, options, reason) => {
    await expect(read(text, options)).rejects.toThrow(reason)
  })

  it('is refused if its header is not UTF-8', async () => {
    await expect(read(Buffer.from('id,größe\n1,2', 'latin1'), byId)).rejects.toThrow(/line 1: .* --encoding/)
  })
})

describe('a table without quoting', () => {
  const items = '1\t"Classic lamp\t10\n2\tDesk\t20\n3\tMonitor 27"\t40\n'

  it('never loses a row to a stray quote, and is read exactly with --quotes none', async () => {
    const text = fc.constantFrom('a', 'b c', '', '"a', '27"', '"a" b', '"', '""', '"a"')
    const bodies = fc.array(fc.tuple(text, text), { minLength: 1, maxLength: 6 })
    await fc.assert(
      fc.asyncProperty(bodies, fc.constantFrom('\t', '|'), async (body, separator) => {
        const rows = [['a', 'id', 'b'], ...body.map(([a, b], at) => [a, `${at}`, b])]
        const file = rows.map((row) => row.join(separator)).join('\n')
        const expected = body.map(([a, b], at) => ({ key: `${at}`, value: { a, id: `${at}`, b } }))
        expect(await read(file, { ...byId, quotes: 'none' })).toEqual(expected)
        const source = sourceOf(file, byId)
        const found = await readAll(source)
        const faults = found.filter((each) => typeof each === 'string')
        if (faults.length > 0) return void expect(faults[0]).toContain('--quotes none')
        expect(found).toHaveLength(body.length)
        if (!source.notes.join().includes('--quotes none')) expect(found).toEqual(expected)
      }),
      { seed: 13, numRuns: runs(4_000) },
    )
  })

  it('is checked beyond the sample', async () => {
    const found = await readAll(sourceOf(`id\ta\tb\n${'0\tx\ty\n'.repeat(1500)}${items}`, byId, 5000))
    expect(found.at(-1)).toMatch(/^line 1502: lines 1502 to 1504 are either separate rows or one row/)
  })

  it('is recognized if its quotes never enclose a cell', async () => {
    const source = sourceOf('key\tvalue\n1\t"Big" Joe\n2\t"open\n3\tx\n')
    expect(await readAll(source)).toMatchObject([{ value: '"Big" Joe' }, { value: '"open' }, { value: 'x' }])
    expect(source.notes[0]).toContain('no quoting')
  })

  it('is not assumed with commas, but a cell that looks like rows is reported', async () => {
    const source = sourceOf(`id,a,b\n${items.replaceAll('\t', ',')}`, byId)
    expect(await readAll(source)).toHaveLength(1)
    expect(source.notes[1]).toMatch(/as on line 2\. .* --quotes none/)
  })
})

it('a NUL byte is reported with its line', async () => {
  await expect(read('id,name\r\n1,Ann\r\n2,B\0b\r\n')).rejects.toThrow('line 3: contains a NUL byte')
})
