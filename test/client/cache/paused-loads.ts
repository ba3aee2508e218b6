// The scenario of a thread that pauses while it stores its loads (paused-loader.mjs).

import { once } from 'node:events'
import { Worker } from 'node:worker_threads'
import { expect, onTestFinished } from 'vitest'
import { type Cache, Cluster } from '../../../dist/index.js'
import { openCaches } from './paused-caches.mjs'

const keys = Array.from({ length: 24 }, (_, at) => String(at))

/** Changes every key during the pause, and checks that no old result returns, even after a restart. */
export async function changeDuringPause(
  change: 'delete' | 'set',
  dir: string,
  shared?: object,
): Promise<void> {
  const options = {
    dir,
    nodes: 1,
    partitions: 8,
    memory: 16 << 20,
    ...(shared ? { shared } : { threads: 0 }),
  }
  const open = async () => {
    const cluster = await Cluster.open({ ...options, log: () => {} })
    onTestFinished(() => cluster.close())
    return { cluster, caches: Object.values<Cache<number>>(openCaches(cluster, tierValues)) }
  }
  const forAll = <R>(caches: Cache<number>[], call: (cache: Cache<number>, key: string) => Promise<R>) =>
    Promise.all(caches.flatMap((cache) => keys.map((key) => call(cache, key))))
  const gate = new Int32Array(new SharedArrayBuffer(4))
  const tierValues = new Int32Array(new SharedArrayBuffer(4 * keys.length))
  const { cluster, caches } = await open()
  const access = shared ? { shared: options } : { handle: cluster.handle() }
  const workerData = { ...access, keys, gate, tierValues }
  const worker = new Worker(new URL('./paused-loader.mjs', import.meta.url), { workerData })
  onTestFinished(async () => void (await worker.terminate()))
  await once(worker, 'message')

  await forAll<unknown>(caches, (cache, key) => (change === 'set' ? cache.set(key, 2) : cache.delete(key)))
  const during = await forAll(caches, (cache, key) => cache.get(key))
  expect(during).not.toContain(1)
  // Two keys can share a fence, which costs one of them its value.
  if (change === 'set') expect(during.filter((value) => value !== 2).length).toBeLessThan(4)
  Atomics.store(gate, 0, 1)
  Atomics.notify(gate, 0)
  await once(worker, 'exit')
  expect(await forAll(caches, (cache, key) => cache.get(key))).not.toContain(1)
  expect(await forAll(caches.slice(-1), (cache, key) => cache.getOrSet(key, () => 2))).not.toContain(1)
  await cluster.close()
  expect(await forAll((await open()).caches, (cache, key) => cache.get(key))).not.toContain(1)
}
