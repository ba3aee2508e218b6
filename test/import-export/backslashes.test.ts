// Tests CSV files that escape quotes with a backslash, and ordinary files in which a backslash is data.

import fc from 'fast-check'
import { expect, it } from 'vitest'
import type { FileOptions } from '../../dist/import-export/file-source.js'
import { runs } from '../support/runs.js'
import { read, readAll, sourceOf } from './helpers.js'

const cell = fc
  .array(fc.constantFrom('"', '\\', ',', '\t', '\n', 'a', ' '), { maxLength: 4 })
  .map((parts) => parts.join(''))
const bodies = fc.array(fc.tuple(cell, cell), { minLength: 1, maxLength: 4 })

/** Returns the entries, or the faults, and everything that the user gets to read. */
async function imported(text: string, options: FileOptions = {}) {
  const source = sourceOf(text, options)
  const found = await readAll(source).catch((error: Error) => [error.message])
  return { found, said: [...found.filter((each) => typeof each === 'string'), ...source.notes].join('\n') }
}

it('a file with backslash escapes is read exactly with the option, and never silently without it', async () => {
  await fc.assert(
    fc.asyncProperty(bodies, fc.constantFrom(',', '\t'), fc.boolean(), async (body, separator, quotesAll) => {
      const written = (text: string) => {
        const escaped = text.replace(/["\\]/g, '\\$&')
        return quotesAll || text.includes(separator) || text.includes('\n') ? `"${escaped}"` : escaped
      }
      const rows = [['key', 'a', 'b'], ...body.map((cells, at) => [`${at}`, ...cells])]
      const file = rows.map((row) => row.map(written).join(separator)).join('\r\n')
      const expected = body.map(([a, b], at) => ({ key: `${at}`, value: { key: `${at}`, a, b } }))
      expect(await read(file, { quotes: 'backslash' })).toEqual(expected)
      const { said } = await imported(file)
      expect(said.includes('--quotes backslash')).toBe(body.flat().join().includes('"'))
    }),
    {
      seed: 14,
      numRuns: runs(2_000),
      examples: [
        [[['\t\n', '"\t']], '\t', false],
        [
          [
            ['\n"', ''],
            ['', '\n'],
            [',\\', ''],
          ],
          ',',
          false,
        ],
      ],
    },
  )
})

it.each([
  ['an unquoted cell', String.raw`1,27\" monitor`, /^Warning: .* first on line 2\. .* --quotes backslash$/m],
  [
    'a cell of two lines',
    '1,"27\\"\nblack, matte"',
    /^Warning: .* first on line 2\. .* --quotes backslash$/m,
  ],
  ['a quoted cell', String.raw`1,"27\" monitor, black"`, /^line 2: text follows .* --quotes backslash$/m],
  [
    'the end of a quoted cell',
    String.raw`1,"black, 27\""`,
    /^line 2: .* never closed.* --quotes backslash$/m,
  ],
])('an escaped quote in %s makes the import name the option', async (_, row, message) => {
  expect((await imported(`key,value\n${row}\n`)).said).toMatch(message)
  expect((await imported(`key,value\n${row}\n`, { quotes: 'double' })).said).not.toContain('backslash')
})

it('a file without a header, in which no row fits, is refused with the option', async () => {
  const { said } = await imported(String.raw`1,"27\" monitor, black"`, { columns: ['key', 'value'] })
  expect(said).toContain('--quotes backslash')
})

it.each([
  [',', String.raw`"C:\Reports, old\"`, 'C:\\Reports, old\\'],
  [',', String.raw`\\files\new`, String.raw`\\files\new`],
  [',', String.raw`"{""title"":""27\"" monitor""}"`, String.raw`{"title":"27\" monitor"}`],
  ['\t', String.raw`{"title":"27\" monitor"}`, String.raw`{"title":"27\" monitor"}`],
])(
  'an ordinary file with the separator %j keeps the backslashes of %s, without a warning',
  async (separator, text, value) => {
    const { found, said } = await imported(`key${separator}value\n1${separator}${text}\n`)
    expect(found).toEqual([{ key: '1', value }])
    expect(said).not.toMatch(/backslash/i)
  },
)

it.each([
  ['an earlier row', 'key\tvalue\n1\t"C:\\a.exe" /S\n2\tb.exe /DIR=\\"D:\\"\n'],
  ['the row itself', 'key\tvalue\n1\t"C:\\a.exe" /S\n2\tb.exe /DIR="D:\\Tools\\"\n'],
  ['a later row', 'key,value\n1,27\\" monitor\n2,"24"" monitor"\n'],
  ['a row with too many cells', 'key,value\n1,a\n2,"C:\\Reports\\",b\n'],
  ['a malformed row', 'key,value\n1,a\n2,"a"b\\"\n'],
])('--quotes backslash is not advised if it would refuse %s', async (_, file) => {
  expect((await imported(file)).said).not.toContain('--quotes backslash')
  expect((await imported(file, { quotes: 'backslash' })).said).toMatch(/^line \d/)
})

it('a row that neither reading accepts does not hide the warning about escapes', async () => {
  const { said } = await imported('key,value\n1,27\\" monitor\n2\n3,a\n')
  expect(said).toMatch(/^Warning: .* --quotes backslash$/m)
})

it.each([
  ['1\t"a"\n2\t"b"\n', true],
  ['1\t"a"\n2\t"b\tc"\n', false],
  ['1\t"a\tb"\n2\t"c" d\n', false],
])('for the rows %j, whether --quotes none is advised is %s', async (rows, isAdvised) => {
  const file = `key\tvalue\n${rows}`
  expect((await imported(file)).said.includes('--quotes none')).toBe(isAdvised)
  expect(/^line \d/.test((await imported(file, { quotes: 'none' })).said)).toBe(!isAdvised)
})

it('with the option, other escapes stay and are reported, and a quote without a backslash is refused', async () => {
  const { found, said } = await imported('key,value\n1,a\\nb\n2,27" monitor\n3,"a""b"', {
    quotes: 'backslash',
  })
  expect(found).toEqual([
    { key: '1', value: 'a\\nb' },
    'line 3: a quote inside a cell has no backslash before it',
    'line 4: text follows the closing quote of a cell',
  ])
  expect(said).toContain('Backslashes remain in the data, first on line 2')
})
