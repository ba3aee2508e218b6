// The process of one round of background.mjs. It opens a cluster of the given build, keeps the traffic
// running, and measures one event per call.

import { setTimeout as sleep } from 'node:timers/promises'
import { pathToFileURL } from 'node:url'
import { serveCalls } from '../worker-process.mjs'
import { events, fill, reapAfterMs, text } from './background-workloads.mjs'

const hotKeys = 2_000
/** An event's latencies include this much time after its end, when its writes are still being flushed. */
const aftermathMs = 3_000
const pauseMs = 4_000

let context
let timer
let sample = newSample()

function newSample() {
  return { requests: [], failed: 0, blocked: 0 }
}

function request(bucket, number) {
  const key = `k${Math.floor(Math.random() * hotKeys)}`
  return number % 2 === 0 ? bucket.put(key, text) : bucket.get(key)
}

function startTraffic(bucket, rate) {
  const startedAt = performance.now()
  let tickedAt = startedAt
  let sent = 0
  timer = setInterval(() => {
    const current = sample
    const now = performance.now()
    current.blocked = Math.max(current.blocked, now - tickedAt)
    tickedAt = now
    for (; sent < ((now - startedAt) * rate) / 1000; sent++) {
      const plannedAt = startedAt + (sent * 1000) / rate
      const ended = request(bucket, sent).catch(() => current.failed++)
      current.requests.push(ended.then(() => performance.now() - plannedAt))
    }
  }, 2)
}

async function open({ build, dir, keys, rate }) {
  const { Cluster } = await import(pathToFileURL(`${build}/dist/ringspun.js`))
  const options = { nodes: 3, conflicts: 'last-write-wins', reapAfterMs, log: () => {} }
  const cluster = await Cluster.open({ dir: `${dir}/data`, ...options })
  context = { cluster, dir, keys }
  await fill(cluster.bucket('ballast'), keys)
  await fill(cluster.bucket('single', { n: 1, r: 1, w: 1 }), keys / 4)
  const hot = cluster.bucket('hot')
  const warmUp = async () => {
    for (let number = 0; number < 2 * hotKeys; number++) await request(hot, number)
  }
  await Promise.all(Array.from({ length: 8 }, warmUp))
  await cluster.admin.flush()
  startTraffic(hot, rate)
  await sleep(pauseMs)
}

async function measure(name) {
  const { prepare, run } = events[name]
  const prepared = await prepare?.(context)
  await sleep(pauseMs)
  const measured = newSample()
  sample = measured
  const startedAt = performance.now()
  await run(context, prepared)
  const seconds = (performance.now() - startedAt) / 1000
  await sleep(aftermathMs)
  sample = newSample()
  const sorted = Float64Array.from(await Promise.all(measured.requests)).sort()
  const at = (share) => sorted[Math.ceil(share * sorted.length) - 1]
  const latencies = sorted.length > 0 && { p50: at(0.5), p99: at(0.99), 'p99.9': at(0.999), slowest: at(1) }
  return { seconds, ...latencies, blocked: measured.blocked, failed: measured.failed }
}

serveCalls({ open, measure }, async () => {
  clearInterval(timer)
  await context?.cluster.close()
})
