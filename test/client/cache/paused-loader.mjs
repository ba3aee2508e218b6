// A thread whose loaders return one microtask apart, and which then blocks until the test resumes it. The
// pause thus finds a load at every step of storing its result.

import { setImmediate } from 'node:timers/promises'
import { parentPort, workerData } from 'node:worker_threads'
import { Cluster } from '../../../dist/index.js'
import { openCaches } from './paused-caches.mjs'

const { handle, shared, keys, gate, tierValues } = workerData
const cluster = await (handle ? Cluster.attach(handle) : Cluster.open({ ...shared, log: () => {} }))
const caches = Object.entries(openCaches(cluster, tierValues))
const finishers = keys.map(() => [])
const loads = keys.flatMap((key, at) =>
  caches.map(([name, cache]) => {
    const load = async () => {
      await new Promise((resolve) => finishers[at].push(resolve))
      if (name === 'failing') throw new Error('an old failure')
      return 1
    }
    return cache.getOrSet(key, load).catch(() => {})
  }),
)
while (finishers.flat().length < loads.length) await setImmediate()
for (const [at, some] of finishers.entries()) {
  for (const finish of some) finish()
  // A socket client sends its requests when the event loop turns.
  await (shared && at < 4 ? setImmediate() : undefined)
}
parentPort.postMessage('paused')
Atomics.wait(gate, 0, 0)
await Promise.all(loads)
await cluster.close()
