// Corrupt stores. If no data can be lost by it, the node restarts with a new store, which the other replicas
// refill without an operator.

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
  while (!(await cluster.verify()).equal);
  expect(tablesIn(join(dir, 'node-1', 'objects.damaged-1'))).toContain(table)
  expect(said.join('\n')).toContain('the store of node 1 is corrupt and was moved to')
  const found = await cluster.bucket('kept').getMany(keys, { r: 3 })
  expect(found.filter(({ values }) => values.length === 1)).toHaveLength(keys.length)
})

test('a corrupt store is kept if it has objects that are on no other node', async () => {
  const { dir, store } = await stored({ n: 1, r: 1, w: 1 })
  rot(store)
  const said: string[] = []
  const cluster = await openCluster({ dir, log: (level, text) => said.push(`${level}: ${text}`) })
  expect((await cluster.verify()).missing).toBeGreaterThan(0)
  const kept =
    'error: the store of node 1 is corrupt and was left as it is: the node has objects that are on no other node'
  await until('the log says so', () => said.includes(kept))
  // The corruption is found repeatedly, but logged only once.
  await cluster.verify()
  await new Promise((resolve) => setTimeout(resolve, 200))
  expect(said.filter((line) => line === kept)).toHaveLength(1)
  expect(cluster.status().nodes.map(({ generation }) => generation)).toEqual([1, 1, 1])
  expect(existsSync(join(dir, 'node-1', 'objects.damaged-1'))).toBe(false)
})

test('a corrupt store with unreplicated objects is also kept across a restart, and its intact keys stay readable', async () => {
  const { dir, store } = await stored({ n: 1, r: 1, w: 1 })
  rot(store)
  const cluster = await openCluster({ dir })
  const readable = async () => {
    const bucket = cluster.bucket<number>('alone')
    const gets = await Promise.allSettled(keys.map((key) => bucket.get(key, { timeout: 2_000 })))
    return keys.filter((_, at) => gets[at]?.status === 'fulfilled')
  }
  // Overwriting corrupt objects makes the next incarnation reread whole partitions to rebuild the hash trees.
  await cluster.bucket('kept').putMany(keys.map((key) => [key, 'new']))
  const before = await readable()
  cluster.machine.kill(1)
  await until('node 1 is up in another life', () => {
    const node = cluster.status().nodes[0]
    return node?.state === 'up' && node.generation > 1
  })
  // The partitions become readable one by one, as they catch up.
  while ((await readable()).length < before.length);
  expect(await readable()).toEqual(before)
  expect(existsSync(join(dir, 'node-1', 'objects.damaged-1'))).toBe(false)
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
