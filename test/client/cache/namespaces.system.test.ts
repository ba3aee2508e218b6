// Tags are scoped to their namespace.

import { expect, test } from 'vitest'
import type { Cache } from '../../../dist/index.js'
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
