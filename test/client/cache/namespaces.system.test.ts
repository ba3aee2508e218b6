// Tags and clears are scoped to their namespace.

import { expect, test } from 'vitest'
import type { Cache } from '../../../dist/index.js'
import { wholeSlot } from '../../../dist/runtime/shared/invalidations.js'
import { folderOfFile } from '../../support/end-of-file.js'
import { openSmall } from '../helpers.js'

test('an invalidation affects its own namespace and nested ones, but no others', async () => {
  const cluster = await openSmall()
  const cache = cluster.cache('pages')
  const a = cache.namespace('a')
  const parts: readonly Cache<unknown>[] = [cache, a, a.namespace('b'), cache.namespace('b')]
  const afterInvalidationBy = async (part: Cache<unknown>) => {
    for (const each of parts) {
      await each.set('set', 'value', { tags: ['news'] })
      await each.getOrSet('loaded', () => 'value', { tags: ['news'] })
      // On a busy machine, the value may be stored shortly after the call returns.
      await expect.poll(() => each.get('loaded')).toBeDefined()
    }
    await part.invalidate('news')
    const found = await Promise.all(
      parts.map(async (each) => [await each.get('set'), await each.get('loaded')]),
    )
    return found.map(([set, loaded]) => {
      expect(set).toBe(loaded)
      return set !== undefined
    })
  }
  expect(await afterInvalidationBy(parts[3] as Cache<unknown>)).toEqual([true, true, true, false])
  expect(await afterInvalidationBy(a)).toEqual([true, false, false, true])
  expect(await afterInvalidationBy(cache)).toEqual([false, false, false, false])
})

test('clearing a namespace spares the cache that has its folded slot, even after a restart', async () => {
  expect(wholeSlot('users\0\0user-4494\0')).toBe(wholeSlot('pages\0'))
  const dir = folderOfFile('ringspun-namespaces-')
  for (const isFirstRun of [true, false]) {
    const cluster = await openSmall({ dir, threads: 0 })
    const options = { keep: 'restart', ttl: 3_600_000 } as const
    const user = cluster.cache('users', options).namespace('user-4494')
    const pages = cluster.cache('pages', options)
    if (isFirstRun) {
      await Promise.all([user.set('key', 'cleared'), pages.set('key', 'kept')])
      await user.clear()
    }
    expect([await user.get('key'), await pages.get('key')]).toEqual([undefined, 'kept'])
    await cluster.close()
  }
})
