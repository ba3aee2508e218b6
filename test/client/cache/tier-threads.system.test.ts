// Tests that a change waits for the writes that another thread has in the tier.

import { once } from 'node:events'
import { setTimeout as sleep } from 'node:timers/promises'
import { Worker } from 'node:worker_threads'
import { describe, expect, onTestFinished, test, vi } from 'vitest'
import { Cluster } from '../../../dist/index.js'
import { killHolderSync, sharedDirectory } from '../../processes/members.js'

const tagged = { tags: ['team'] }
const patiently = { interval: 10, timeout: 40_000 }

async function open(memory: 'socket' | undefined) {
  const dir = sharedDirectory()
  const shared = { lingerMs: 0, memory }
  const options = { dir, nodes: 1, threads: 0, partitions: 8, memory: 16 << 20, timeout: 60_000, shared }
  const cluster = await Cluster.open({ ...options, log: () => {} })
  onTestFinished(() => cluster.close())
  const writes: (() => void)[] = []
  const set = () => new Promise<void>((resolve) => writes.push(resolve))
  const cache = cluster.cache('rights', { tier: { get: async () => undefined, set, delete: async () => {} } })
  const worker = new Worker(new URL('./tier-changer.mjs', import.meta.url), { workerData: options })
  onTestFinished(async () => void (await worker.terminate()))
  await once(worker, 'message')
  const events: string[] = []
  worker.on('message', (event) => events.push(event))
  return {
    dir,
    cluster,
    cache,
    events,
    callThere: (...call: unknown[]) => worker.postMessage(call),
    /** Resolves to the function that ends this thread's write. */
    inTier: () => vi.waitUntil(() => writes.shift(), patiently),
    result: async () => {
      await vi.waitUntil(() => events.some((event) => event !== 'tier'), patiently)
      return events.splice(0)
    },
  }
}

describe.each([undefined, 'socket'] as const)('with shared.memory %s, another thread', (memory) => {
  test('changes a key in the tier only after a set or a load has written it', async () => {
    const { cache, events, callThere, inTier, result } = await open(memory)
    const writes = [(key) => cache.set(key, 1, tagged), (key) => cache.getOrSet(key, () => 1, tagged)]
    // A set may outlive a change that overlaps it, so each round has its own key.
    for (const [at, change] of [
      ['delete', 'key 0'],
      ['invalidate', 'team', 'gone'],
      ['clear'],
      ['set', 'key 3', 2],
    ].entries()) {
      const written = writes[at % 2](`key ${at}`)
      const end = await inTier()
      callThere(...change)
      await sleep(1_200)
      expect(events, String(change)).toEqual([])
      end()
      await written
      expect(await result()).toEqual(['tier', 'ok'])
    }
  }, 120_000)

  test('writes the value of a forced load to the tier after an earlier load has written its own', async () => {
    const { cache, events, callThere, inTier, result } = await open(memory)
    await cache.getOrSet('ann', () => 1)
    const end = await inTier()
    callThere('reload', 'ann')
    await sleep(600)
    expect(events).toEqual([])
    end()
    await vi.waitUntil(() => events.length === 2, patiently)
    expect((await result()).sort()).toEqual(['ok', 'tier'])
  }, 120_000)

  test("fails the key's changes while a write hangs, also under the next holder, and no others", async () => {
    const { dir, cluster, cache, callThere, inTier, result } = await open(memory)
    await cache.getOrSet('ann', () => 1, tagged)
    const end = await inTier()
    const { caches } = cluster.core.current
    killHolderSync(dir, () => true)
    await vi.waitUntil(() => cache.has('bob').then(() => cluster.core.current.caches !== caches), patiently)
    for (const change of [
      ['delete', 'bob'],
      ['invalidate', 'others'],
    ]) {
      callThere(...change)
      expect(await result()).toEqual(['tier', 'ok'])
    }
    callThere('delete', 'ann')
    expect(await result()).toEqual(['tier-failed'])
    callThere('delete', 'ann')
    end()
    expect(await result()).toEqual(['tier', 'ok'])
  }, 120_000)
})
