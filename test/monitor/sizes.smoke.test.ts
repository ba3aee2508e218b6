// The dashboard shows the keys, memory and evictions of buckets and caches, with or without a memory budget.

import { expect, test } from 'vitest'
import type { Cluster } from '../../dist/index.js'
import { ClusterSource } from '../../dist/monitor/cluster-source.js'
import { openSmall } from '../client/helpers.js'

const MiB = 1024 * 1024
const options = { threads: 0, timeout: 60_000 }

/** Returns a function that takes a sample, and returns its cells by row name and column. */
function rowsOf(cluster: Cluster) {
  const source = new ClusterSource('test', cluster)
  return () =>
    Object.fromEntries(
      source
        .sample()
        .tables.flatMap(({ columns, rows }) =>
          rows.map(({ cells }) => [
            cells[0],
            Object.fromEntries(columns.map((name, at) => [name, cells[at]])),
          ]),
        ),
    )
}

test('a key counts once, whatever its replicas, and not after a delete or a clear', async () => {
  const cluster = await openSmall({ ...options, nodes: 4 })
  const rows = rowsOf(cluster)
  const entries = Array.from({ length: 50 }, (_, at) => [`key ${at}`, at] as const)
  const [plain, cleared] = [cluster.bucket('plain'), cluster.bucket('cleared', { n: 1 })]
  cluster.bucket('empty')
  for (const bucket of [plain, cleared]) await bucket.putMany(entries)
  for (const [key, value] of entries) await cluster.cache('pages').set(key, value)
  await plain.delete('key 0')
  await cluster.cache('pages').delete('key 0')
  await cleared.clear()
  await cleared.put('new', 1)
  await expect.poll(rows).toMatchObject({
    plain: { keys: '49' },
    cleared: { keys: '1' },
    empty: { keys: '0' },
    pages: { entries: '49', evictions: '0 (shared)' },
  })
})

test('the entries of a cache with a budget leave out those that have expired', async () => {
  const cluster = await openSmall({ ...options, nodes: 1 })
  const rows = rowsOf(cluster)
  const pages = cluster.cache('pages', { ttl: 1, memory: MiB })
  for (let at = 0; at < 20; at++) await pages.set(`brief ${at}`, at)
  for (let at = 0; at < 3; at++) await pages.set(`lasting ${at}`, at, { ttl: 600_000 })
  await expect.poll(() => rows().pages.entries).toBe('3')
})

test('the shared memory and evictions leave out the caches that have a budget', async () => {
  const cluster = await openSmall({ ...options, nodes: 1, memory: 4 * MiB })
  const rows = rowsOf(cluster)
  const fill = async (name: string, count: number) => {
    for (let at = 0; at < count; at++) await cluster.cache(name).set(`key ${at}`, Buffer.alloc(32 * 1024))
  }
  cluster.cache('limited', { memory: MiB })
  await fill('limited', 64)
  await fill('plain', 3)
  await expect.poll(rows).toMatchObject({
    limited: { entries: expect.stringMatching(/^[1-3]\d$/), evictions: expect.stringMatching(/^[1-9]\d$/) },
    plain: {
      entries: '3',
      memory: expect.stringMatching(/^9\d\S* KiB \(shared\)$/),
      evictions: '0 (shared)',
    },
  })
  await fill('plain', 200)
  await expect.poll(() => rows().plain.evictions).toMatch(/^[1-9]\d+ \(shared\)$/)
})
