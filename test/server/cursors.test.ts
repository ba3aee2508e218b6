// Tests the table of numeric SCAN cursors. It is bounded, and holds two numbers per iteration.

import { expect, test } from 'vitest'
import { CursorTable } from '../../dist/server/cursors.js'

test('a number resolves to its cursor any number of times, but only for its own bucket', () => {
  const table = new CursorTable(100)
  const number = table.add('abc', 'default', 0)
  expect(number).toBe(101)
  expect([table.find(number, 'default'), table.find(number, 'default')]).toEqual(['abc', 'abc'])
  expect(table.find(number, 'other')).toBeUndefined()
  expect(table.find(number + 1, 'default')).toBeUndefined()
})

test('an iteration of a thousand pages holds two numbers', () => {
  const table = new CursorTable(0)
  let number = 0
  for (let page = 0; page < 1000; page++) {
    expect(number === 0 || table.find(number, 'b') === `page ${page - 1}`).toBe(true)
    number = table.add(`page ${page}`, 'b', number)
  }
  expect(table.size).toBe(2)
  table.end(number)
  expect(table.size).toBe(1)
})

test('abandoned iterations evict the least recently used cursor', () => {
  const table = new CursorTable(0, { cursorsMax: 10 })
  const numbers = Array.from({ length: 10 }, (_, i) => table.add(`c${i}`, 'b', 0))
  table.find(numbers[0] as number, 'b')
  table.add('new', 'b', 0)
  expect(table.size).toBe(10)
  expect(table.find(numbers[0] as number, 'b')).toBe('c0')
  expect(table.find(numbers[1] as number, 'b')).toBeUndefined()
})

test('long cursors are limited by their total size', () => {
  const table = new CursorTable(0, { bytesMax: 1000 })
  for (let i = 0; i < 100; i++) table.add('x'.repeat(400), 'b', 0)
  expect(table.size).toBe(2)
})
