// What does cache-aside cost when requests arrive one at a time, and some miss? Compares `getOrSet` in
// a shared cluster with GET and SET in Redis, by latency and by the CPU time of the client plus its holder or
// server. Linux only. Each store has its own client process, and a full cache that evicts. The stores take
// turns for `--rounds` rounds (default 3) of `--seconds` in total per row, at `--rate` requests per second
// (500), after `--warm` requests (34,000). The CPU time of the same loop without a cache is subtracted.
// The last row of each value compares `set` with SET, for new keys.
// `--only` selects the transports, memory and socket.

import { checkOptions, selectNames, UsageError, wholeNumber } from '../arguments.mjs'
import { alternate, table, temporaryDirectory } from '../tools.mjs'
import { startWorker } from '../worker-process.mjs'

const values = ['row', 'document']
const hitPercents = [100, 80, 0]
const workloads = [...hitPercents.map((hits) => ({ method: 'getOrSet', hits })), { method: 'set', hits: 0 }]

export async function run({ seconds, options }) {
  checkOptions(options, ['seconds', 'rounds', 'rate', 'warm', 'only'])
  const rounds = wholeNumber('rounds', options.rounds ?? 3, 1)
  const rate = wholeNumber('rate', options.rate ?? 500, 1)
  const warm = wholeNumber('warm', options.warm ?? 34_000, 0)
  const transports = selectNames(['memory', 'socket'], options.only)
  if (process.platform !== 'linux') throw new UsageError('this benchmark needs Linux')
  const count = Math.ceil((rate * seconds) / rounds)
  const { dir, remove } = temporaryDirectory()
  const script = new URL('./cache-aside-worker.mjs', import.meta.url)
  const workers = ['none', 'redis', ...transports].map((store) => ({ store, ...startWorker(script) }))
  const rows = []
  try {
    for (const { store, call } of workers)
      if (!(await call('open', store, dir))) throw new UsageError('this benchmark needs redis-server')
    for (const value of values) {
      for (const { call } of workers) await call('warm', value, value === values[0] ? warm : warm / 6)
      for (const { method, hits } of workloads) {
        const contestants = workers.map(({ store, call }) => ({
          store,
          run: () => call('run', method, hits, count, rate),
        }))
        const [none, ...stores] = await alternate(contestants, rounds)
        for (const { store, cpu, p50, hitPercent } of stores)
          rows.push({
            value,
            store,
            call: method,
            'hits %': hitPercent,
            'CPU µs': cpu - none.cpu,
            'median µs': p50,
          })
      }
    }
  } finally {
    await Promise.all(workers.map(({ stop }) => stop()))
    remove()
  }
  const breakEven = values.flatMap((value) => {
    const of = (store) =>
      rows.filter((row) => row.value === value && row.store === store && row.call !== 'set')
    return transports.map((store) => ({ value, store, 'break-even': breakEvenOf(of(store), of('redis')) }))
  })
  table(rows)
  console.log()
  table(breakEven)
  return { rows, breakEven }
}

/** Interpolates the hit ratio below which Redis takes less CPU time. */
function breakEvenOf(own, redis) {
  const excess = own.map((row, at) => row['CPU µs'] - redis[at]['CPU µs'])
  const at = excess.findIndex((each) => each > 0)
  if (at <= 0) return at === 0 ? 'never' : '0%'
  const share = excess[at - 1] / (excess[at - 1] - excess[at])
  return `${Math.round(hitPercents[at - 1] - share * (hitPercents[at - 1] - hitPercents[at]))}%`
}
