// Four threads, or four node:cluster workers, request the same keys from one cache. Prints how often each key
// was loaded.
//
//     node one-cache.mjs threads
//     node one-cache.mjs workers DIR

import workers from 'node:cluster'
import { isMainThread, parentPort, Worker, workerData } from 'node:worker_threads'
import { Cluster } from 'ringspun'

const count = 4
const keys = Array.from({ length: 100 }, (_, number) => `key-${number}`)
const [, , way, dir] = process.argv

async function use(cluster) {
  const cache = cluster.cache('numbers')
  const loaded = []
  const load = (key) => async () => {
    loaded.push(key)
    return key.length
  }
  const values = await Promise.all(keys.map((key) => cache.getOrSet(key, load(key))))
  if (values.some((value, at) => value !== keys[at].length)) throw new Error('the cache has other values')
  await cluster.close()
  return loaded
}

function printLoads(all) {
  const times = keys.map((key) => all.flat().filter((each) => each === key).length)
  process.stdout.write(`${keys.length} keys, loaded ${Math.min(...times)} to ${Math.max(...times)} times\n`)
}

const answerOf = (unit) => new Promise((resolve) => unit.once('message', resolve))

if (!isMainThread) parentPort.postMessage(await use(await Cluster.attach(workerData)))
else if (way === 'threads') {
  const cluster = await Cluster.open({ nodes: 3, partitions: 16 })
  const threads = Array.from({ length: count }, () => {
    return new Worker(new URL(import.meta.url), { workerData: cluster.handle() })
  })
  printLoads(await Promise.all(threads.map(answerOf)))
  await cluster.close()
} else if (workers.isPrimary) {
  // The cache is lost when its last process closes it, so no worker starts until all have opened it.
  const forked = Array.from({ length: count }, () => workers.fork())
  await Promise.all(forked.map(answerOf))
  for (const worker of forked) worker.send('start')
  printLoads(await Promise.all(forked.map(answerOf)))
} else {
  const cluster = await Cluster.open({ dir, durability: 'memory', shared: { lingerMs: 0 }, partitions: 16 })
  process.send('open')
  await answerOf(process)
  process.send(await use(cluster), () => process.exit())
}
