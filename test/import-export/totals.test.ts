// A row of totals is recognized by its label and its sum together.

import { expect, test, vi } from 'vitest'
import { Totals } from '../../dist/import-export/totals.js'
import { TotalsFilter } from '../../dist/import-export/totals-filter.js'
import { read } from './helpers.js'

const numbered = { numbersRows: true }
const faultsOf = (found: unknown[]) =>
  found.filter((each) => typeof each === 'string').map((text) => text.split(':')[0])

test.each([
  ['at the end', 'id,item,price\n1,lamp,40\n2,desk,110\nTotal,,150\n', [4]],
  ['with its label in a later column', 'id,item,price\n1,lamp,40\n2,desk,110\n3,Grand total:,150\n', [4]],
  [
    'with a decimal comma and a currency',
    'item;price\nlamp;1.040,50 €\ndesk;9,75 €\nSumme;1.050,25 €\n',
    [4],
  ],
  ['with rounded amounts', 'item,price\na,"$1,000.33"\nb,$0.33\nc,($0.33)\nTOTAL,"$1,000.34"\n', [5]],
  ['with more digits than a double holds', 'item,n\na,0.30000000000000004\nb,1.5\nTotal,1.8\n', [4]],
  ['after each group', 'item,n\na,1\nb,2\nNorth total,3\nc,4\nd,5\nSouth total,9\nTotal,12\n', [4, 7, 8]],
  ['of one record', 'item,n,price,free\na,1,5,0\nTotal,1,5.00,0\n', [3]],
  [
    'after a group of one',
    'item,n,m\na,1,7\nb,2,7\nA total,3,14\nc,4,6\nC total,4,6\nTotal,7,20\n',
    [4, 6, 7],
  ],
  ['without a label', 'item,n,price\na,1,5\nb,2,6\n,3,11\n', [4]],
  ['above the records', 'item,n\nTotal,30\na,10\nb,20\n', [2]],
  ['above and below the records', 'item,n\nTotal,3\na,1\nb,2\nTotal,3\n', [5, 2]],
  ['above the groups', 'item,n\nTotal,12\na,1\nb,2\nNorth total,3\nc,4\nd,5\nSouth total,9\n', [5, 8, 2]],
  ['with a percentage', 'item,n,share\na,1,33%\nb,1,33%\nc,1,33%\nTotal,3,100%\n', [5]],
  ['in JSON', '{"item":"a","n":1.5}\n{"item":"b","n":2}\n{"item":"Total","n":3.5}\n', [3]],
])('a row of totals %s is refused, skipped or kept', async (_, text, lines) => {
  const found = await read(text, numbered)
  expect(faultsOf(found)).toEqual(lines.map((line) => `line ${line}`))
  expect(await read(text, { ...numbered, skippedTotals: lines })).toEqual(
    found.filter((each) => typeof each !== 'string'),
  )
  const kept = await read(text, { ...numbered, keepsTotals: true })
  expect([kept.length, faultsOf(kept)]).toEqual([found.length, []])
})

test.each([
  ['a company called Total', 'id,name,staff\n1,Shell,90\n2,BP,70\n3,Total,100\n'],
  ['such a company in the first row', 'id,name,staff\n1,Total,100\n2,BP,70\n3,Shell,90\n'],
  ['a sum without a label', 'name,n\na,1\nb,2\nc,3\n'],
  ['a label beside a repeated year', 'name,year,n\nAll ages,2020,5\nAll men,2020,2\nAll women,2020,3\n'],
  ['a label beside the next year', 'name,year\nAll floods,1900\nAll floods,1901\nAll floods,1902\n'],
  ['a label beside a repeated year and a zero', 'name,year,n\nMen,2024,5\nAll,2024,0\nWomen,2024,3\n'],
  ['a label among zeros', 'name,n\na,0\nb,0\nall,0\n'],
])('%s is a record', async (_, text) => {
  const found = await read(text, numbered)
  expect([found.length, faultsOf(found)]).toEqual([3, []])
})

test.each([
  ['a product', 'name,n,price\nSoap,1,3\nMop,1,9\nColgate Total,2,4\nTotal,4,16\n', 4],
  ['a company', 'name,n,price\nShell,2,10\nEsso,3,20\nTotal,5,17\n', 4],
  ['a subtotal with an average', 'item,n,price\na,1,4\nb,2,6\nNorth total,3,5\n', 4],
  ['a company after a blank cell', 'name,year,n\nShell,2024,\nTotal,2024,7\n', 3],
])('%s with only one sum is refused, unless it is kept', async (_, text, line) => {
  expect(faultsOf(await read(text, numbered))).toEqual([`line ${line}`])
  expect(faultsOf(await read(text, { ...numbered, keepsTotals: true }))).toEqual([])
})

test.each([
  ['a count in an empty column', 'item,n,price,count\na,1,5,\nTotal,1,5.00,1\n', [3]],
  ['an average', 'item,n,price\na,1,4\nb,2,6\nTotal,3,5\n', [4]],
  ['a repeated value', 'item,n,m\na,1,7\nb,2,7\nA total,3,7\nc,4,6\nC total,4,6\nTotal,7,9\n', [4, 6, 7]],
])('totals with %s are not imported as records', async (_, text, lines) => {
  expect(faultsOf(await read(text, numbered))).toEqual(lines.map((line) => `line ${line}`))
})

test('exactly the named lines are skipped', async () => {
  const text = 'name,n,price\nSoap,1,3\nMop,1,9\nColgate Total,2,4\nTotal,4,16\n'
  const kept = await read(text, { key: 'name', skippedTotals: [5], keepsTotals: true })
  expect(kept.map(({ key }) => key)).toEqual(['Soap', 'Mop', 'Colgate Total'])
  expect(faultsOf(await read(text, { key: 'name', skippedTotals: [5] }))).toContain('line 4')
  const misnamed = await read(text, { key: 'name', skippedTotals: [9], keepsTotals: true })
  expect([misnamed.length, faultsOf(misnamed)]).toEqual([5, ['--skip-totals 9']])
})

const [first, last] = ['a', 'b'].map((key) => `{"key":"${key}","value":1}`)

test.each([
  ['a short CSV row', 'key,name,n\na,Ann,10\nTotal,10\nb,Bob,20\n', 'key', 3],
  ['a CSV row with a stray quote', 'key,n\na,10\n"Total" due,10\nb,20\n', 'key', 3],
  ['a line of invalid JSON', `${first}\nTotal: 1\n${last}\n`, 'key', 2],
  ['a truncated line of JSON', `${first}\n\n{"key":"Tot\n${last}\n`, 'key', 3],
  ['an invalid element of an array', `[${first},{Total},${last}]`, 'key', 2],
  ['a line of an export', `${first}\n{"key":"Total","value":1}\n${last}\n`, undefined, 2],
])('%s is skipped if it is named', async (_, text, key, number) => {
  expect(await read(text, { key, skippedTotals: [number] })).toMatchObject([{ key: 'a' }, { key: 'b' }])
})

test.each([
  ['is never closed', `\n\n[${first},${last}`],
  ['is followed by text', `[${first},${last}]\n\nTotal`],
])('the fault of an array that %s cannot be skipped', async (_, text) => {
  expect(faultsOf(await read(text, { key: 'key', skippedTotals: [3] }))).toEqual([
    'line 3',
    '--skip-totals 3',
  ])
})

test('a grand total is skipped while its subtotals are kept', async () => {
  const text = 'item,n\na,1\nb,2\nNorth total,3\nc,4\nd,5\nSouth total,9\nTotal,12\n'
  const kept = await read(text, { key: 'item', skippedTotals: [8], keepsTotals: true })
  expect(kept.map(({ key }) => key)).toEqual(['a', 'b', 'North total', 'c', 'd', 'South total'])
})

test.each([0, 2])('in a JSON array with an indent of %i, a number names one element', async (indent) => {
  const rows = Object.entries({ Aim: 10, Crest: 20, 'Colgate Total': 30, Total: 60 })
  const records = rows.map(([name, n]) => ({ name, n }))
  const text = JSON.stringify(records, undefined, indent)
  expect(await read(text, { key: 'name' })).toContainEqual(expect.stringContaining('--skip-totals 3,'))
  const kept = await read(text, { key: 'name', skippedTotals: [4], keepsTotals: true })
  expect(kept.map(({ key }) => key)).toEqual(['Aim', 'Crest', 'Colgate Total'])
})

test('amounts are added up without splitting or rewriting their text', () => {
  const totals = new Totals()
  using split = vi.spyOn(String.prototype, 'split')
  using replace = vi.spyOn(String.prototype, 'replace')
  for (const amount of ['12.50', '-3', '$1,000.25']) totals.add([[1, amount]])
  expect(split.mock.calls.length + replace.mock.calls.length).toBe(0)
  expect(totals.areTotals([...['Total', '1009.75'].entries()])).toBe(true)
})

test('the cells of a row are not collected if totals are kept', () => {
  const cells = vi.fn(() => [])
  const line = { place: 'line 2', entry: Buffer.from('{}') }
  expect(new TotalsFilter({ keepsTotals: true }).pass({ ...line, number: 2 }, cells, () => line)).toBe(line)
  expect(cells).not.toHaveBeenCalled()
})

test('a key is never taken for a sum', async () => {
  expect(faultsOf(await read('name,id\nShell,1\nBP,2\nTotal,3\n', { key: 'id' }))).toEqual([])
  expect(faultsOf(await read('id,n\n1,5\n2,6\nTotal,11\n', { key: 'id' }))).toEqual(['line 4'])
})
