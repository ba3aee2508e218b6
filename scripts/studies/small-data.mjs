// Do memory and disk follow the live data? A small application keeps about 2 MB alive while it overwrites,
// deletes and expires keys, at 200 operations per second. Every minute, this prints the resident memory of
// the process that has the nodes and the allocated size of the directory, each the peak of that minute.
//
//     npm run build && node scripts/studies/small-data.mjs MINUTES [OPTIONS OF Cluster.open AS JSON]

import { mkdtempSync, readdirSync, readFileSync, rmSync, statSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout } from 'node:timers/promises'
import { Cluster } from '../../dist/ringspun.js'

const minutes = Number(process.argv[2] ?? 60)
const options = JSON.parse(process.argv[3] ?? '{}')
const dir = mkdtempSync(join(tmpdir(), 'ringspun-small-'))
const cluster = await Cluster.open({ dir, nodes: 3, conflicts: 'last-write-wins', ...options })
const pid = options.shared
  ? Number.parseInt(readFileSync(join(dir, 'processes', 'pid'), 'utf8'), 10)
  : process.pid

const users = cluster.bucket('users', { indexes: { byCity: ['city'] } })
const sessions = cluster.bucket('sessions', { ttl: 30_000 })
const orders = cluster.bucket('orders')
const accounts = cluster.bucket('accounts', { exact: true })
const pages = cluster.cache('pages', { ttl: 20_000 })
const text = 'x'.repeat(250)
const patient = { timeout: 60_000 }
const pair = (at) => [at, at + 1].map((number) => [accounts, `account-${number % 100}`])

/** For each operation, how often it runs per second. */
const mix = [
  [59, (at) => users.get(`user-${(at * 7) % 5_000}`, patient)],
  [50, (at) => pages.getOrSet(`page-${at % 500}`, () => text)],
  [30, (at) => users.put(`user-${at % 5_000}`, { city: at % 97, text }, patient)],
  [20, (at) => sessions.put(`session-${at}`, text, patient)],
  [15, (at) => orders.put(`order-${at + 1_000}`, text, patient)],
  [15, (at) => orders.delete(`order-${at}`, patient)],
  [10, (at) => accounts.counter(`visits-${at % 100}`).add(1, patient)],
  [1, (at) => cluster.update(pair(at), ([from = 0, to = 0]) => [from - 1, to + 1], patient)],
]

const residentMB = () => (/VmRSS:\s*(\d+)/.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))[1] * 1024) / 1e6
const blocksOf = (name) => statSync(join(dir, name), { throwIfNoEntry: false })?.blocks ?? 0
const diskMB = () =>
  (readdirSync(dir, { recursive: true }).reduce((sum, name) => sum + blocksOf(name), 0) * 512) / 1e6

const startedAt = performance.now()
for (let minute = 0; minute < minutes; minute++) {
  const peak = { residentMB: 0, diskMB: 0 }
  for (let second = minute * 60; second < (minute + 1) * 60; second++) {
    await Promise.all(
      mix.flatMap(([length, run]) => Array.from({ length }, (_, at) => run(second * length + at))),
    )
    await setTimeout(Math.max(0, startedAt + (second + 1) * 1_000 - performance.now()))
    peak.residentMB = Math.max(peak.residentMB, Math.round(residentMB()))
    peak.diskMB = Math.max(peak.diskMB, Math.round(diskMB()))
  }
  const [{ objects, bufferBytes }] = cluster.status().nodes
  console.log(JSON.stringify({ minute: minute + 1, ...peak, objects, bufferBytes }))
}
await cluster.close()
rmSync(dir, { recursive: true, maxRetries: 20 })
