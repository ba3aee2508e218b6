// A ttl of 0 means "never expires" in a bucket, so a cache warns when that value leaves nothing cached.

import { expect, test } from 'vitest'
import type { UntypedCache } from '../../../dist/index.js'
import { openShared } from '../helpers.js'

const lines: string[] = []
const cluster = await openShared({ timeout: 60_000, log: (level, text) => lines.push(`${level}: ${text}`) })
const loggedFor = (name: string) => lines.filter((line) => line.includes(`the cache ${name} `))

const waysToPassZero: Record<string, (cache: UntypedCache, key: string) => unknown> = {
  cache: ({ name }) => cluster.cache(name, { ttl: 0 }),
  set: (cache, key) => cache.set(key, 1, { ttl: 0 }),
  getOrSet: (cache, key) => cache.getOrSet(key, () => 1, { ttl: 0 }),
  cached: (cache, key) => cache.cached((id: string) => id, { name: 'find', ttl: 0 })(key),
}

test.each(Object.entries(waysToPassZero))('a cache warns once if %s is given ttl: 0', async (name, pass) => {
  for (const key of ['a', 'b']) await pass(cluster.cache(name), key)
  expect(loggedFor(name)).toEqual([expect.stringMatching(/^warn: ttl: 0 .* pass ttl: Infinity$/)])
})

test('a cache does not warn of ttl: 0 with stale or grace, or from a loader', async () => {
  await cluster.cache('stale', { ttl: 0, stale: 1_000 }).set('key', 1, { ttl: 0 })
  const cache = cluster.cache('plain')
  await cache.set('grace', 1, { ttl: 0, grace: 1_000 })
  await cache.getOrSet('computed', ({ keep }) => {
    keep({ ttl: 0 })
    return 1
  })
  expect([...loggedFor('stale'), ...loggedFor('plain')]).toEqual([])
})
