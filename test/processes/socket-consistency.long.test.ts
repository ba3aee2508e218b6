// Three socket clients use an exact bucket and an ordinary one, while their holder is stopped and killed.

import { expect, it, onTestFinished, vi } from 'vitest'
import { seededRandom } from '../../dist/base/random.js'
import type { Cluster } from '../../dist/index.js'
import { openSmall } from '../client/helpers.js'
import { type Caller, Workload } from '../replication/exact/workload.js'
import { seeds } from '../support/runs.js'
import { killHolder, nextHolder, sharedDirectory } from './members.js'

function callerOf(cluster: Cluster): Caller {
  const bucket = cluster.bucket<number>('registers', { exact: true })
  const calls = {
    get: (key) => bucket.get(key),
    put: (key, value, how) => bucket.put(key, value, how),
    delete: (key, how) => bucket.delete(key, how),
    add: (key) => bucket.counter(key).add(1),
    update: async (key) => (await bucket.update(key, (count = 0) => count + 1)).value,
  }
  return {
    call: (method, ...args) =>
      calls[method](...args).then(
        (result) => ({ result }),
        (error) => ({ error }),
      ),
  }
}

/** Returns a step in which one client writes a key, and another must then read that value. */
function writeThenRead(writer: Cluster, reader: Cluster, key: string): () => Promise<void> {
  const [written, read] = [writer, reader].map((each) =>
    each.bucket('plain', { conflicts: 'last-write-wins' }),
  )
  let version = 0
  return async () => {
    const result = await written
      .put(key, ++version)
      .catch(({ code }) => void expect(code).toBe('coordinator-lost'))
    if (result !== undefined) expect((await read.get(key)).value).toBe(version)
  }
}

it.each(seeds(1, 1))(
  'socket clients stay linearizable, and read no stale value, while the holder changes (seed %i)',
  { timeout: 600_000 },
  async (seed) => {
    const given = { dir: sharedDirectory(), shared: { lingerMs: 0, memory: 'socket' } }
    // Handles with different timeouts have separate sockets.
    const clusters = await Promise.all([0, 1, 2].map((at) => openSmall({ ...given, timeout: 60_000 + at })))
    const callers = clusters.map(callerOf)
    const load = new Workload(seededRandom(seed))
    let isRunning = true
    const repeat = async (step: () => Promise<unknown>) => {
      while (isRunning) await step()
    }
    const loops = callers.flatMap((caller, at) => [
      ...Array.from({ length: 3 }, () => repeat(() => load.register(caller))),
      repeat(() => load.increment(caller, 'add').then(() => load.increment(caller, 'update'))),
      repeat(writeThenRead(clusters[at], clusters[(at + 1) % 3], `key ${at}`)),
    ])
    const stop = () => {
      isRunning = false
      return Promise.all(loops)
    }
    onTestFinished(() => void stop().catch(() => {}))
    const progress = (goal = load.total + 400) =>
      Promise.race([vi.waitFor(() => expect(load.total).toBeGreaterThan(goal), 120_000), ...loops])
    for (const signal of ['SIGINT', 'SIGKILL'] as const) {
      await progress()
      await nextHolder(given.dir, await killHolder(given.dir, signal))
    }
    await progress()
    await stop()
    await load.finish(callers[0])
    expect(load.problems()).toEqual([])
  },
)
