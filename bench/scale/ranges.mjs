// What do ranges cost, and what do indexes cost the writers? Fills a bucket with `--objects` keys (default a
// million) on three nodes with a directory, and builds its key order. It then alternates pages of ranges and
// scans, and puts into buckets with no list, a key order and an index, including their flush. It also
// measures the latency of puts, checks that eight writers find their last put (`--looks` ranges, default
// 100,000), and times the first range after a restart. `--memory` is in MiB. CPU time covers all threads of
// the process.

import { Cluster } from '../../dist/index.js'
import { diskDirectory, flushed, median, offer, table } from '../tools.mjs'

const chunk = 50_000
const writers = 8
const customers = 10_000
const indexes = { byCustomer: ['customer', 'date'] }
const keyOf = (i) => `order${String(i).padStart(9, '0')}`
const orderOf = (i) => ({ customer: `c${i % customers}`, date: i, note: 'x'.repeat(60) })
const ofWriter = (writer) => ({ index: 'byCustomer', equals: [`writer-${writer}`], reverse: true, limit: 1 })
/** A long timeout, so that a busy machine is not mistaken for a missing entry. */
const patientMs = 60_000
const ofCustomer = (i) => ({ index: 'byCustomer', equals: [`c${i % customers}`], reverse: true })

export async function run({ seconds, options }) {
  const objects = Number(options.objects ?? 1_000_000)
  const { dir, remove } = diskDirectory(options.dir)
  const settings = { dir, nodes: 3, dw: 0, conflicts: 'last-write-wins', log: () => {} }
  const memory = Number(options.memory ?? Math.min(4095, Math.max(256, Math.ceil(objects / 2000)))) * 2 ** 20
  const open = async () => {
    const cluster = await Cluster.open({ conflicts: 'siblings', ...settings, memory })
    return { cluster, orders: cluster.bucket('orders', { indexes }) }
  }
  try {
    let { cluster, orders } = await open()
    for (let at = 0; at < objects; at += chunk) {
      const entries = Array.from({ length: Math.min(chunk, objects - at) }, (_, i) => [
        keyOf(at + i),
        orderOf(at + i),
      ])
      await orders.putMany(entries, { w: 3, timeout: 600_000 })
    }
    await flushed(cluster)
    const making = {}
    for (const [name, first] of Object.entries({ keys: {}, index: ofCustomer(1) }))
      making[name] = await timeOf(() => orders.range({ ...first, limit: 1, timeout: 600_000 }))
    console.log(
      `first range by key: ${making.keys.toFixed(0)} ms, of an index: ${making.index.toFixed(0)} ms\n`,
    )
    const results = { making, pages: await pages(orders, objects), puts: await puts(cluster) }
    const latency = await offer((i) => orders.put(keyOf(i % objects), orderOf(i + 1)), 2_000, 5 * seconds, 1)
    console.log(`puts with full lists, 2,000 a second: p99 ${(latency.p99 / 1000).toFixed(1)} ms`)
    results.latency = latency
    results.looks = await look(orders, Number(options.looks ?? 100_000))
    await cluster.close()
    ;({ cluster, orders } = await open())
    results.restart = await afterRestart(orders, objects)
    await cluster.close()
    return results
  } finally {
    remove()
  }
}

async function timeOf(act) {
  const begun = performance.now()
  await act()
  return performance.now() - begun
}

/** Runs the contestants in turns, and prints the elapsed time and CPU time per operation. */
async function byTurns(contestants, rounds, count) {
  const all = Object.fromEntries(Object.keys(contestants).map((name) => [name, { ms: [], cpu: [] }]))
  for (let round = -1; round < rounds; round++) {
    for (const [name, act] of Object.entries(contestants)) {
      const before = process.cpuUsage()
      const ms = await timeOf(() => act(round + 1, count))
      const { user, system } = process.cpuUsage(before)
      // The first round is a warm-up.
      if (round < 0) continue
      all[name].ms.push(ms / count)
      all[name].cpu.push((user + system) / 1000 / count)
    }
  }
  const results = Object.entries(all).map(([name, { ms, cpu }]) => ({
    name,
    ms: median(ms),
    cpu: median(cpu),
  }))
  table(results.map(({ name, ms, cpu }) => ({ name, ms: ms.toFixed(4), 'CPU ms': cpu.toFixed(4) })))
  console.log()
  return results
}

function pages(orders, objects) {
  const each = (page) => async (round, count) => {
    for (let i = 0; i < count; i++) await page(Math.floor((((round * count + i) * 0.618) % 1) * objects))
  }
  let cursor
  return byTurns(
    {
      'scan, 100 keys': each(async () => {
        cursor = (await orders.scan({ limit: 100, cursor })).cursor
      }),
      'range, 100 keys': each((i) => orders.range({ from: keyOf(i), limit: 100 })),
      'range of an index, 100 values': each((i) => orders.range({ ...ofCustomer(i), limit: 100 })),
      'range, 100 keys without values': each((i) =>
        orders.range({ from: keyOf(i), limit: 100, values: false }),
      ),
    },
    9,
    300,
  )
}

async function puts(cluster) {
  const plain = cluster.bucket('plain')
  const keyed = cluster.bucket('keyed')
  const indexed = cluster.bucket('indexed', { indexes })
  const fill = (bucket) => async (round, count) => {
    const entries = Array.from({ length: count }, (_, i) => [keyOf(round * count + i), orderOf(i)])
    await bucket.putMany(entries, { w: 3, timeout: patientMs })
    await flushed(cluster)
  }
  await keyed.range()
  await indexed.range(ofCustomer(1))
  return byTurns(
    { 'put, no list': fill(plain), 'put, keys': fill(keyed), 'put, index': fill(indexed) },
    15,
    20_000,
  )
}

/**
 * Checks read-your-writes: each writer puts an order for its own customer, which a range must then return
 * first.
 */
async function look(orders, looks) {
  let missing = 0
  const write = async (writer) => {
    for (let i = 0; i < looks / writers; i++) {
      const order = { customer: ofWriter(writer).equals[0], date: i }
      await orders.put(`look-${writer}-${i % 100}`, order, { timeout: patientMs })
      const wanted = { ...ofWriter(writer), timeout: patientMs }
      const { entries } = await orders.range(wanted)
      if (entries[0]?.value.date !== i) missing++
    }
  }
  await Promise.all(Array.from({ length: writers }, (_, writer) => write(writer)))
  console.log(`${looks} looks of ${writers} writers for their last put: ${missing} missing or stale`)
  return { looks, missing }
}

async function afterRestart(orders, objects) {
  let isOver = false
  const gets = []
  const read = async () => {
    for (let i = 0; !isOver; i++) {
      gets.push(await timeOf(() => orders.get(keyOf((i * 7919) % objects))))
      await new Promise((resolve) => setTimeout(resolve, 5))
    }
  }
  const reading = read()
  const ms = await timeOf(() => orders.range({ ...ofCustomer(1), limit: 100, timeout: 600_000 }))
  isOver = true
  await reading
  gets.sort((a, b) => a - b)
  const p99 = gets[Math.floor(gets.length * 0.99)]
  console.log(
    `after a restart: the first range took ${ms.toFixed(0)} ms, gets meanwhile p99 ${p99.toFixed(1)} ms`,
  )
  return { ms, getsP99: p99 }
}
