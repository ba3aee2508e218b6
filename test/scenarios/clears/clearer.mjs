// Fills and clears a bucket in a loop until the process is killed. Prints a line after each step.

import { Cluster } from '../../../dist/ringspun.js'

const [dir, round] = process.argv.slice(2)
const cluster = await Cluster.open({
  conflicts: 'siblings',
  dir,
  nodes: 3,
  partitions: 16,
  memory: 32 * 1024 * 1024,
  log: () => {},
})
const bucket = cluster.bucket('carts')
for (let turn = 1; ; turn++) {
  const value = `${round}.${turn}`
  await bucket.putMany(Array.from({ length: 20 }, (_, i) => [`k${i}`, value]))
  process.stdout.write(`filled ${value}\n`)
  await bucket.clear()
  process.stdout.write(`cleared ${value}\n`)
}
