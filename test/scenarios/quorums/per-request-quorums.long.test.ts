// Per-request quorums (Dynamo 4.5) on real threads: how many replicas stand behind a response for each r, w
// and dw, and how durable they are.

import { describe, expect, test } from 'vitest'
import { openCluster, temporary } from '../../runtime/threads/cluster-helpers.js'

describe('a write', () => {
  test('is acknowledged by at least w replicas, dw of them on disk', async () => {
    const cluster = await openCluster({ dir: temporary() })
    const bucket = cluster.bucket<string>('quorums')
    for (const [w, dw] of [
      [1, 0],
      [1, 1],
      [2, 0],
      [2, 1],
      [2, 2],
      [3, 3],
    ] as const) {
      const written = await bucket.put(`w${w} dw${dw}`, 'v', { w, dw })
      expect(written.level).toBe('disk')
      expect(written.w).toBeGreaterThanOrEqual(w)
      expect(written.dw).toBeGreaterThanOrEqual(dw)
      expect(written.w).toBeLessThanOrEqual(3)
      expect(written.dw).toBeLessThanOrEqual(written.w)
    }
  })

  test('to all replicas is seen by a read of any one replica', async () => {
    const cluster = await openCluster()
    const bucket = cluster.bucket<number>('quorums')
    for (let i = 0; i < 100; i++) {
      await bucket.put(`k${i}`, i, { w: 3 })
      expect((await bucket.get(`k${i}`, { r: 1 })).value).toBe(i)
    }
  })

  test('to one replica is seen by a read of all replicas', async () => {
    const cluster = await openCluster({ routing: 'server' })
    const bucket = cluster.bucket<number>('quorums')
    for (let i = 0; i < 100; i++) {
      await bucket.put(`k${i}`, i, { w: 1 })
      expect((await bucket.get(`k${i}`, { r: 3 })).value).toBe(i)
    }
  })

  test('to a bucket with durability memory has that level', async () => {
    const cluster = await openCluster()
    const written = await cluster.bucket('quorums', { durability: 'memory' }).put('k', 'v', { w: 3 })
    expect(written).toMatchObject({ level: 'memory', w: 3 })
  })

  test('at level os is acknowledged at that level by all dw replicas', async () => {
    const cluster = await openCluster({ dir: temporary() })
    const bucket = cluster.bucket('logged', { durability: 'os' })
    const written = await bucket.put('k', 'v', { w: 3, dw: 3 })
    expect(written).toMatchObject({ level: 'os', w: 3, dw: 3 })
  })
})

describe('a read', () => {
  test('times out when the nodes do not respond, and a put then is indeterminate', async () => {
    const cluster = await openCluster({ routing: 'server', memory: 4 * 1024 * 1024 })
    const bucket = cluster.bucket<string>('quorums')
    await bucket.put('k', 'v', { w: 3 })
    await Promise.all([1, 2, 3].map((node) => stall(cluster, node, 4_000)))
    // A node confirms just before it blocks. Until then it would refuse a late request as `expired`.
    await new Promise((resolve) => setTimeout(resolve, 100))
    await expect(bucket.get('k', { r: 3, timeout: 1 })).rejects.toMatchObject({ code: 'deadline' })
    const late = bucket.put('k', 'late', { timeout: 1 })
    await expect(late).rejects.toMatchObject({ code: 'deadline', outcome: 'indeterminate' })
    expect(['v', 'late']).toContain((await bucket.get('k', { timeout: 30_000 })).values[0])
  })
})

async function stall(
  cluster: Awaited<ReturnType<typeof openCluster>>,
  node: number,
  ms: number,
): Promise<void> {
  await cluster.machine.control(node)?.call((control) => control.stall(ms), 5_000)
}
