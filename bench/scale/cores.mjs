// Which thread would saturate first on more cores? Measures the CPU time per operation in each kind of
// thread, with one client thread and three nodes. Needs Linux.

import { readFileSync } from 'node:fs'
import { Cluster } from '../../dist/index.js'
import { clientAndOthers, rate, table, temporaryDirectory, threadCosts, threadTimes } from '../tools.mjs'

const nodes = 3
const warmUpSeconds = 10
const keys = Array.from({ length: 10_000 }, (_, at) => `user${at}`)
const value = Buffer.alloc(100, 'x')

export async function run({ seconds }) {
  const { dir, remove } = temporaryDirectory()
  const earlier = threadTimes()
  const cluster = await Cluster.open({ dir, nodes, log: () => {} })
  const latest = cluster.bucket('latest', { conflicts: 'last-write-wins' })
  const exact = cluster.bucket('exact', { exact: true })
  const operations = {
    'durable put': (at) => latest.put(keys[at % keys.length], value),
    'exact update': (at) => exact.update(keys[at % keys.length], (count = 0) => count + 1),
  }
  const results = []
  try {
    for (const [operation, call] of Object.entries(operations)) {
      await rate(call, 64, warmUpSeconds)
      const cost = await measure(call, seconds, earlier)
      results.push({ operation, ...cost })
    }
  } finally {
    await cluster.close()
    remove()
  }
  table(results)
  return results
}

/** Returns microseconds per operation. `earlier` has the threads that existed before the cluster. */
async function measure(call, seconds, earlier) {
  const before = threadTimes()
  let count = 0
  await rate(() => call(count++), 64, seconds)
  const spent = threadCosts(before, threadTimes(), count)
  const isOfRocksDB = (task) => readFileSync(`/proc/self/task/${task}/comm`, 'utf8').startsWith('rocksdb')
  const busiest = spent
    .filter(([task]) => !earlier.has(task) && !isOfRocksDB(task))
    .sort((a, b) => b[1] - a[1])
  const { client, others } = clientAndOthers(spent)
  const ofNodes = busiest.slice(0, nodes).reduce((total, [, micros]) => total + micros, 0)
  return { client, nodes: ofNodes, busiestNode: busiest[0][1], others: others - ofNodes }
}
