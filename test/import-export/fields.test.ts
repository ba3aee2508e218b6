// Tests how an import builds keys from the fields of CSV and JSON records, and how it converts their types.

import fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import type { FieldType } from '../../dist/import-export/field-types.js'
import type { FileOptions } from '../../dist/import-export/file-source.js'
import { joinKey } from '../../dist/import-export/record-keys.js'
import { read, readAll, rules, sourceOf } from './helpers.js'

const typed = (types: Record<string, FieldType>): FileOptions => ({ types: new Map(Object.entries(types)) })
const numbered = { numbersRows: true }

describe('the key of a record', () => {
  it.each<[string, FileOptions, string[]]>([
    ['Sales\ncity;Year;n\nOslo;2025;1\na:b;12:30;2', { key: 'city,year' }, ['Oslo:2025', 'a\\:b:12:30']],
    ['a;b;a,b\n1;2;3', { key: 'a,b' }, ['3']],
    ['{"a":{"id":1},"b":"x"}', { key: 'a.id,b' }, ['1:x']],
    ['{"a":{"id":1},"a.id":2}', { key: 'a.id' }, ['2']],
    ['{"_id":{"$oid":"0a1b"}}\n{"_id":{"$numberLong":"7"}}', { key: '_id' }, ['0a1b', '7']],
    ['{"_id":{"$oid":"0a1b"}}', { key: '_id.$oid' }, ['0a1b']],
    ['Sales\n\ncity;n\nOslo;1,5\n\ncity;n\nOslo;1,5', numbered, ['1', '2']],
    ['city;n\nOslo;1,5\nRome;2,5', numbered, ['1', '2']],
    [',city\n0,Oslo\n1,Rome', numbered, ['1', '2']],
    ['city\nOslo', numbered, ['1']],
    ['5,6\n7,8', { ...numbered, columns: ['a', 'b'] }, ['1', '2']],
    ['[{"a":1},{"a":1}]', numbered, ['1', '2']],
  ])('is built from %j with %j', async (text, options, keys) => {
    expect(await read(text, options)).toMatchObject(keys.map((key) => ({ key })))
  })

  it('differs whenever one of its parts does', () => {
    const part = fc.string({ unit: fc.constantFrom(':', '\\', 'a'), maxLength: 3 })
    const tuples = fc.sample(fc.tuple(part, part, part), { seed: 1, numRuns: 3000 })
    expect(new Set(tuples.map(joinKey)).size).toBe(new Set(tuples.map(String)).size)
  })

  it.each(['a,b\n,x\ny,z', '{"a":"y","b":"z"}\n{"a":"","b":"x"}'])(
    'is reported if a part is empty in %j',
    async (text) => {
      const source = sourceOf(text, { key: 'a,b' })
      expect(await readAll(source)).toHaveLength(2)
      expect(source.notes.at(-1)).toMatch(/1 key has an empty part.*":x" on line 2$/)
    },
  )

  it('keeps its row number if an earlier record is invalid', async () => {
    expect((await read('a,b\nx\ny,z\nv,w', numbered))[1]).toEqual({ key: '2', value: { a: 'y', b: 'z' } })
  })

  it('is refused if a part is missing, or if a numbered table may have no header', async () => {
    await expect(read('a,b\n1,2', { key: 'a,c' })).rejects.toThrow('no column is named "c"')
    await expect(read('x,6\ny,8', numbered)).rejects.toThrow('confirm it with --header 1')
    expect((await read('a,,c\nx,y,z\nu,v,w', numbered))[0]).toMatch(/^line 2: column 2 is unnamed/)
    expect(await read('{"a":{"id":1}}', { key: 'a' })).toEqual([expect.stringContaining('such as "a.id"')])
    expect(await read('{"a":{}}', { key: 'a.constructor' })).toEqual([expect.stringContaining('no property')])
  })
})

describe('a declared type', () => {
  const cellAs = async (type: FieldType, cell: string) =>
    (await read(`key;value\nk;${cell}`, typed({ Value: type })))[0]

  it.each<[FieldType, string, unknown]>([
    ['number', ' 263.50 ', 263.5],
    ['number', '-1.2E+03', -1200],
    ['number', '9007199254740993', { $bigint: '9007199254740993' }],
    ['number', '', null],
    ['number', 'NA', null],
    ['number', '#N/A', null],
    ['number', '-$1,263.50', -1263.5],
    ['number', '$ (1,234,567)', -1_234_567],
    ['number', '12,34,567.5', 1_234_567.5],
    ['number', '1.1%', 0.011],
    ['number-grouped', '1,234', 1234],
    ['number-comma', '−1\u202f263,50 €', -1263.5],
    ['number-comma-grouped', '1.234', 1234],
    ['date', '2026/1/31', { $date: '2026-01-31T00:00:00.000Z' }],
    ['date-mdy', '1/31/2026 12:05 AM', { $date: '2026-01-31T00:05:00.000Z' }],
    ['date-ms', '-1000', { $date: '1969-12-31T23:59:59.000Z' }],
    ['number-comma', '1,234', 1.234],
    ['boolean', 'FALSE', false],
    ['string', 'NA', 'NA'],
    ['date', '2026-01-31', { $date: '2026-01-31T00:00:00.000Z' }],
    ['date', '2026-01-31 12:00:00+02', { $date: '2026-01-31T10:00:00.000Z' }],
    ['date-dmy', '1.2.2026', { $date: '2026-02-01T00:00:00.000Z' }],
    ['date-mdy', '01/02/2026', { $date: '2026-01-02T00:00:00.000Z' }],
    ['date-utc', '2026-01-31 12:00', { $date: '2026-01-31T12:00:00.000Z' }],
  ])('%s converts %j', async (type, cell, value) => {
    expect(await cellAs(type, cell)).toEqual({ key: 'k', value })
  })

  it.each<[FieldType, string, string]>([
    ['number', '1,234', 'number-comma'],
    ['number', '0x10', 'must be a number'],
    ['number', '.', 'must be a number'],
    ['number', '(-5)', 'must be a number'],
    ['number', '1$2', 'must be a number'],
    ['number', '#DIV/0!', 'must be a number'],
    ['number-grouped', '0,123', 'number-comma'],
    ['number-grouped', '1.263,50', 'number-comma'],
    ['date-mdy', '1/31/26', 'no century'],
    ['date-utc', '2026-01-31 14:30 CST', 'unknown time zone'],
    ['date-utc', '2026-01-31 14:30 PM', 'must be a date'],
    ['date-utc', '2026-01-31 25:30', 'must be a time'],
    ['date', '46053', 'date-excel'],
    ['number', '1e999', 'must be a number'],
    ['number-comma', '1.234', 'such as 1234,5'],
    ['boolean', '2', 'must be true, false'],
    ['date', '01/02/2026', 'date-dmy or date-mdy'],
    ['date-mdy', '31/01/2026', 'such as 01/31/2026'],
    ['date', '2026-02-30', 'does not exist'],
    ['date', '2026-01-31 12:00', 'date-utc'],
  ])('%s refuses %j', async (type, cell, reason) => {
    expect(await cellAs(type, cell)).toMatch(new RegExp(`^line 2: "value" .*${reason}`))
  })

  it.each<[FieldType, string]>([
    ['date', '2026-01-31 14:30:00 UTC'],
    ['date', '2026-01-31 15:30:00.0000000 +01:00'],
    ['date', '2026-01-31T09:00-0530'],
    ['date', 'Sat, 31 Jan 2026 14:30:00 GMT'],
    ['date-utc', 'Jan 31 2026  2:30PM'],
    ['date-utc', '31-JAN-2026 02.30.00.000000 PM'],
    ['date-mdy', '1/31/2026, 2:30:00\u202fPM'],
    ['date-dmy', '31.01.2026 14:30'],
    ['date-seconds', '1769869800'],
    ['date-excel', '46053.6041666667'],
  ])('%s reads the timestamp %j', async (type, cell) => {
    expect(await cellAs(type, cell)).toEqual({ key: 'k', value: { $date: '2026-01-31T14:30:00.000Z' } })
  })

  it.each(['1968-05-04T08:15:00.000Z', '1970-01-01T00:00:00.000Z', '1970-02-01T00:00:00.000Z'])(
    'date reads %s in milliseconds',
    async ($date) => {
      const [record] = await read(`{"at":${Date.parse($date)}}`, { ...numbered, ...typed({ at: 'date' }) })
      expect(record).toEqual({ key: '1', value: { at: { $date } } })
    },
  )

  it('does not change the key', async () => {
    expect(await read('key\n007', typed({ key: 'number' }))).toEqual([{ key: '007', value: { key: 7 } }])
  })

  it("applies to nested JSON properties and to MongoDB's wrappers", async () => {
    const text =
      '{"a":{"price":{"$numberDecimal":"9.50"}},"at":{"$date":{"$numberLong":"1000"}}}\n{"at":1700000000}'
    expect(await read(text, { ...numbered, ...typed({ 'a.price': 'number', at: 'date' }) })).toEqual([
      { key: '1', value: { a: { price: 9.5 }, at: { $date: '1970-01-01T00:00:01.000Z' } } },
      expect.stringContaining('looks like seconds'),
    ])
  })

  it.each(['id,price\n1,2', '{"id":1,"price":"2"}'])('must name a field of %j', async (text) => {
    await expect(read(text, { key: 'id', ...typed({ prize: 'number' }) })).rejects.toThrow(
      /--types .*"prize"/,
    )
  })

  it('is recommended if an index would sort numbers as strings', async () => {
    const warningsOf = async (text: string, types: Record<string, FieldType>) => {
      const source = sourceOf(text, { key: 'id', ...typed(types) })
      await readAll(source, { ...rules, indexes: { cheapest: ['city', 'price'] } })
      return source.notes.filter((note) => note.startsWith('Warning'))
    }
    for (const text of ['id,city,price\n1,Oslo,97.00\n2,Rome,', '{"id":1,"city":"Oslo","price":"97.00"}']) {
      expect(await warningsOf(text, {})).toEqual([expect.stringMatching(/"cheapest".*--types price=number/)])
      expect(await warningsOf(text, { price: 'number' })).toEqual([])
      expect(await warningsOf(text, { price: 'string' })).toEqual([])
    }
  })
})
