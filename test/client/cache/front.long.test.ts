// Tests the cache front across processes: while the holder is stopped, and when it is replaced.

import { expect, onTestFinished, test } from 'vitest'
import { Cluster } from '../../../dist/index.js'
import { holderOf, sharedDirectory } from '../../processes/members.js'
import { until } from '../../runtime/threads/cluster-helpers.js'
import { openCallers } from './callers.js'

const keys = ['set', 'deleted', 'kept', 'loaded']

test('writes beside a stopped holder return, and hold for a socket client and under the next holder', async () => {
  const dir = sharedDirectory()
  const options = { dir, shared: { lingerMs: 0 }, nodes: 1, partitions: 8, memory: 16 << 20 }
  const cluster = await Cluster.open({ ...options, log: () => {} })
  onTestFinished(() => cluster.close())
  const [cache, orders] = [cluster.cache<string>('users', { ttl: 600_000 }), cluster.bucket('orders')]
  await orders.put('first', 1)
  for (const key of keys.slice(0, 3)) await cache.set(key, 'old')
  await until('the node has stored the values', () => cluster.status().nodes[0].replications >= 3)

  const holder = holderOf(dir)
  process.kill(holder, 'SIGSTOP')
  try {
    await cache.set('set', 'new')
    expect(await cache.delete('deleted')).toBe(true)
    await cache.getOrSet('loaded', () => 'new')
    expect(await cache.getMany(keys)).toEqual(['new', undefined, 'old', 'new'])
  } finally {
    process.kill(holder, 'SIGKILL')
  }
  await expect.poll(() => orders.put('second', 1), { timeout: 60_000 }).toBeDefined()
  expect(await cache.getMany(keys)).toEqual(['new', undefined, 'old', 'new'])

  const { callers } = await openCallers({ ...options, shared: { lingerMs: 0, memory: 'socket' } }, 1, 'users')
  const shared = cluster.cache('users')
  for (let version = 1; version <= 20; version++) {
    await shared.set('ann', { version })
    expect(await callers[0].ask({ key: 'ann', calls: 1 })).toEqual([{ version, count: 1 }])
  }
})
