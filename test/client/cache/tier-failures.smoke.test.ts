// Tests which failures of a tier reach the application, and that `get` waits for neither a tier nor a loader.

import { expect, test } from 'vitest'
import { openShared } from '../helpers.js'

const cluster = await openShared({ threads: 0, nodes: 1 })
const fail = () => Promise.reject(new Error('down'))

test('a failing tier fails no read, but fails every change, which still removes the local value', async () => {
  const cache = cluster.cache('failing', { tier: { get: fail, set: fail, delete: fail, invalidate: fail } })
  for (const change of [
    () => cache.set('ann', 'Rome'),
    () => cache.delete('ann'),
    () => cache.invalidate('tag'),
    () => cache.clear(),
  ]) {
    expect(await cache.getOrSet('ann', () => 'Oslo', { tags: ['tag'] })).toBe('Oslo')
    await expect.poll(() => cache.peek('ann')?.state).toBe('fresh')
    await expect(change()).rejects.toThrow('down')
    expect(await cache.get('ann')).toBeUndefined()
  }
})

test('a tier that hangs counts as a miss for get', async () => {
  const cache = cluster.cache('hanging', { timeout: 20, tier: { get: () => new Promise(() => {}) } })
  expect(await cache.get('ann')).toBeUndefined()
})

test('a get through the tier does not wait for a running loader', async () => {
  const cache = cluster.cache('loading', { tier: { get: async () => undefined } })
  expect(await cache.getOrSet('ann', async () => (await cache.get('ann')) ?? 'missing')).toBe('missing')
})
