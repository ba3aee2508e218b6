// A full disk on real threads. The nodes stay up, serve reads and refuse writes. Once space is freed, they
// restart one at a time, with every acknowledged write. A cluster can also be opened on a full disk.

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { rmSync, writeFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { describe, expect, onTestFinished, test } from 'vitest'
import type { Cluster as ClusterClass } from '../../../dist/index.js'
import type { StoreKind } from '../../../dist/storage/store.js'
import { bundleNodes, copyBuild, plant } from '../../../scripts/copy-build.mjs'
import { quick, temporary, until } from '../../runtime/threads/cluster-helpers.js'
import { availableStores } from '../../support/stores.js'

const plants = new URL('./full-disk-plants.mjs', import.meta.url).href
const writer = fileURLToPath(new URL('./full-disk-child.mjs', import.meta.url))
const keys = Array.from({ length: 200 }, (_, index) => `key ${index}`)

const all = keys.map((key) => `first of ${key}`)
const statesOf = (cluster: ClusterClass) => cluster.status().nodes.map(({ state }) => state)
const read = (from: ClusterClass) =>
  Promise.all(keys.map(async (key) => (await from.bucket('things').get(key, { r: 2 })).value))

async function plantedBuild(store: StoreKind) {
  const home = temporary()
  const flag = join(home, 'full')
  const dist = copyBuild(home)
  await plant(dist, plants, flag)
  await bundleNodes(dist)
  // Imported by Node itself: vitest would transform each module of the copy.
  const { Cluster } = createRequire(import.meta.url)(join(dist, 'index.js')) as {
    readonly Cluster: typeof ClusterClass
  }
  const options = { ...quick, dir: join(home, 'data'), store, conflicts: 'last-write-wins' } as const
  return { Cluster, options, flag }
}

async function openedWithPuts(store: StoreKind) {
  const { Cluster, options, flag } = await plantedBuild(store)
  const cluster = await Cluster.open(options)
  onTestFinished(() => cluster.close().catch(() => {}))
  const bucket = cluster.bucket('things')
  await Promise.all(keys.map((key) => bucket.put(key, `first of ${key}`)))
  return { Cluster, options, cluster, bucket, flag }
}

async function fullAfterPuts(store: StoreKind) {
  const { cluster, bucket, flag, ...more } = await openedWithPuts(store)
  writeFileSync(flag, '')
  const states = () => statesOf(cluster)
  for (let tries = 0; tries < 600 && states().some((state) => state !== 'full'); tries++) {
    await bucket.put('other', 'v').catch(() => {})
    await new Promise((resolve) => setTimeout(resolve, 50))
  }
  expect(states()).toEqual(['full', 'full', 'full'])
  return { ...more, cluster, bucket, flag, states }
}

describe.each(availableStores)('with the store %s', (store) => {
  test('nodes with a full disk serve reads, refuse writes, and accept them again once space is freed', async () => {
    const { cluster, bucket, flag, states } = await fullAfterPuts(store)
    expect(await read(cluster)).toEqual(all)
    await expect(bucket.put('key 1', 'second')).rejects.toMatchObject({
      code: 'unavailable',
      outcome: 'refused',
      details: { full: 3 },
    })
    await expect(cluster.admin.flush()).rejects.toMatchObject({ code: 'storage-failed' })
    expect(await read(cluster)).toEqual(all)
    expect(cluster.status().nodes.map(({ generation }) => generation)).toEqual([1, 1, 1])
    rmSync(flag)
    // Two of the three nodes are never down at the same time, so reads continue.
    let isOver = false
    const reading = (async () => {
      while (!isOver) {
        expect(await read(cluster)).toEqual(all)
        await new Promise((resolve) => setTimeout(resolve, 20))
      }
    })()
    await until('all nodes take writes', () => states().every((state) => state === 'up'))
    isOver = true
    await reading
    expect(cluster.status().nodes.map(({ generation }) => generation)).toEqual([2, 2, 2])
    await bucket.put('key 1', 'second', { w: 3, dw: 3 })
    expect((await bucket.get('key 1')).value).toBe('second')
  })

  test('exact gets and new ranges ignore unlogged writes, before and after a restart on the full disk', async () => {
    const { Cluster, options, cluster, flag } = await openedWithPuts(store)
    const patient = { timeout: 30_000 }
    const stock = cluster.bucket('stock', { exact: true })
    await Promise.all(keys.map((key) => stock.put(key, 'in a row', patient)))
    await cluster.admin.flush()
    await Promise.all(keys.slice(100).map((key) => stock.put(key, 'in the log', patient)))
    writeFileSync(flag, '')
    await Promise.allSettled(keys.map((key) => stock.put(key, 'in memory')))
    const expectLogged = async (from: ClusterClass) => {
      const found = await Promise.all(keys.map((key) => from.bucket('stock').get(key, patient)))
      expect(found.map(({ value }) => value)).toEqual(
        keys.map((_, at) => (at < 100 ? 'in a row' : 'in the log')),
      )
      const things = from.bucket('things')
      expect((await things.range({ limit: 500, ...patient })).entries).toHaveLength(keys.length)
      expect(await things.count(patient)).toBe(keys.length)
      expect(await things.count({ from: 'key', ...patient })).toBe(keys.length)
    }
    await expectLogged(cluster)
    await cluster.close().catch(() => {})
    const again = await Cluster.open(options)
    onTestFinished(() => again.close().catch(() => {}))
    await expectLogged(again)
  })

  test('a cluster that is closed after space was freed reopens with every write', async () => {
    const { Cluster, options, cluster, flag } = await fullAfterPuts(store)
    rmSync(flag)
    await cluster.close()
    const again = await Cluster.open(options)
    onTestFinished(() => again.close())
    expect(await read(again)).toEqual(all)
  })

  test.each(['shut down gracefully', 'killed'])(
    'a cluster that was %s serves reads when reopened on a full disk, and accepts writes once space is freed',
    async (end) => {
      const { Cluster, options, flag } = await plantedBuild(store)
      const child = spawn(process.execPath, [writer, JSON.stringify({ options, keys, end })], {
        stdio: 'inherit',
      })
      expect(await once(child, 'exit')).toEqual(end === 'killed' ? [null, 'SIGKILL'] : [0, null])
      writeFileSync(flag, '')

      const again = await Cluster.open(options)
      onTestFinished(() => again.close().catch(() => {}))
      const bucket = again.bucket('things')
      expect(statesOf(again)).toEqual(['full', 'full', 'full'])
      expect(await read(again)).toEqual(all)
      await expect(bucket.put('key 1', 'second')).rejects.toMatchObject({
        code: 'unavailable',
        outcome: 'refused',
      })
      rmSync(flag)
      await until('all nodes take writes', () => statesOf(again).every((state) => state === 'up'))
      expect(await read(again)).toEqual(all)
      await bucket.put('key 1', 'second', { w: 3, dw: 3 })
      await again.close()

      const last = await Cluster.open(options)
      onTestFinished(() => last.close())
      expect(await read(last)).toEqual(all.with(1, 'second'))
    },
  )
})
