// Races loads against invalidations, with threads that read, load and invalidate the same keys in random
// order (racer.mjs).

import { once } from 'node:events'
import { Worker } from 'node:worker_threads'
import { until } from '../../runtime/threads/cluster-helpers.js'
import { accessTo, type Target } from './callers.js'

const threads = 4

/**
 * Runs one schedule per key, and returns the violations. With `refreshes`, all values are stale and are
 * reloaded in the background. `fault` is called once the first keys have been invalidated.
 */
export async function race(
  cluster: Target,
  keys: number,
  seed: number,
  refreshes = false,
  fault?: () => Promise<void>,
): Promise<{ faults: string[]; loads: number }> {
  const shared = { versions: new SharedArrayBuffer(keys * 4), floors: new SharedArrayBuffer(keys * 4) }
  const workers = Array.from({ length: threads }, (_, thread) => {
    const workerData = {
      ...accessTo(cluster),
      ...shared,
      seed: seed * threads + thread,
      keys,
      steps: 8,
      refreshes,
    }
    return new Worker(new URL('./racer.mjs', import.meta.url), { workerData })
  })
  await Promise.all(workers.map((worker) => once(worker, 'message')))
  const ends = workers.map((worker) => once(worker, 'message'))
  for (const worker of workers) worker.postMessage('go')
  if (fault !== undefined) {
    await until('a key was invalidated', () => new Int32Array(shared.floors).some((floor) => floor > 0))
    await fault()
  }
  const results = (await Promise.all(ends)).map(([result]) => result as { faults: string[]; loads: number })
  await Promise.all(workers.map((worker) => worker.terminate()))
  return {
    faults: results.flatMap(({ faults }) => faults),
    loads: results.reduce((sum, { loads }) => sum + loads, 0),
  }
}
