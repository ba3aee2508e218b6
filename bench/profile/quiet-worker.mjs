// One contestant of quiet.mjs: a cluster of the given build, or Redis. It prints its costs as JSON.

import { readdirSync, readFileSync } from 'node:fs'
import { setTimeout } from 'node:timers/promises'
import { pathToFileURL } from 'node:url'

const { build, nodes, dir, seconds, everyMs } = JSON.parse(process.argv[2])
/** In the first minute, V8 compiles the code and shrinks each new heap, so that minute is reported apart. */
const warmUpSeconds = 60

async function open() {
  if (build === undefined) return (await import('../stores/redis.mjs')).openRedisDurable(dir)
  const { Cluster } = await import(pathToFileURL(`${build}/dist/ringspun.js`).href)
  const cluster = await Cluster.open({ conflicts: 'siblings', dir, nodes })
  const bucket = cluster.bucket('quiet')
  return { pids: [], set: (key, value) => bucket.put(key, value), close: () => cluster.close() }
}

function statusField(folder, name) {
  return Number(new RegExp(`^${name}:\\s*(\\d+)`, 'm').exec(readFileSync(`${folder}/status`, 'utf8'))[1])
}

function usage(pids) {
  const sum = { at: performance.now(), cpuMs: 0, wakeUps: 0, residentKiB: 0 }
  for (const pid of pids) {
    sum.residentKiB += statusField(`/proc/${pid}`, 'VmRSS')
    for (const task of readdirSync(`/proc/${pid}/task`)) {
      const folder = `/proc/${pid}/task/${task}`
      sum.cpuMs += Number.parseInt(readFileSync(`${folder}/schedstat`, 'utf8'), 10) / 1e6
      sum.wakeUps += statusField(folder, 'voluntary_ctxt_switches')
    }
  }
  return sum
}

let puts = 0

async function putFor(store, duration) {
  for (let ms = 0; ms < duration * 1_000; ms += everyMs)
    await Promise.all([store.set(`key${puts++}`, 'x'.repeat(100)), setTimeout(everyMs)])
  return usage([process.pid, ...store.pids])
}

const store = await open()
if (store !== undefined) {
  const opened = usage([process.pid, ...store.pids])
  const before = await putFor(store, warmUpSeconds)
  const after = await putFor(store, seconds)
  const perMs = (name) => (after[name] - before[name]) / (after.at - before.at)
  const costs = {
    '% of a core': 100 * perMs('cpuMs'),
    'in the first minute': (100 * (before.cpuMs - opened.cpuMs)) / (before.at - opened.at),
    'wake-ups/s': 1_000 * perMs('wakeUps'),
    'resident MiB': after.residentKiB / 1024,
  }
  console.log(JSON.stringify(costs))
  await store.close()
}
