// Converts or drops a bucket, and kills its own process at the given step. Each call that changes a metadata
// file is a step, and so is each key that a conversion copies. Usage: DIR METHOD STEP

import fs from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'
import { Cluster } from '../../dist/ringspun.js'

const [dir, method, step] = process.argv.slice(2)
const cluster = await Cluster.open({ dir, memory: 32 * 1024 * 1024, log: () => {} })
let steps = 0
const reach = () => ++steps === Number(step) && process.kill(process.pid, 'SIGKILL')

for (const name of ['renameSync', 'writeFileSync']) {
  const real = fs[name]
  fs[name] = (...all) => {
    real(...all)
    // A copy of a file is written by name, and is only used to repair the original.
    if (name === 'renameSync' ? !/copy/.test(all[1]) : typeof all[0] === 'number') reach()
  }
}
syncBuiltinESMExports()
const { requests } = cluster.core.current
const sendRaw = requests.sendRaw.bind(requests)
requests.sendRaw = (message, deadline) =>
  sendRaw(message, deadline).finally(() => message.type === 'put' && reach())

await cluster.admin[method]('users')
if (method === 'dropBucket') cluster.bucket('users', { conflicts: 'last-write-wins' })
process.exit(0)
