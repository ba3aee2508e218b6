// Tests that `getOrSetMany` matches each key with its own value, in whatever form and order the loader
// returns them.

import { expect, test } from 'vitest'
import { expectRefused, openShared } from '../helpers.js'

const cluster = await openShared()

const rows = [
  { id: 1, name: 'Ann' },
  { id: 2, name: 'Bob' },
  { id: 3, name: 'Cyd' },
]
/** Behaves like a database query: rows are returned in table order, and unknown ids are omitted. */
const find = (ids: readonly string[]) => rows.filter(({ id }) => ids.includes(String(id)))

test.each([
  ['a Map', (ids: readonly string[]) => new Map(find(ids).map((row) => [row.id, row]))],
  ['an object', (ids: readonly string[]) => Object.fromEntries(find(ids).map((row) => [row.id, row]))],
])('values returned as %s are matched with their keys', async (form, load) => {
  const cache = cluster.cache<object>(`users-of-${form.slice(-3)}`)
  expect(await cache.getOrSetMany(['3', '1'], load)).toEqual([rows[2], rows[0]])
  // On a busy machine, the values may be stored shortly after the call returns.
  const found = () => Promise.all(['1', '3'].map((key) => cache.get(key)))
  await expect.poll(found).toEqual([rows[0], rows[2]])
  // Only the key without a value fails. The other keys are still stored.
  const { message } = await expectRefused(
    () => cache.getOrSetMany(['constructor', '2'], load),
    'loader-empty',
  )
  expect(message).toContain('"constructor"')
  expect(await cache.getOrSet('2', () => ({ name: 'loaded again' }))).toEqual(rows[1])
})

test('an array must have a value for each key', async () => {
  const cache = cluster.cache('users')
  expect(await cache.getOrSetMany(['1', '2'], find)).toEqual([rows[0], rows[1]])
  const { message } = await expectRefused(() => cache.getOrSetMany(['3', '4'], find), 'loader-empty')
  expect(message).toContain('return a Map')
  await expectRefused(() => cache.getOrSetMany(['5'], () => 'text' as never), 'loader-empty')
})
