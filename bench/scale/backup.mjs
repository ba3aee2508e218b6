// How much does a backup slow requests down, and what does it cost? Fills a bucket with `--objects` keys
// (default a million) of 90 bytes, on three nodes with a directory. Gets and puts then arrive at a steady
// rate (`--rate`, default 1,000 per second) for `--seconds`, alternately without a backup and during
// back-to-back backups.

import { createWriteStream, statSync } from 'node:fs'
import { Cluster } from '../../dist/index.js'
import { alternate, diskDirectory, flushed, offer, ratio, ratioText, table } from '../tools.mjs'

const objectOf = (i) => ({
  id: i,
  name: `user ${i}`,
  city: ['Oslo', 'Rome', 'Lima'][i % 3],
  visits: i % 97,
  since: 1_700_000_000 + i,
})
const chunk = 50_000
const rounds = 5

export async function run({ seconds, options }) {
  const objects = Number(options.objects ?? 1_000_000)
  const perSecond = Number(options.rate ?? 1_000)
  const { dir, remove } = diskDirectory(options.dir)
  const cluster = await Cluster.open({ dir: `${dir}/data`, nodes: 3, log: () => {} })
  try {
    const bucket = cluster.bucket('backed-up', { conflicts: 'last-write-wins' })
    for (let at = 0; at < objects; at += chunk) {
      const count = Math.min(chunk, objects - at)
      const entries = Array.from({ length: count }, (_, i) => [`user${at + i}`, objectOf(at + i)])
      await bucket.putMany(entries, { dw: 0, timeout: 600_000 })
    }
    await flushed(cluster)
    const file = `${dir}/bench.rsb`
    const once = await oneBackup(cluster, file)
    const ask = {
      get: (i) => bucket.get(`user${(i * 7919) % objects}`),
      put: (i) => bucket.put(`user${(i * 7919) % objects}`, objectOf(i)),
    }
    const contestants = Object.keys(ask).flatMap((operation) => {
      const quiet = () => offer(ask[operation], perSecond, seconds, 1)
      return [
        { operation, backup: 'none', run: quiet },
        { operation, backup: 'under way', run: () => during(cluster, file, quiet) },
      ]
    })
    const found = await alternate(contestants, rounds, 1)
    const micros = (each) => each.toFixed(0)
    table(
      found.map((each, at) => ({
        operation: each.operation,
        backup: each.backup,
        'p50 µs': micros(each.p50),
        'p99 µs': micros(each.p99),
        'p99 vs no backup': at % 2 === 0 ? '' : ratioText(ratio(each, found[at - 1], 'p99')),
      })),
    )
    return { once, found }
  } finally {
    await cluster.close()
    remove()
  }
}

async function oneBackup(cluster, file) {
  globalThis.gc?.()
  const before = process.memoryUsage().rss
  let most = before
  const timer = setInterval(() => {
    most = Math.max(most, process.memoryUsage().rss)
  }, 50)
  const processor = process.cpuUsage()
  const { keys, ms } = await cluster.admin.backup(createWriteStream(file))
  clearInterval(timer)
  const { user, system } = process.cpuUsage(processor)
  const mebibytes = (bytes) => Math.round(bytes / 2 ** 20)
  const once = {
    keys,
    seconds: ms / 1000,
    'processor seconds': (user + system) / 1e6,
    'MiB of the file': mebibytes(statSync(file).size),
    'MiB of memory more': mebibytes(most - before),
  }
  table([once])
  console.log()
  return once
}

/** Runs backups back to back until the requests have finished. */
async function during(cluster, file, requests) {
  let isOver = false
  const backups = (async () => {
    while (!isOver) await cluster.admin.backup(createWriteStream(file))
  })()
  const found = await requests()
  isOver = true
  await backups
  return found
}
