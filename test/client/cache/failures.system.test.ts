// Tests the errors that callers receive when a load fails.

import { expect, test, vi } from 'vitest'
import { limits } from '../../../dist/base/limits.js'
import { decodeFailure } from '../../../dist/client/cache/loading/loader-error.js'
import { findOriginal, keepOriginal } from '../../../dist/client/cache/loading/original-errors.js'
import type { Load } from '../../../dist/index.js'
import { errorOf, expectRefused, openShared } from '../helpers.js'
import { openCallers } from './callers.js'

const cluster = await openShared()
const cacheOf = (name: string) => cluster.cache<unknown>(name, { retryAfter: 600_000 })

class NotFound extends Error {
  readonly id = 7n
  readonly isFinal = true
  readonly request = {}
  readonly body = 'x'.repeat(2 ** 21)
  get status(): number {
    return 404
  }
}

test("the loader's thread gets the original error throughout retryAfter, and other threads a copy", async () => {
  const error = new NotFound('no such user')
  const load = vi.fn(() => Promise.reject(error))
  for (let call = 0; call < 3; call++) {
    expect(await errorOf(() => cacheOf('users').getOrSet('key', load))).toBe(error)
    expect(await errorOf(() => cacheOf('users').getOrSetMany(['key'], load))).toBe(error)
  }
  const [caller] = (await openCallers(cluster, 1, 'users')).callers
  expect(await caller?.do('notFound')).toEqual({
    message: 'no such user',
    status: 404,
    id: 7n,
    isFinal: true,
  })
  await cacheOf('users').delete('key')
  await caller?.do('notFound')
  expect(await errorOf(() => cacheOf('users').getOrSet('key', load))).toMatchObject({ status: 410 })
  expect(load).toHaveBeenCalledTimes(1)
})

test('a failure that an earlier release has stored is readable', () => {
  const stored = { name: 'TypeError', message: 'failed', code: 7 }
  expect(decodeFailure(JSON.stringify(stored))).toMatchObject(stored)
})

test('a thread keeps a limited number of errors for a limited time', async () => {
  const ids = Array.from({ length: limits.loaderErrorsMax + 1 }, (_, at) => keepOriginal(at, 1))
  expect(ids.slice(0, 2).map((id) => findOriginal(id)?.error)).toEqual([undefined, 1])
  await expect.poll(() => ids.some(findOriginal)).toBe(false)
})

test.each(['call', 'loader', 'previous'])(
  'invalidating the tag "%s" removes a stored failure',
  async (tag) => {
    const cache = cacheOf('tags').namespace(tag)
    const fail = ({ keep }: Load<unknown>) => {
      keep({ tags: ['loader'] })
      throw new NotFound()
    }
    await cache.set('key', 'old', { tags: ['previous'], ttl: 0, grace: 600_000 })
    expect(await cache.getOrSet('key', fail, { tags: ['call'] })).toBe('old')
    await cache.invalidate('unrelated')
    expect(await cache.getOrSet('key', () => 'new')).toBe('old')
    await cache.invalidate(tag)
    expect(await cache.getOrSet('key', () => 'new')).toBe('new')
  },
)

test('a call after an invalidation does not get the failure of a load from before it', async () => {
  const cache = cacheOf('racing')
  let later: Promise<unknown> | undefined
  const fail = async () => {
    await cache.invalidate('users', 'gone')
    later = cache.getOrSet('key', () => 'created')
    await expect.poll(() => cache.stats().joined).toBe(1)
    throw new NotFound()
  }
  await expect(cache.getOrSet('key', fail, { tags: ['users'] })).rejects.toBeInstanceOf(NotFound)
  expect(await later).toBe('created')
})

test.each([
  ['value-invalid', { items: [1, { done: () => {} }] }, 'items[1].done'],
  ['value-too-large', 'x'.repeat(2 ** 21), 'bytes'],
  ['loader-empty', undefined, 'no value'],
  ['loader-timeout', new Promise(() => {}), 'longer'],
])('%s names the cache and the key', async (code, value, text) => {
  const cache = cluster.cache<unknown>('invoices', { timeout: 20, retryAfter: 0 })
  const calls: (() => unknown)[] = [
    () => cache.getOrSet(code, () => value),
    () => cache.getOrSetMany([code], async () => [await value]),
  ]
  if (code.startsWith('value')) calls.push(() => cache.set(code, value))
  for (const call of calls) {
    const { message, details } = await expectRefused(call, code)
    expect(message).toContain(`"${code}" in the cache invoices`)
    expect(message).toContain(text)
    expect(details).toMatchObject({ cache: 'invoices', key: code })
  }
})

test('a refused put names its bucket, key and property', async () => {
  const put = () => cluster.bucket('orders').put('o-1', { items: new Set() })
  const { details } = await expectRefused(put, 'value-invalid')
  expect(details).toEqual({ bucket: 'orders', key: 'o-1', property: 'items' })
})
