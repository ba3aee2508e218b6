// Puts values one at a time into a cluster of three nodes, and reports each acknowledgement on standard
// output with a separate system call. Arguments: directory, dw, durability, number of puts.

import { writeSync } from 'node:fs'
import { Cluster } from '../../../dist/ringspun.js'

const [dir, dw, durability, count] = process.argv.slice(2)
const cluster = await Cluster.open({
  conflicts: 'siblings',
  dir,
  nodes: 3,
  n: 3,
  w: 3,
  dw: Number(dw),
  durability,
  partitions: 8,
  log: () => {},
})
const bucket = cluster.bucket('order')
for (let i = 1; i <= Number(count); i++) {
  await bucket.put(`key ${i % 4}`, Buffer.from(`<value ${i}>`))
  writeSync(1, `ACKNOWLEDGED ${i}\n`)
}
await cluster.close()
