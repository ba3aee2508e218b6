// A kept cache's invalidations apply to the entries of a process whose wall clock was ahead.

import { expect, onTestFinished, test, vi } from 'vitest'
import { temporary } from '../../runtime/threads/cluster-helpers.js'
import { openSmall } from '../helpers.js'

const options = { ttl: Number.POSITIVE_INFINITY, keep: 'restart' } as const

async function run(dir, routing, use) {
  const cluster = await openSmall({ dir, routing })
  await use(cluster.cache('pages', options), cluster)
  await cluster.close()
}

test.each(['client', 'server'])(
  'an invalidation works after the clock moved backwards, with %s routing',
  async (routing) => {
    const dir = temporary()
    const now = Date.now
    const ahead = vi.spyOn(Date, 'now').mockImplementation(() => now() + 3_600_000)
    onTestFinished(() => ahead.mockRestore())
    await run(dir, routing, async (pages) => {
      for (const key of ['first', 'kept']) await pages.set(key, 'old', { tags: [key] })
    })
    ahead.mockRestore()

    await run(dir, routing, async (pages, cluster) => {
      await pages.invalidate('first')
      expect(await pages.get('first')).toBeUndefined()
      // These advance the counter, and leave nothing on disk.
      const other = cluster.cache('other')
      for (let count = 0; count < 5_000; count++) await other.invalidate('tag')
      await pages.set('second', 'old', { tags: ['second'] })
    })

    await run(dir, routing, async (pages) => {
      await pages.invalidate('second')
      expect(await pages.getMany(['first', 'second', 'kept'])).toEqual([undefined, undefined, 'old'])
      await pages.clear()
      expect(await pages.get('kept')).toBeUndefined()
    })
  },
)
