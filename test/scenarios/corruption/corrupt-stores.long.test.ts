// One corrupt store. Its node copies the readable rows into a new store, and the other replicas supply the
// rest without an operator.

import { existsSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import type { BucketProperties } from '../../../dist/index.js'
import { openCluster, temporary, until } from '../../runtime/threads/cluster-helpers.js'

const keys = Array.from({ length: 300 }, (_, i) => `k${i}`)
const lastWins = { conflicts: 'last-write-wins' } as const
const log = () => {}

/**
 * Creates and closes a cluster with SST files on disk. Returns its directory and the folder of node 1's
 * store.
 */
async function stored(
  also: Partial<BucketProperties> = {},
): Promise<{ readonly dir: string; readonly store: string }> {
  const dir = temporary()
  const cluster = await openCluster({ dir })
  const value = 'x'.repeat(5_000)
  await cluster.bucket('kept', lastWins).putMany(keys.map((key) => [key, value]))
  await cluster.bucket<number>('alone', { ...lastWins, ...also }).putMany(keys.map((key, i) => [key, i]))
  await cluster.close()
  // On opening, RocksDB turns the contents of its write-ahead log into an SST file.
  await (await openCluster({ dir })).close()
  return { dir, store: join(dir, 'node-1', 'objects') }
}

const tablesIn = (folder: string) => readdirSync(folder).filter((name) => name.endsWith('.sst'))

/** Flips bits throughout an SST file, and returns the file's name. */
function rot(store: string): string {
  const [table] = tablesIn(store) as [string]
  const path = join(store, table)
  const bytes = readFileSync(path)
  for (let at = 2_000; at < bytes.length * 0.8; at += 10_000) bytes[at] = (bytes[at] as number) ^ 0x55
  writeFileSync(path, bytes)
  return table
}

test('a node that finds a corrupt SST file while running gets a new store, which its peers refill', async () => {
  const { dir, store } = await stored()
  const table = rot(store)
  const said: string[] = []
  const cluster = await openCluster({ dir, log: (_level, text) => said.push(text) })
  await cluster.verify()
  await until('node 1 is whole in another life', () => {
    const node = cluster.status().nodes[0]
    return node?.state === 'up' && node.generation > 1 && node.complete
  })
  await expect.poll(() => cluster.verify()).toMatchObject({ equal: true })
  expect(tablesIn(join(dir, 'node-1', 'objects.damaged-1'))).toContain(table)
  expect(said.join('\n')).toContain('the store of node 1 is corrupt and was moved to')
  const found = await cluster.bucket('kept').getMany(keys, { r: 3 })
  expect(found.filter(({ values }) => values.length === 1)).toHaveLength(keys.length)
})

test('the unreplicated keys of a corrupt store never read as absent, and stay readable after a restart', async () => {
  const { dir, store } = await stored({ n: 1, r: 1, w: 1 })
  rot(store)
  const cluster = await openCluster({ dir })
  const untilWholeAfter = (generation: number) =>
    until('node 1 has restarted and caught up', () => {
      const node = cluster.status().nodes[0]
      return node?.state === 'up' && node.generation > generation && node.complete
    })
  const read = (key: string) =>
    cluster
      .bucket<number>('alone')
      .get(key, { timeout: 30_000 })
      .then(({ value }) => value)
      .catch(({ code }) => code)
  await cluster.verify()
  await untilWholeAfter(1)
  const before = await Promise.all(keys.map(read))
  expect(before.filter((value, at) => value !== at && value !== 'data-lost')).toEqual([])
  // Node 1 holds about 100 of the keys.
  expect(before.filter((value) => value === 'data-lost').length).toBeLessThan(50)
  const { generation = 0 } = cluster.status().nodes[0] ?? {}
  cluster.machine.kill(1)
  await untilWholeAfter(generation)
  expect(await Promise.all(keys.map(read))).toEqual(before)
})

test('a store without its CURRENT file is moved aside intact, not overwritten', async () => {
  const { dir, store } = await stored()
  const tables = tablesIn(store)
  rmSync(join(store, 'CURRENT'))
  const cluster = await openCluster({ dir, log })
  expect(tablesIn(join(dir, 'node-1', 'objects.damaged-1'))).toEqual(tables)
  expect(existsSync(join(store, 'CURRENT'))).toBe(true)
  expect(await cluster.bucket('kept').count()).toBe(keys.length)
})

test('a node that loses its store but keeps its memory writes every object to the new store', async () => {
  const { dir, store } = await stored()
  const cluster = await openCluster({ dir })
  // Brings the objects into memory, where they count as flushed.
  await cluster.bucket('kept').putMany(keys.map((key) => [key, 'new']))
  await cluster.admin.flush()
  rmSync(join(store, 'CURRENT'))
  cluster.machine.kill(1)
  await until('node 1 is whole in another life', () => {
    const node = cluster.status().nodes[0]
    return node?.state === 'up' && node.generation > 1 && node.complete
  })
  expect(readdirSync(join(dir, 'node-1'))).toContain('objects.damaged-1')
  await cluster.close()
  const reopened = await openCluster({ dir })
  const { missing, differing, equal } = await reopened.verify()
  expect({ missing, differing, equal }).toEqual({ missing: 0, differing: 0, equal: true })
})
