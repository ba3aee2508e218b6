// What does a call through Keyv cost on a cache, on a bucket and on Redis? Compares the CPU time of the
// client plus its holder or server, including the work that a write leaves for later. Linux only. Each store
// has its own client process. A miss is a get, one turn of the event loop, and a set.
//
//     --rounds N    the number of rounds (default 5), in which the stores take turns
//     --calls N     the calls of each kind in a round (default 5,000)
//     --warm N      the calls of each kind before the first round (default 20,000)

import { checkOptions, UsageError, wholeNumber } from '../arguments.mjs'
import { alternate, table, temporaryDirectory } from '../tools.mjs'
import { startWorker } from '../worker-process.mjs'

const stores = ['cache', 'socket', 'bucket', 'redis']
/** The deletes remove the keys that the misses and sets have added. */
const operations = ['hit', 'miss', 'set', 'delete']

export async function run({ options, machine }) {
  checkOptions(options, ['rounds', 'calls', 'warm'])
  const rounds = wholeNumber('rounds', options.rounds ?? 5, 1)
  const calls = wholeNumber('calls', options.calls ?? 5_000, 1)
  const warm = wholeNumber('warm', options.warm ?? 20_000, 1)
  if (process.platform !== 'linux') throw new UsageError('this benchmark needs Linux')
  const { dir, remove } = temporaryDirectory()
  const script = new URL('./keyv-worker.mjs', import.meta.url)
  const workers = stores.map((store) => ({ store, ...startWorker(script) }))
  const rows = []
  try {
    for (const { store, call } of workers) {
      if (!(await call('open', store, dir))) throw new UsageError('this benchmark needs redis-server')
      for (const operation of operations) await call('run', operation, 16, warm)
    }
    for (const callers of [1, 64]) {
      const own = stores.map((store) => ({ store, callers }))
      for (const operation of operations) {
        const contestants = workers.map(({ call }) => ({ run: () => call('run', operation, callers, calls) }))
        for (const [at, { cpu }] of (await alternate(contestants, rounds)).entries()) own[at][operation] = cpu
      }
      rows.push(...own)
    }
  } finally {
    await Promise.all(workers.map(({ stop }) => stop()))
    remove()
  }
  console.log('CPU time per call, in microseconds\n')
  table(rows)
  return { rows, machine }
}
