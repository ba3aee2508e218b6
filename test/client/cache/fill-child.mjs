// Writes a million entries to a 64 MiB cache, and prints the process's memory usage once the cache is full
// and again at the end.

import { Cluster } from '../../../dist/ringspun.js'

const entries = 1_000_000
const cluster = await Cluster.open({ nodes: 3, log: () => {} })
const cache = cluster.cache('articles', { memory: 64 * 1024 * 1024, ttl: 86_400_000 })
const seen = []
for (let i = 0; i < entries;) {
  const sets = []
  for (let j = 0; j < 500; j++, i++) sets.push(cache.set(`article ${i}`, `text ${i} `.padEnd(100, 'x')))
  await Promise.all(sets)
  if (i !== entries * 0.4 && i !== entries) continue
  // The statistics are an estimate while the nodes drain a long backlog. A listing waits for that drain.
  await cluster.storedBucket('@cache:articles', {}).count({ timeout: 60_000 })
  seen.push({ resident: process.memoryUsage().rss, ...cache.stats() })
}
await cluster.close()
process.stdout.write(JSON.stringify(seen))
