// What does one write at a time cost? A loop awaits each write of 100 bytes. The benchmark compares durable
// puts with Redis, SQLite and lmdb, and `cache.set` with a Redis that has no log. ringspun runs its three
// nodes on three threads, and on one. Each store has its own process, and the stores take turns.
//
// "New" covers the first 2,000 writes of a process, during which V8 is still compiling. "Warm" follows after
// 20,000 more. Each figure is the median of its rounds.

import { mkdirSync } from 'node:fs'
import { checkOptions } from '../arguments.mjs'
import { alternate, diskDirectory, table } from '../tools.mjs'
import { startWorker } from '../worker-process.mjs'

const script = new URL('serial-worker.mjs', import.meta.url)
const warmUpWrites = 20_000
const ringspun = [3, 1].map((threads) => ({ store: 'ringspun', threads }))
const contestants = [
  ...[...ringspun, { store: 'Redis' }, { store: 'SQLite' }, { store: 'lmdb' }],
  ...[...ringspun, { store: 'Redis' }].map((contestant) => ({ ...contestant, isCache: true })),
]

export async function run({ options }) {
  checkOptions(options, ['dir'])
  const { dir, remove } = diskDirectory(options.dir)
  const workers = []
  try {
    const running = []
    for (const [at, contestant] of contestants.entries()) {
      const worker = startWorker(script)
      workers.push(worker)
      mkdirSync(`${dir}/${at}`)
      if (await worker.call('open', `${dir}/${at}`, contestant)) running.push({ ...contestant, worker })
    }
    const measure = (writes, rounds) =>
      alternate(
        running.map(({ worker }) => ({ run: () => worker.call('write', writes) })),
        rounds,
      )
    const fresh = await measure(2_000, 1)
    await Promise.all(running.map(({ worker }) => worker.call('write', warmUpWrites)))
    const warm = await measure(1_000, 7)
    const results = running.map(({ store, threads, isCache }, at) => ({
      write: isCache ? 'cache set' : 'durable put',
      store: threads === undefined ? store : `${store}, threads: ${threads}`,
      'new p50': fresh[at].p50,
      'new CPU': fresh[at].cpu,
      'warm p50': warm[at].p50,
      'warm CPU': warm[at].cpu,
    }))
    table(results)
    return results
  } finally {
    await Promise.all(workers.map((worker) => worker.stop()))
    remove()
  }
}
