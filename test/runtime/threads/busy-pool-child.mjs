// Occupies libuv's pool, and meanwhile holds a lock and makes durable puts for at least `forMs`. Each of the
// pool's threads waits to open a named pipe, so a call that needs the pool can only time out.

import { execFileSync } from 'node:child_process'
import { open, openSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { Cluster } from '../../../dist/ringspun.js'

const { options, place, forMs } = JSON.parse(process.argv[2])
const patient = { timeout: 20_000 }
const pipe = join(place, 'pipe')
execFileSync('mkfifo', [pipe])
const cluster = await Cluster.open({ conflicts: 'siblings', ...options, dir: join(place, 'data'), log() {} })
const bucket = cluster.bucket('b', { conflicts: 'last-write-wins', dw: 3, w: 3 })
await bucket.put('first', 0, patient)

async function putWhileOccupied() {
  for (let at = 0; at < Number(process.env.UV_THREADPOOL_SIZE); at++) open(pipe, 'r', () => {})
  try {
    // Each of these calls first changes a metadata file.
    await cluster.bucket('new').put('first', 0, patient)
    await bucket.counter('first counter').add(1, patient)
    await cluster.setBucket('stock', { exact: true })
    await cluster.bucket('stock').put('first', 0, patient)
    // With `threads`, these values fill more than one log file.
    for (let at = 0; at < 100; at++) await bucket.put('large', 'x'.repeat(12_000), patient)
    for (const until = Date.now() + forMs; Date.now() < until; await sleep(100))
      await bucket.put(`key ${Date.now()}`, 1, patient)
  } finally {
    openSync(pipe, 'r+')
  }
}

await cluster.lock('lock', putWhileOccupied, patient)
await cluster.close()
process.stdout.write('done')
