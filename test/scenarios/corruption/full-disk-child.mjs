// Writes the given keys, and then shuts down gracefully or kills its own process.

import { Cluster } from '../../../dist/ringspun.js'

const { options, keys, end } = JSON.parse(process.argv[2])
const cluster = await Cluster.open({ conflicts: 'siblings', ...options, log: () => {} })
await Promise.all(
  keys.map((key) => cluster.bucket('things').put(key, `first of ${key}`, { timeout: 60_000 })),
)
if (end === 'killed') process.kill(process.pid, 'SIGKILL')
await cluster.close()
