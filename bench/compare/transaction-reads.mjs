// What do ranges cost in a bucket with transactions? The same reads alternate between an exact bucket that
// has never had a transaction, one that has but is quiet, and one with four transactions always in flight.
// Each has `--keys` accounts (default 20,000) and an index on their balances. Iterations check the total.

import { strict as assert } from 'node:assert'
import { Cluster } from '../../dist/index.js'
import { alternate, diskDirectory, measure, priced, table } from '../tools.mjs'

const patient = { timeout: 120_000 }
const byBalance = { ...patient, index: 'balance' }

export async function run({ seconds, options }) {
  const [size, rounds] = [Number(options.keys ?? 20_000), Number(options.rounds ?? 3)]
  const { dir, remove } = diskDirectory(options.dir)
  const cluster = await Cluster.open({ dir: `${dir}/data`, nodes: 3, log: () => {} })
  try {
    const [plain, bank] = [await fill(cluster, 'plain', size), await fill(cluster, 'bank', size)]
    let transfers = 0
    const transfer = () => {
      const keys = [0, size / 2].map((offset) => [bank, `key ${Math.floor(transfers + offset) % size}`])
      transfers++
      return cluster.update(
        keys,
        ([a, b]) => [{ balance: a.balance + 999 }, { balance: b.balance - 999 }],
        patient,
      )
    }
    await transfer()
    const pages = (inFlight) => (bucket) =>
      measure((i) => bucket.range({ ...byBalance, from: i % size, limit: 20 }), inFlight, seconds / rounds)
    const reads = {
      'pages of 20, 1 in flight': pages(1),
      'pages of 20, 64 in flight': pages(64),
      'entries of an iteration': (bucket) => iterate(bucket, size),
    }
    const rows = []
    for (const [name, read] of Object.entries(reads)) {
      const runs = [() => read(plain), () => read(bank), () => beside(transfer, () => read(bank))]
      const results = await alternate(
        runs.map((each) => ({ run: () => priced(each) })),
        rounds,
        1,
      )
      const [never, quiet, busy] = results.map(({ perSecond }) => perSecond)
      rows.push({ 'per second': name, 'no transactions': never, quiet, busy })
    }
    table(rows)
    return { rows }
  } finally {
    await cluster.close()
    remove()
  }
}

async function fill(cluster, name, size) {
  const bucket = cluster.bucket(name, { exact: true, indexes: { balance: ['balance'] } })
  const entries = Array.from({ length: size }, (_, i) => [`key ${i}`, { balance: i }])
  for (let at = 0; at < size; at += 1_000) await bucket.putMany(entries.slice(at, at + 1_000), patient)
  return bucket
}

async function iterate(bucket, size) {
  const start = performance.now()
  let [count, total] = [0, 0]
  for await (const { value } of bucket.range(byBalance)) {
    count++
    total += value.balance
  }
  assert.deepEqual([count, total], [size, (size * (size - 1)) / 2])
  return { count, perSecond: (1_000 * size) / (performance.now() - start) }
}

async function beside(write, read) {
  let isOver = false
  const writers = Array.from({ length: 4 }, async () => {
    while (!isOver) await write()
  })
  const [result] = await Promise.all([
    read().finally(() => {
      isOver = true
    }),
    ...writers,
  ])
  return result
}
