// An invalidation of a kept cache that is still opening does not undo the stored ones.

import { expect, test } from 'vitest'
import { temporary } from '../../runtime/threads/cluster-helpers.js'
import { openSmall } from '../helpers.js'

test("a 'stale' invalidation does not bring back the values that an earlier process has removed", async () => {
  const dir = temporary()
  const options = { ttl: 600_000, stale: 600_000, keep: 'restart' } as const
  const tags = Array.from({ length: 30 }, (_, at) => `tag-${at}`)
  const first = await openSmall({ dir })
  const cache = first.cache('pages', options)
  await Promise.all([...tags, 'kept'].map((tag) => cache.set(tag, 'old', { tags: [tag] })))
  await cache.invalidate(tags, 'gone')
  await first.close()
  for (const isInvalidated of [true, false]) {
    const cluster = await openSmall({ dir })
    const again = cluster.cache('pages', options)
    if (isInvalidated) await again.invalidate([...tags, 'kept'])
    expect(await Promise.all(tags.map((tag) => again.get(tag)))).toEqual(tags.map(() => undefined))
    expect(await again.get('kept')).toBe('old')
    await cluster.close()
  }
})

test('an invalidation that is followed by a close at once is stored', async () => {
  const dir = temporary()
  const options = { ttl: 600_000, keep: 'restart' } as const
  const first = await openSmall({ dir })
  await first.cache('pages', options).set('a', 'old', { tags: ['tag'] })
  await first.close()
  const second = await openSmall({ dir })
  await Promise.all([second.cache('pages', options).invalidate('tag'), second.close()])
  const third = await openSmall({ dir })
  expect(await third.cache('pages', options).getOrSet('a', () => 'new')).toBe('new')
})
