// Tests how tables and text are fitted into a narrow terminal.

import { expect, test } from 'vitest'
import { fitTable, foldText } from '../../dist/cli/terminal/fit.js'

const titles = ['cache', 'calls per second', 'timed out', 'entries', 'memory', 'evictions']
const row = ['a-cache-with-a-long-name-v2', '12,345', '0', '1,000,000', '86.7 KiB of 64 MiB', '12 (shared)']
const optional = ['timed out', 'calls per second']
const cellsOf = (line: string) => line.trim().split(/ {2,}/)

test('at every width, a figure is whole and under its heading, or is left out', () => {
  for (let width = 16; width <= 110; width++) {
    const { lines, hidden } = fitTable(titles, [row], width, optional)
    const [headings, cells] = lines.map(cellsOf)
    expect(lines[1].length).toBeLessThanOrEqual(width)
    expect(cells.slice(1)).toEqual(headings.slice(1).map((title) => row[titles.indexOf(title)]))
    expect([...headings, ...hidden].sort()).toEqual(titles.toSorted())
  }
})

test.each([
  [Number.POSITIVE_INFINITY, row[0], []],
  [90, row[0], ['timed out']],
  [80, row[0], ['calls per second', 'timed out']],
  [60, 'a-cache-…name-v2', ['calls per second', 'timed out']],
  [50, 'a-cache-…name-v2', ['calls per second', 'timed out', 'evictions']],
])('at %d columns, the name is %s and the hidden columns are %j', (width, name, expected) => {
  const { lines, hidden } = fitTable(titles, [row], width, optional)
  expect([cellsOf(lines[1])[0], hidden]).toEqual([name, expected])
})

test('text breaks between words, but not between a number and its unit', () => {
  expect(foldText('Memory used: 86.7 KiB', 18)).toEqual(['Memory used:', '86.7 KiB'])
  expect(foldText('/a/long/path', 8)).toEqual(['/a/long/', 'path'])
})
