// For each line of standard input, opens a corrupt directory and reports what every key reads as, both at
// once and after all repairs. With `crash`, it kills itself during the repair instead.

import fs from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'
import { createInterface } from 'node:readline'
import { buckets, clusterOptions, markersOf, stateAfter } from './history.mjs'

const lines = []
const printLog = () => console.error(lines.slice(-12).map((line) => line.slice(0, 250)))
process.on('uncaughtExceptionMonitor', printLog)

function die() {
  fs.writeSync(1, '{"hasCrashed":true}\n')
  process.kill(process.pid, 'SIGKILL')
}

let plannedCrash
let timer
const { renameSync } = fs
// Every step of a repair starts or ends with a rename. A delay reaches the copying between them.
fs.renameSync = (from, to) => {
  renameSync(from, to)
  const isStep = /(damage\.json|ringspun\.json|damaged-\d+)$/.test(to)
  if (plannedCrash === undefined || !isStep || --plannedCrash.renames !== 0) return
  if (plannedCrash.delayMs === 0) die()
  timer = setTimeout(die, plannedCrash.delayMs)
}
syncBuiltinESMExports()
const { Cluster } = await import('../../../dist/ringspun.js')
const { retrying, whole } = await import('../load.mjs')
const { say, sleep } = await import('../tools.mjs')

const orLost = (request) =>
  retrying(() => request().catch((error) => (error.code === 'data-lost' ? 'lost' : Promise.reject(error))))

async function getAll(cluster, state) {
  const get = async ({ bucket, key }) => markersOf((await cluster.bucket(bucket).get(key)).values)
  const found = await Promise.all(state.map(async (each) => [each.id, await orLost(() => get(each))]))
  return Object.fromEntries(found)
}

async function listAll(cluster, state) {
  const listed = {}
  const lostBuckets = []
  for (const name of new Set(state.map(({ bucket }) => bucket))) {
    const found = await orLost(async () => {
      const entries = {}
      for await (const { key, values } of cluster.bucket(name, buckets[name]).entries({ keyType: 'text' }))
        entries[`${name}/${key}`] = markersOf(values)
      return entries
    })
    if (found === 'lost') lostBuckets.push(name)
    else Object.assign(listed, found)
  }
  return { listed, lostBuckets }
}

/** Reads every row of every store until the replicas agree. */
async function settle(cluster) {
  for (const until = performance.now() + 120_000; ; await sleep(200)) {
    await whole(cluster)
    const comparison = await retrying(() => cluster.verify({ deep: true }))
    const { missing, differing, damaged } = comparison
    if (missing + differing + damaged === 0) return comparison
    if (performance.now() > until) throw new Error(`the replicas differ: ${JSON.stringify(comparison)}`)
    await retrying(() => cluster.admin.repair({ deep: true }))
  }
}

async function observe(cluster, state) {
  const early = await getAll(cluster, state)
  const { equal } = await settle(cluster)
  const late = await getAll(cluster, state)
  const { lostPartitions } = cluster.status()
  const report = { early, late, ...(await listAll(cluster, state)), looksHealthy: equal || !lostPartitions }
  await cluster.close()
  return report
}

function refusal(error) {
  if (error.code === 'storage-unavailable' && error.message.includes('accept-loss'))
    return { isRefused: true }
  throw error
}

const log = (_level, text) => lines.push(text)
for await (const line of createInterface({ input: process.stdin })) {
  const { lastStep, crash, ...given } = JSON.parse(line)
  plannedCrash = crash
  lines.length = 0
  const opening = Cluster.open({ conflicts: 'siblings', ...given, ...clusterOptions, log })
  const report = await opening.then((cluster) => observe(cluster, stateAfter(lastStep)), refusal)
  clearTimeout(timer)
  say(JSON.stringify(report))
}
