// The table of the sixty bad inputs (README.md) lists each input once, and refers only to tests that exist.

import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { expect, test } from 'vitest'

const at = (path: string) => fileURLToPath(new URL(`../${path}`, import.meta.url))
const doors = ['api', 'redis', 'data-directory', 'command-line']
const files = readdirSync(at('bad-inputs'))
const textOf = (door: string) =>
  readFileSync(at(`bad-inputs/${files.find((name) => name.startsWith(`${door}.`))}`), 'utf8')

const page = readFileSync(at('bad-inputs/README.md'), 'utf8')
const rows = page
  .split('\n')
  .filter((line) => /^\| \d+ \|/.test(line))
  .map((line) => {
    const cells = line.slice(2, -2).split(' | ')
    return { number: Number(cells[0]), cells, where: (cells[3] ?? '').split(', ') }
  })

test('the table has sixty rows in order, each with a result and a test', () => {
  expect(rows.map(({ number }) => number)).toEqual(Array.from({ length: 60 }, (_, i) => i + 1))
  expect(rows.filter(({ cells }) => cells.length !== 4 || cells.some((cell) => cell === ''))).toEqual([])
})

test('the rows that name an entry point match the numbered tests for that entry point', () => {
  const inTable = rows.flatMap(({ number, where }) =>
    where.filter((each) => doors.includes(each)).map((door) => `${door} #${number}`),
  )
  const inTests = doors.flatMap((door) => {
    const numbers = [...textOf(door).matchAll(/'#(\d+) /g)].map(([, number]) => Number(number))
    return [...new Set(numbers)].map((number) => `${door} #${number}`)
  })
  expect(inTests.sort()).toEqual(inTable.sort())
})

test('every other file that a row names exists', () => {
  const others = rows.flatMap(({ where }) => where.filter((each) => !doors.includes(each) && each !== 'none'))
  expect(others.filter((path) => !existsSync(at(path)))).toEqual([])
  expect(rows.filter(({ where }) => where.includes('none')).map(({ number }) => number)).toEqual([30, 57])
})
