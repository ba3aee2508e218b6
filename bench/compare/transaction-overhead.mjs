// What do past transactions and open loops cost other calls? Reads alternate between an exact bucket that has
// never had a transaction and one that has. Transactions alternate between no loop and 16 open loops on
// another bucket. `--memory socket` uses a holder process, whose CPU time is included.

import { readFileSync } from 'node:fs'
import { Cluster } from '../../dist/index.js'
import { alternate, diskDirectory, measure, priced, table } from '../tools.mjs'

const patient = { timeout: 120_000 }
const keysUpTo = (size) => Array.from({ length: size }, (_, i) => `key ${i}`)

export async function run({ seconds, options }) {
  const { memory, rounds = 7 } = options
  const { dir, remove } = diskDirectory(options.dir)
  const shared = memory && { shared: { lingerMs: 0, memory } }
  const cluster = await Cluster.open({ dir: `${dir}/data`, nodes: 3, log: () => {}, ...shared })
  const pids = shared ? [Number(readFileSync(`${dir}/data/processes/pid`, 'utf8'))] : []
  const time = (call) => priced(() => measure(call, 1, seconds / rounds), pids)
  const swap = (bucket) =>
    cluster.update(
      keysUpTo(2).map((key) => [bucket, key]),
      ([a, b]) => [b, a],
      patient,
    )
  const pairOf = async (size) => {
    const pair = ['never', 'once'].map((name) => cluster.bucket(`${name}-${size}`, { exact: true }))
    for (const bucket of pair)
      await bucket.putMany(
        keysUpTo(size).map((key, i) => [key, i]),
        patient,
      )
    await swap(pair[1])
    return pair
  }
  try {
    const [large, small, batch] = [await pairOf(10_000), await pairOf(20), keysUpTo(1_000)]
    const reads = (pair, read) => pair.map((bucket) => () => time(() => read(bucket)))
    const transact = () => time(() => swap(large[1]))
    const contests = {
      'count of 10,000 keys': reads(large, (bucket) => bucket.count(patient)),
      'getMany of 1,000 keys': reads(large, (bucket) => bucket.getMany(batch, patient)),
      'loop over 20 keys': reads(small, async (bucket) => {
        for await (const _ of bucket.entries(patient));
      }),
      'transaction beside 16 loops': [transact, () => besideLoops(small[1], transact)],
    }
    const rows = []
    for (const [call, runs] of Object.entries(contests)) {
      const [base, other] = await alternate(
        runs.map((each) => ({ run: each })),
        Number(rounds),
        1,
      )
      const ratios = { 'time ratio': base.perSecond / other.perSecond, 'CPU ratio': other.cpu / base.cpu }
      rows.push({ call, 'baseline ms': 1_000 / base.perSecond, ...ratios })
    }
    table(rows)
    return { rows }
  } finally {
    await cluster.close()
    remove()
  }
}

async function besideLoops(bucket, work) {
  const loops = Array.from({ length: 16 }, () => bucket.entries(patient))
  for (const loop of loops) await loop.next()
  return work().finally(() => Promise.all(loops.map((loop) => loop.return())))
}
