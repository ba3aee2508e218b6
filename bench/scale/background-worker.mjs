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
  return { requests: [], slowest: {}, failed: 0, blocked: 0 }
}

/** Returns the kinds of requests, each as its column and a function of a key's number. */
function requestsOf(cluster) {
  const latest = cluster.bucket('hot')
  const carts = cluster.bucket('carts', { conflicts: 'siblings' })
  const cache = cluster.cache('pages', { ttl: 86_400_000 })
  // Each put replaces the key's last one, so that no siblings pile up.
  const contexts = []
  const putCart = async (at) => {
    contexts[at] = (await carts.put(`k${at}`, text, { context: contexts[at] })).context
  }
  return [
    ['LWW put', (at) => latest.put(`k${at}`, text)],
    ['get', (at) => latest.get(`k${at}`)],
    ['put', putCart],
    ['get', (at) => carts.get(`k${at}`)],
    ['hit', (at) => cache.getOrSet(`k${at}`, () => text)],
  ]
}

function startTraffic(requests, rate) {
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
      const [kind, request] = requests[sent % requests.length]
      const ended = request(Math.floor(Math.random() * hotKeys)).catch(() => current.failed++)
      const latency = () => {
        const ms = performance.now() - plannedAt
        current.slowest[kind] = Math.max(current.slowest[kind] ?? 0, ms)
        return ms
      }
      current.requests.push(ended.then(latency))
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
  const requests = requestsOf(cluster)
  const warmUp = async (_, lane) => {
    for (let at = lane; at < 4 * hotKeys; at += 8)
      for (const [, request] of requests) await request(at % hotKeys)
  }
  await Promise.all(Array.from({ length: 8 }, warmUp))
  await cluster.admin.flush()
  startTraffic(requests, rate)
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
  return {
    seconds,
    ...latencies,
    ...Object.fromEntries(Object.entries(measured.slowest).sort()),
    blocked: measured.blocked,
    failed: measured.failed,
  }
}

serveCalls({ open, measure }, async () => {
  clearInterval(timer)
  await context?.cluster.close()
})
