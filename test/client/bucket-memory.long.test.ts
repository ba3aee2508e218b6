// Tests a bucket's `memory` option on real threads. The budget applies to all nodes together, other buckets
// lose nothing, and a restarted node continues to enforce it.

import { expect, test, vi } from 'vitest'
import type { Cluster } from '../../dist/index.js'
import { expectRefused, openSmall } from './helpers.js'

const MiB = 1024 * 1024
const once = { conflicts: 'last-write-wins', durability: 'memory', n: 1, r: 1, w: 1 } as const

const keysFrom = (from: number, count: number) => Array.from({ length: count }, (_, i) => `key ${from + i}`)

function use(cluster: Cluster, name: string) {
  type Use = { readonly objects: number; readonly bytes: number }
  const { core } = cluster as unknown as { core: { current: { memoryOf(name: string): Use | undefined } } }
  return core.current.memoryOf(name) ?? { objects: 0, bytes: Number.NaN }
}

async function fill(cluster: Cluster, name: string, from: number, count: number): Promise<void> {
  const value = Buffer.alloc(200, 'x')
  for (let at = from; at < from + count; at += 5_000) {
    const keys = keysFrom(at, Math.min(5_000, from + count - at))
    await cluster.bucket(name).putMany(keys.map((key) => [key, value]))
  }
}

async function held(cluster: Cluster, name: string, count: number): Promise<number> {
  const results = await cluster.bucket(name).getMany(keysFrom(0, count))
  return [...results.values()].filter(({ value }) => value !== undefined).length
}

test('a flooded bucket stays within its memory budget, even after a node is killed', async () => {
  const cluster = await openSmall()
  cluster.bucket('flooded', { ...once, memory: 3 * MiB })
  cluster.bucket('quiet', { ...once, memory: 3 * MiB })
  cluster.bucket('plain', once)
  for (const name of ['quiet', 'plain']) await fill(cluster, name, 0, 5_000)
  await fill(cluster, 'flooded', 0, 16_000)
  expect(use(cluster, 'flooded').bytes).toBeLessThanOrEqual(3 * MiB)
  expect(use(cluster, 'flooded').bytes).toBeGreaterThan(2.9 * MiB)
  const { objects } = use(cluster, 'flooded')
  expect(await held(cluster, 'flooded', 16_000)).toBe(objects)
  cluster.faults.kill(2)
  await vi.waitFor(
    () => expect(cluster.status().nodes[1]).toMatchObject({ generation: 2, state: 'up' }),
    10_000,
  )
  await fill(cluster, 'flooded', 16_000, 6_000)
  expect(use(cluster, 'flooded').bytes).toBeLessThanOrEqual(3 * MiB)
  for (const name of ['quiet', 'plain']) expect(await held(cluster, name, 5_000)).toBe(5_000)
})

test('a memory budget that is set later applies to existing data, and can be removed', async () => {
  const cluster = await openSmall()
  cluster.bucket('cache', once)
  await fill(cluster, 'cache', 0, 15_000)
  await cluster.setBucket('cache', { memory: 2 * MiB })
  await vi.waitFor(() => expect(use(cluster, 'cache').bytes).toBeLessThanOrEqual(2 * MiB), 10_000)
  await vi.waitFor(
    async () => expect(await held(cluster, 'cache', 15_000)).toBe(use(cluster, 'cache').objects),
    10_000,
  )
  await cluster.setBucket('cache', { memory: 0 })
  await vi.waitFor(() => expect(use(cluster, 'cache').bytes).toBeNaN(), 10_000)
  await fill(cluster, 'cache', 0, 15_000)
  expect(await held(cluster, 'cache', 15_000)).toBe(15_000)
})

test('a memory budget that is too small, or too large for the nodes, is refused', async () => {
  const cluster = await openSmall()
  for (const memory of [-1, 1, MiB - 1, 1.5 * MiB + 0.5, Number.POSITIVE_INFINITY, '1 MiB' as never])
    await expectRefused(() => cluster.bucket('cache', { memory }), 'option-invalid')
  // Three nodes of 32 MiB.
  cluster.bucket('first', { memory: 50 * MiB })
  const error = await expectRefused(() => cluster.bucket('second', { memory: 23 * MiB }), 'option-invalid')
  expect(error.message).toContain('three quarters')
  cluster.bucket('second', { memory: 22 * MiB })
  cluster.bucket('first', { memory: 40 * MiB })
  expect(cluster.buckets().map(({ name, properties }) => [name, properties.memory])).toEqual([
    ['first', 40 * MiB],
    ['second', 22 * MiB],
  ])
})
