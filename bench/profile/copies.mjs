// Should a cache keep one replica of an entry, or two? Measures the hit ratio in the same memory, compared
// with an LRU list with as many entries, and the cost of a node's death. Requests come from a Zipf
// distribution, and from the traces in `--traces DIR` (gzipped, one key per line).

import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { gunzipSync } from 'node:zlib'
import { seededRandom } from '../../dist/base/random.js'
import { Cluster } from '../../dist/index.js'
import { table } from '../tools.mjs'

const memory = 2 * 1024 * 1024
const value = Buffer.alloc(600, 'x')
const cases = [
  { what: 'one copy', n: 1, r: 1, w: 1 },
  { what: 'two copies, w 1', n: 2, r: 1, w: 1 },
  { what: 'two copies, w 2', n: 2, r: 1, w: 2 },
]

export async function run({ options }) {
  const requestsMax = Number(options.requests ?? 200_000)
  const loads = [['zipf 0.9', zipf(0.9, 30_000, requestsMax)]]
  for (const file of options.traces === undefined ? [] : readdirSync(options.traces)) {
    if (!file.endsWith('.gz')) continue
    const lines = gunzipSync(readFileSync(join(options.traces, file))).toString()
    loads.push([file.replace(/\..*/, ''), lines.trim().split('\n').slice(0, requestsMax)])
  }
  if (options.traces === undefined) console.log('no traces: give their directory by --traces\n')
  const ratios = []
  for (const [name, requests] of loads)
    for (const each of cases) ratios.push({ name, ...(await hitRatio(requests, each)) })
  table(ratios)
  console.log('\nA node dies while all of 1,000 keys are asked for again and again:\n')
  const deaths = []
  for (const each of cases) deaths.push(await death(each))
  table(deaths)
  return { ratios, deaths }
}

async function withBucket({ n, r, w }, use) {
  const cluster = await Cluster.open({
    conflicts: 'siblings',
    nodes: 3,
    memory: 32 * 1024 * 1024,
    log: () => {},
  })
  try {
    const mode = { conflicts: 'last-write-wins', durability: 'memory' }
    return await use(cluster, cluster.bucket('cache', { ...mode, n, r, w, memory }))
  } finally {
    await cluster.close()
  }
}

function hitRatio(requests, each) {
  return withBucket(each, async (cluster, bucket) => {
    let hits = 0
    for (const key of requests) {
      if ((await bucket.get(key)).value !== undefined) hits++
      else await bucket.put(key, value)
    }
    const { objects } = cluster.core.current.memoryOf('cache')
    const percent = (count) => (count / requests.length) * 100
    return {
      copies: each.what,
      'entries held': Math.round(objects / each.n),
      'hits %': percent(hits),
      'LRU, as many entries: hits %': percent(lruHits(requests, objects / each.n)),
    }
  })
}

function lruHits(requests, entriesMax) {
  const held = new Set()
  let hits = 0
  for (const key of requests) {
    if (held.delete(key)) hits++
    else if (held.size >= entriesMax) held.delete(held.values().next().value)
    held.add(key)
  }
  return hits
}

function death(each) {
  return withBucket(each, async (cluster, bucket) => {
    const keys = Array.from({ length: 1_000 }, (_, i) => `key ${i}`)
    for (const key of keys) await bucket.put(key, value)
    const begun = performance.now()
    const seen = { loads: 0, slowest: 0, last: 0 }
    cluster.faults.kill(2)
    while (performance.now() - begun < 3_000) {
      for (const key of keys) {
        const asked = performance.now()
        const found = await bucket.get(key).catch(() => {})
        seen.slowest = Math.max(seen.slowest, performance.now() - asked)
        if (found?.value !== undefined) continue
        seen.loads++
        seen.last = performance.now() - begun
        await bucket.put(key, value)
      }
    }
    const inMemory = keys.filter((key) => bucket.getSync(key)?.value !== undefined).length
    return {
      copies: each.what,
      'loaded again': seen.loads,
      'the last after ms': seen.last,
      'slowest get ms': seen.slowest,
      'of 1,000 in shared memory after 3 s': inMemory,
    }
  })
}

/** Draws keys from a Zipf distribution with a fixed seed. */
function zipf(exponent, keys, count) {
  const sums = new Float64Array(keys)
  let sum = 0
  for (let i = 0; i < keys; i++) sums[i] = sum += 1 / (i + 1) ** exponent
  const random = seededRandom(1)
  return Array.from({ length: count }, () => {
    const wanted = random() * sum
    let [low, high] = [0, keys - 1]
    while (low < high) {
      const middle = (low + high) >> 1
      if (sums[middle] < wanted) low = middle + 1
      else high = middle
    }
    return `item ${low}`
  })
}
