// Opens a corrupt directory with its nodes in this thread, and waits for the repair. The process kills itself
// before its nth rename or fsync, or pretends that the disk is nearly full if `step` is 'full'.

import fs from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'
import { setTimeout as pause } from 'node:timers/promises'

const { options, step } = JSON.parse(process.argv[2])
let steps = 0
for (const name of ['renameSync', 'fsyncSync', 'fsync', 'fdatasync']) {
  const original = fs[name]
  fs[name] = (...given) => {
    if (++steps === step) process.kill(process.pid, 'SIGKILL')
    return original(...given)
  }
}
if (step === 'full') fs.statfsSync = () => ({ bavail: 100, bsize: 4096 })
syncBuiltinESMExports()

const { Cluster } = await import('../../../dist/index.js')
const cluster = await Cluster.open({ ...options, log() {} })
while (cluster.machine.repairs.ledger.record.repairs.length > 0) await pause(5)
process.stdout.write(String(steps))
await cluster.close()
