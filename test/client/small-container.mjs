// Runs a cluster with default sizes while Node.js reports 16 cores and a limit of 512 MiB. No real limit is
// set. Prints its measurements as JSON.
//
// Usage: small-container.mjs DIR VALUES

import { randomBytes } from 'node:crypto'
import { syncBuiltinESMExports } from 'node:module'
import os from 'node:os'

os.availableParallelism = () => 16
process.constrainedMemory = () => 512 * 2 ** 20
syncBuiltinESMExports()
const { Cluster } = await import('../../dist/ringspun.js')

const [dir, values] = process.argv.slice(2)
const cluster = await Cluster.open({ dir, log: () => {} })
const bucket = cluster.bucket('pages', { conflicts: 'last-write-wins' })
const value = randomBytes(50_000)
let next = 0
const write = async () => {
  while (next < Number(values)) await bucket.put(`k${next++}`, value, { timeout: 60_000 })
}
await Promise.all(Array.from({ length: 16 }, write))
// A budget may assume half of the container's memory, even though the nodes have less.
await cluster.cache('large', { memory: 190 * 2 ** 20 }).getOrSet('k', () => 1)
const { value: kept } = await bucket.get('kept', { timeout: 60_000 })
await cluster.close()
const peakMiB = process.resourceUsage().maxRSS / 1024
process.stdout.write(JSON.stringify({ nodes: cluster.options.nodes, kept, peakMiB }))
