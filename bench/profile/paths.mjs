// What does each fast path gain? Switches them off in turn, in a patched copy of the build, and compares many
// short rounds on one cluster. The rows for "none" compare the code with itself, and thus show the noise.
//
// (n, r, w) = (3, 2, 2), with values of 100 bytes and uniformly drawn keys. `--keys` sets their number
// (default 1,000,000), `--rounds` the rounds per workload (50), and `--only REGEXP` selects workloads. The
// workload "restart" has a cluster of its own, with a tenth of the keys.

import { setTimeout as sleep } from 'node:timers/promises'
import { pathToFileURL } from 'node:url'
import { randomBelow, seededRandom, shuffled } from '../../dist/base/random.js'
import { copyBuild, plant } from '../../scripts/copy-build.mjs'
import { alternate, diskDirectory, flushed, median, priced, ratio, table } from '../tools.mjs'
import { switchOff } from './paths-worker.mjs'

const value = Buffer.alloc(100, 'x')
const roundMs = 50
const warmUpRounds = 6
const random = seededRandom(1)
const keyOf = (at) => `user${at}`

export async function run({ options }) {
  const keys = Number(options.keys ?? 1_000_000)
  const only = new RegExp(options.only ?? '')
  const { dir, remove } = diskDirectory(options.dir)
  try {
    const dist = copyBuild(dir)
    await plant(dist, new URL('paths-worker.mjs', import.meta.url).href)
    const { Cluster } = await import(pathToFileURL(`${dist}/index.js`).href)
    const settings = { nodes: 3, memory: 2 ** 29, conflicts: 'last-write-wins', timeout: 60_000, log() {} }
    const open = (name) => Cluster.open({ dir: `${dir}/${name}`, ...settings })
    const chosen = workloadsOf(keys).filter(([name]) => only.test(name))
    const results = {}
    if (chosen.length > 0) results.requests = await requests(open, keys, chosen, Number(options.rounds ?? 50))
    if (only.test('restart')) results.restarts = await restarts(open, keys / 10)
    return results
  } finally {
    remove()
  }
}

/** Returns each workload's name, the paths that it uses, its calls in flight, and its call. */
function workloadsOf(keys) {
  const anyKey = (among = keys) => keyOf(randomBelow(random, among))
  const inMemory = { dw: 0 }
  const entries = () => Array.from({ length: 256 }, () => [anyKey(), value])
  const both = ['wake ports', 'replication batches']
  return [
    ['put, dw = 0', ['wake ports'], 1, (bucket) => bucket.put(anyKey(), value, inMemory)],
    ['put, dw = 0', both, 8, (bucket) => bucket.put(anyKey(), value, inMemory)],
    ['durable put', ['wake ports'], 1, (bucket) => bucket.put(anyKey(), value)],
    ['put of 1,000 hot keys, dw = 0', both, 64, (bucket) => bucket.put(anyKey(1_000), value, inMemory)],
    ['put, dw = 0', both, 64, (bucket) => bucket.put(anyKey(), value, inMemory)],
    ['durable put', both, 64, (bucket) => bucket.put(anyKey(), value)],
    ['putMany of 256', both, 1, (bucket) => bucket.putMany(entries())],
  ]
}

async function load(cluster, keys, options) {
  for (let from = 0; from < keys; from += 10_000) {
    const entries = Array.from({ length: Math.min(10_000, keys - from) }, (_, at) => [
      keyOf(from + at),
      value,
    ])
    await cluster.bucket('users').putMany(entries, { w: 3, ...options })
  }
  await flushed(cluster)
}

async function requests(open, keys, workloads, rounds) {
  const cluster = await open('requests')
  const bucket = cluster.bucket('users')
  const rows = []
  try {
    await load(cluster, keys)
    await untilIdle()
    for (const [name, paths, inFlight, call] of workloads) {
      const [on, ...others] = await compare(['none', 'none', ...paths], rounds, () =>
        repeat(() => call(bucket), inFlight),
      )
      for (const off of others)
        rows.push({
          workload: `${name}, ${inFlight} in flight`,
          'path off': off.path,
          'calls/s': median(off.rounds.map(({ perSecond }) => perSecond)),
          'throughput, on / off': ratio(on, off).median,
          'CPU time, off / on': ratio(off, on, 'cpu').median,
        })
    }
  } finally {
    await cluster.close()
  }
  table(rows)
  return rows
}

/** Runs `work` with each path off. The order is random, so that periodic work favors no contestant. */
async function compare(paths, rounds, work) {
  const contestants = paths.map((path) => ({ path, rounds: [] }))
  for (let round = -warmUpRounds; round < rounds; round++) {
    for (const contestant of shuffled(contestants, random)) {
      switchOff(contestant.path)
      const found = await priced(work)
      if (round >= 0) contestant.rounds.push(found)
    }
  }
  return contestants
}

/** Repeats the call for one round. The first caller watches the clock for all. */
async function repeat(call, inFlight) {
  const startedAt = performance.now()
  let count = 0
  let isOver = false
  const caller = async (_, index) => {
    for (; !isOver; count++) {
      await call()
      if (index === 0) isOver = performance.now() - startedAt >= roundMs
    }
  }
  await Promise.all(Array.from({ length: inFlight }, caller))
  return { count, perSecond: (1000 * count) / (performance.now() - startedAt) }
}

/** Restarts a cluster of sessions that were renewed, and whose original expiry has passed. */
async function restarts(open, keys) {
  const first = await open('restarts')
  const ttl = 1_000
  await load(first, keys, { ttl })
  await load(first, keys, { ttl: 86_400_000 })
  await sleep(ttl)
  await first.close()
  const restart = async (path) => {
    switchOff(path)
    const before = process.cpuUsage()
    const cluster = await open('restarts')
    const openedAt = performance.now()
    await cluster.bucket('users').count()
    const countMs = performance.now() - openedAt
    await untilIdle()
    await cluster.close()
    return { countMs, cpuMs: cpuMsSince(before) }
  }
  const contestants = ['none', 'saved statistics'].map((path) => ({ path, run: () => restart(path) }))
  const rows = (await alternate(contestants, 3)).map(({ path, countMs, cpuMs }) => ({
    workload: `restart with ${keys.toLocaleString('en')} renewed sessions`,
    'path off': path,
    'first count, ms': countMs,
    'CPU time until idle, ms': cpuMs,
  }))
  table(rows)
  return rows
}

function cpuMsSince(before) {
  const { user, system } = process.cpuUsage(before)
  return (user + system) / 1000
}

/** Waits for up to 15 seconds, until background work takes less than a tenth of a core. */
async function untilIdle() {
  for (let attempt = 0; attempt < 50; attempt++) {
    const before = process.cpuUsage()
    await sleep(300)
    if (cpuMsSince(before) < 30) return
  }
}
