// The client of retune.mjs. It sends requests at a fixed rate, never two at once for a key, and measures each
// latency from the time at which the request was due.

import { setTimeout as sleep } from 'node:timers/promises'
import { pathToFileURL } from 'node:url'
import { seededRandom } from '../../dist/base/random.js'
import { serveCalls } from '../worker-process.mjs'

const batch = 2_000
const random = seededRandom(1)
const text = 'x'.repeat(100)
/** The versions that each key may have. There are several after a write with an unknown outcome. */
let allowed = []
let [cluster, bucket, traffic] = []
let isRunning = false
let lastVersion = 0

function* batches() {
  for (let from = 0; from < allowed.length; from += batch)
    yield Array.from({ length: Math.min(batch, allowed.length - from) }, (_, at) => String(from + at))
}

/** Resolves to whether the result was right. */
async function request(key) {
  const draw = random()
  const before = allowed[key]
  if (draw < 0.7) return before.includes((await bucket.get(key)).value?.version)
  const version = draw < 0.75 ? undefined : ++lastVersion
  const isClaim = draw > 0.95
  allowed[key] = [...before, version]
  try {
    if (version === undefined) await bucket.delete(key)
    else await bucket.put(key, { version, text }, isClaim ? { condition: 'absent' } : {})
  } catch (error) {
    if (error.outcome === 'refused') allowed[key] = before
    if (error.code !== 'condition-failed') throw error
    return before.some((each) => each !== undefined)
  }
  allowed[key] = [version]
  return !isClaim || before.includes(undefined)
}

async function offer(rate) {
  const [busy, latencies, counts] = [new Map(), [], { failed: 0, wrong: 0 }]
  const send = async (key, dueAt) => {
    try {
      if (!(await request(key))) counts.wrong++
    } catch {
      counts.failed++
    }
    latencies.push(performance.now() - dueAt)
    busy.delete(key)
  }
  const startedAt = performance.now()
  for (let dueAt = startedAt; isRunning; await sleep(1)) {
    for (const until = performance.now(); dueAt <= until; dueAt += 1000 / rate) {
      const key = String(Math.floor(random() * allowed.length))
      if (!busy.has(key)) busy.set(key, send(key, dueAt))
    }
  }
  const seconds = (performance.now() - startedAt) / 1000
  await Promise.all(busy.values())
  latencies.sort((a, b) => a - b)
  const at = (share) => latencies[Math.floor(latencies.length * share)]
  return { seconds, requests: latencies.length, ...counts, 'p50 ms': at(0.5), 'p99 ms': at(0.99) }
}

const calls = {
  /** Resolves to false while the holder process is still exiting. */
  async open(build, options) {
    const { Cluster } = await import(pathToFileURL(`${build}/dist/index.js`))
    cluster = await Cluster.open({ conflicts: 'siblings', ...options, log: () => {} }).catch((error) => {
      if (error.code !== 'data-dir-locked') throw error
    })
    bucket = cluster?.bucket('users')
    return cluster !== undefined
  },
  async fill(count) {
    allowed = Array(count).fill([0])
    for (const keys of batches()) await bucket.putMany(keys.map((key) => [key, { version: 0, text }]))
  },
  start(rate) {
    isRunning = true
    traffic = offer(rate)
  },
  stop() {
    isRunning = false
    return traffic
  },
  async readAll() {
    let [wrong, live] = [0, 0]
    for (const keys of batches()) {
      for (const [at, { value }] of (await bucket.getMany(keys)).entries()) {
        if (!allowed[keys[at]].includes(value?.version)) wrong++
        if (value !== undefined) live++
      }
    }
    return { requests: allowed.length, wrong: wrong + Math.abs((await bucket.count()) - live) }
  },
  close: () => cluster?.close(),
}

serveCalls(calls, calls.close)
