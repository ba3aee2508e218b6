// Tests invalidations during node failures, and their cost.

import { expect, test } from 'vitest'
import type { Cluster } from '../../../dist/index.js'
import { temporary, until } from '../../runtime/threads/cluster-helpers.js'
import { openSmall } from '../helpers.js'
import { openCallers } from './callers.js'

const keys = Array.from({ length: 60 }, (_, index) => `key ${index}`)

test('no thread reads an old value as fresh while a node is blocked and another is cut off', async () => {
  const cluster = await openSmall()
  const { callers } = await openCallers(cluster, 2, 'shared')
  const cache = cluster.cache<string>('shared')
  await Promise.all(keys.map((key) => cache.set(key, 'old', { tags: ['tag'] })))
  await cluster.faults.stall(1, 1_000)
  cluster.faults.isolate(2)
  await cache.invalidate('tag')
  for (const caller of callers) {
    const found = await Promise.all(keys.map((key) => caller.do('peek', { key })))
    expect(found).toEqual(keys.map(() => undefined))
  }
  cluster.faults.heal()
  const loaded = await Promise.all(keys.map((key) => cache.getOrSet(key, () => 'new')))
  expect(loaded).toEqual(keys.map(() => 'new'))
})

test('an invalidation writes nothing, however many entries it affects', async () => {
  const cluster = await openSmall()
  const cache = cluster.cache<string>('shared')
  const many = Array.from({ length: 1_000 }, (_, index) => `key ${index}`)
  for (let from = 0; from < many.length; from += 100)
    await Promise.all(many.slice(from, from + 100).map((key) => cache.set(key, 'old', { tags: ['tag'] })))
  const writes = ({ nodes }: ReturnType<Cluster['status']>) =>
    nodes.reduce((sum, { puts, replications }) => sum + puts + replications, 0)
  // Nodes count a write some time after acknowledging it.
  await until('all writes are counted', () => writes(cluster.status()) >= many.length)
  const before = writes(cluster.status())
  await cache.invalidate('tag')
  expect(await Promise.all(many.map((key) => cache.get(key)))).toEqual(many.map(() => undefined))
  expect(writes(cluster.status())).toBe(before)
})

test("a kept cache's invalidations go around a hung node, and hold after a restart", async () => {
  const dir = temporary()
  const options = { ttl: 600_000, keep: 'restart' } as const
  const first = await openSmall({ dir })
  const cache = first.cache<string>('kept', options)
  await Promise.all(keys.map((key) => cache.set(key, 'old', { tags: [key] })))
  await first.faults.stall(2, 4_000)
  await cache.invalidate(keys, 'gone')
  expect(first.status().nodes[1]?.state).toBe('slow')
  await first.close()
  const again = (await openSmall({ dir })).cache<string>('kept', options)
  expect(await Promise.all(keys.map((key) => again.get(key)))).toEqual(keys.map(() => undefined))
})
