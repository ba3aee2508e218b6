// Reaping on real threads and RocksDB. A deleted object is removed from the memory and disk of every node
// once all replicas hold its tombstone, and not while one of them is isolated. The tests keep tombstones for
// only two seconds.

import { expect, test } from 'vitest'
import { type Bucket, RingspunError } from '../../../dist/index.js'
import type { LocalCluster } from '../../../dist/owner/cluster/cluster.js'
import { openCluster, temporary, until } from '../../runtime/threads/cluster-helpers.js'

const keys = Array.from({ length: 300 }, (_, index) => `k${index}`)

function sum(cluster: LocalCluster, what: 'reaped' | 'objects' | 'hints'): number {
  return cluster.status().nodes.reduce((total, node) => total + node[what], 0)
}

/**
 * Retries the delete until it is acknowledged. Its coordinator may be the node that was just isolated, which
 * makes it indeterminate.
 */
async function removeSurely(bucket: Bucket<string>, key: string): Promise<void> {
  for (let attempt = 0; attempt < 10; attempt++) {
    try {
      await bucket.delete(key, { timeout: 1_000 })
      return
    } catch (error) {
      if (!(error instanceof RingspunError) || error.outcome !== 'indeterminate') throw error
    }
  }
  throw new Error(`${key} could not be deleted`)
}

test('deleted and expired objects are removed from all nodes, and do not come back after a restart', async () => {
  const dir = temporary()
  const cluster = await openCluster({ nodes: 4, dir, reapAfterMs: 2_000 })
  const bucket = cluster.bucket<string>('kept', { conflicts: 'last-write-wins' })
  const sessions = cluster.bucket<string>('sessions', { conflicts: 'last-write-wins' })
  await bucket.putMany(keys.map((key) => [key, 'old'] as const))
  await Promise.all(keys.slice(0, 50).map((key) => sessions.put(key, 'short', { ttl: 500 })))
  for (const key of keys.slice(1)) await bucket.delete(key)
  await until('all but one are forgotten', () => sum(cluster, 'objects') === 3, 60_000)
  await expect.poll(() => sum(cluster, 'reaped')).toBeGreaterThanOrEqual(keys.length - 1 + 50)
  await bucket.put('k1', 'new')
  await cluster.close()

  const again = await openCluster({ nodes: 4, dir, reapAfterMs: 2_000 })
  const found: string[] = []
  for await (const { key, values } of again.bucket<string>('kept').entries()) {
    found.push(`${Buffer.from(key)} ${values}`)
  }
  expect(found.sort()).toEqual(['k0 old', 'k1 new'])
  expect(await again.bucket<string>('sessions').get('k0')).toMatchObject({ values: [] })
}, 120_000)

test('no tombstone is reaped while a node is isolated, and all are reaped afterwards despite a kill and a wipe', async () => {
  const cluster = await openCluster({ nodes: 4, dir: temporary(), reapAfterMs: 2_000 })
  const bucket = cluster.bucket<string>('kept', { conflicts: 'last-write-wins' })
  await bucket.putMany(keys.map((key) => [key, 'old'] as const))
  await cluster.faults.isolate(4)
  for (const key of keys) await removeSurely(bucket, key)
  // Twice the time that reaping takes when all nodes can be reached.
  await new Promise((resolve) => setTimeout(resolve, 20_000))
  const left = new Set<string>()
  for (const { node, reaped } of cluster.status().nodes) if (reaped > 0) left.add(`${node}: ${reaped}`)
  expect([...left]).toEqual([])
  await cluster.faults.heal()
  await cluster.faults.kill(4)
  await cluster.faults.wipe(2)
  await until('all are forgotten', () => sum(cluster, 'objects') === 0 && sum(cluster, 'hints') === 0, 90_000)
  for (const key of keys.slice(0, 20)) expect((await bucket.get(key, { r: 3 })).values).toEqual([])
}, 180_000)
