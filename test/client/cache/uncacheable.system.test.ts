// A loader's result that cannot be stored fails the call by default, and is returned uncached on request.

import { expect, test, vi } from 'vitest'
import { openCluster } from '../../runtime/threads/cluster-helpers.js'

const results = [
  ['x'.repeat(2 ** 21), 'value-too-large'],
  [{ at: new Date(Number.NaN) }, 'value-invalid'],
  ['\ud83d', 'value-invalid'],
  [new Map(), 'value-invalid'],
] as const

test('the error names the option, with which the result is returned and not cached', async () => {
  const cluster = await openCluster()
  const strict = cluster.cache('pages', { retryAfter: 60_000 })
  const lenient = cluster.cache('pages', { uncacheable: 'return' })
  for (const [index, [value, code]] of results.entries()) {
    const key = String(index)
    const error = { code, remedy: expect.stringContaining("uncacheable: 'return'") }
    await expect(strict.getOrSet(key, () => value)).rejects.toMatchObject(error)
    // This call gets the stored copy of the error.
    await expect(strict.getOrSet(key, () => value)).rejects.toMatchObject(error)
    expect(await lenient.getOrSet(key, () => value)).toBe(value)
    expect(await lenient.namespace('n').getOrSetMany([key], () => [value])).toEqual([value])
    expect(await lenient.get(key)).toBeUndefined()
    await expect(lenient.set(key, value)).rejects.toMatchObject({ code })
  }
  await lenient.getOrSet('small', () => 1)
  // getOrSet does not wait for a slow node to store the value.
  await expect.poll(() => strict.get('small')).toBe(1)
  expect(() => cluster.cache('pages', { uncacheable: true as never })).toThrow('uncacheable')
})

test('callers that waited for the lease of an uncacheable result load it concurrently', async () => {
  const cluster = await openCluster()
  const value = new Map()
  const finishers: (() => void)[] = []
  const load = () => new Promise((resolve) => finishers.push(() => resolve(value)))
  // Cache objects share their loads only through leases, as threads do.
  const calls = [1, 2, 3].map(() => cluster.cache('pages', { uncacheable: 'return' }).getOrSet('k', load))
  await vi.waitFor(
    () => expect([cluster.cache('pages').stats().joined, finishers.length]).toEqual([2, 1]),
    30_000,
  )
  finishers[0]?.()
  await vi.waitFor(() => expect(finishers).toHaveLength(3), 30_000)
  for (const finish of finishers) finish()
  expect(await Promise.all(calls)).toEqual([value, value, value])
})

test("with 'return', every caller gets a row with a tagged object unchanged", async () => {
  const cluster = await openCluster({ threads: 0 })
  const open = () => cluster.cache('rows', { uncacheable: 'return' })
  const image = new URL('a:1')
  for (const row of [{ image }, { toJSON: () => image }]) {
    const calls = [open(), open()].map((cache) => cache.getOrSet('k', () => row))
    for (const result of await Promise.all(calls)) expect(result).toBe(row)
    expect((await open().getOrSetMany(['k'], () => [row]))[0]).toBe(row)
  }
  await open().set('k', { image })
  expect(await open().get('k')).toEqual({ image: 'a:1' })
})
