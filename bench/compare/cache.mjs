// How often is the origin loaded when the threads of a process share one cache? Compares the shared cache
// with a per-thread lru-cache and cacheable, and with Redis with and without client-side caching. All get the
// same total memory. They take turns, each run in its own process.
//
// Requests go to the threads at random, with 16 in flight in each. A load takes 5 ms. Values are sized so
// that a tenth of the keys fill the memory.
//
//     --traces DIR        recorded requests in files NAME.txt.gz, one key per line, in addition to Zipf
//     --mib 8             the total memory
//     --requests 100000   the maximum number of requests from each source
//     --only NAME,NAME    run only these caches
//     --threads 1,2,4   --rounds 1   --seed 1

import { spawn } from 'node:child_process'
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { gunzipSync } from 'node:zlib'
import { seededRandom } from '../../dist/base/random.js'
import { names } from '../stores/caches.mjs'
import { median, table } from '../tools.mjs'

const worker = fileURLToPath(new URL('./cache-worker.mjs', import.meta.url))
const zipf = { name: 'zipf 0.9', keys: 100_000, exponent: 0.9 }

export async function run({ seconds, options }) {
  const seed = Number(options.seed ?? 1)
  const settings = {
    seed,
    seconds: seconds / 6,
    requests: Number(options.requests ?? 100_000),
    bytes: Number(options.mib ?? 8) * 2 ** 20,
  }
  const chosen = options.only?.split(',').filter((name) => name !== 'single') ?? names
  const threads = (options.threads ?? '1,2,4').split(',').map(Number)
  console.log(`seed ${seed}, at most ${settings.requests.toLocaleString('en')} requests of each source\n`)
  const results = []
  for (const source of sourcesIn(options.traces)) {
    for (const count of threads) {
      const found = await inTurns(chosen, Number(options.rounds ?? 1), (name) =>
        runWorker({ ...settings, ...source, name, threads: count }),
      )
      results.push(...found.map((one) => ({ source: source.source, threads: count, ...one })))
    }
  }
  if (results.length > 0) show(results)
  const single = {}
  for (const valueBytes of [100, 6_000])
    single[valueBytes] = await runWorker({
      name: 'single',
      source: `values of ${valueBytes} bytes`,
      valueBytes,
    })
  console.log(
    '\nhits per CPU second of one thread, with values of 100 and 6,000 bytes, and the ratio to lru-cache\n',
  )
  // Keys that are read once are measured only with values of 100 bytes.
  const ratioOf = (valueBytes, call) =>
    call in single[valueBytes] ? (single[valueBytes][call] / single[valueBytes]['lru-cache']).toFixed(2) : ''
  table(
    Object.keys(single[100]).map((call) => ({
      call,
      ' ': '',
      '100 bytes': single[100][call],
      ratio: ratioOf(100, call),
      '6,000 bytes': single[6_000][call] ?? '',
      'ratio ': ratioOf(6_000, call),
    })),
  )
  return { results, single }
}

/** Returns the sources of requests: the trace files, and a Zipf distribution. */
function sourcesIn(directory) {
  const draw = { source: zipf.name, zipf }
  if (directory === undefined || !existsSync(directory)) {
    console.log(`${directory ?? '--traces'}: no recorded requests, so only the draw is measured\n`)
    return [draw]
  }
  const files = readdirSync(directory).filter((file) => file.endsWith('.txt.gz'))
  const traces = files.map((file) => ({ source: file.slice(0, -7), file: join(directory, file) }))
  return [...traces, draw]
}

/** Returns the keys that a source requests. It is called in the worker. */
export function requestsOf({ file, zipf: draw, requests, seed }) {
  if (file !== undefined)
    return gunzipSync(readFileSync(file)).toString().trim().split('\n').slice(0, requests)
  const random = seededRandom(seed)
  const sums = new Float64Array(draw.keys)
  let sum = 0
  for (let i = 0; i < draw.keys; i++) sums[i] = sum += (i + 1) ** -draw.exponent
  return Array.from({ length: requests }, () => String(firstAbove(sums, random() * sum)))
}

function firstAbove(sums, wanted) {
  let [low, high] = [0, sums.length - 1]
  while (low < high) {
    const middle = (low + high) >> 1
    if (sums[middle] < wanted) low = middle + 1
    else high = middle
  }
  return low
}

/**
 * Runs the contestants in turns, and returns their medians. A contestant that is not installed is omitted.
 */
async function inTurns(chosen, rounds, runOne) {
  const found = new Map(chosen.map((name) => [name, []]))
  for (let round = 0; round < rounds; round++) {
    for (const name of chosen) {
      const one = await runOne(name)
      if (one !== undefined) found.get(name).push(one)
    }
  }
  return [...found]
    .filter(([, all]) => all.length > 0)
    .map(([name, all]) => ({
      name,
      ...Object.fromEntries(Object.keys(all[0]).map((key) => [key, median(all.map((one) => one[key]))])),
    }))
}

/** Returns the report of the worker process, or undefined if a package or program is missing. */
async function runWorker(config) {
  const child = spawn(process.execPath, [worker, JSON.stringify(config)], {
    stdio: ['ignore', 'pipe', 'inherit'],
  })
  let text = ''
  child.stdout.on('data', (chunk) => {
    text += chunk
  })
  const code = await new Promise((resolve) => child.once('close', resolve))
  if (code !== 0) throw new Error(`${config.name} on ${config.source} ended with ${code}`)
  const lines = text.trim().split('\n')
  const result = JSON.parse(lines.pop())
  for (const line of lines) console.log(line)
  return result ?? undefined
}

function show(results) {
  const loadsOfLru = ({ source, threads }) =>
    results.find((one) => one.name === 'lru-cache' && one.source === source && one.threads === threads)?.loads
  table(
    results.map((one) => ({
      workload: one.source,
      cache: one.name,
      threads: String(one.threads),
      loads: one.loads,
      'vs lru-cache': loadsOfLru(one) === undefined ? '' : (one.loads / loadsOfLru(one)).toFixed(2),
      'hits %': (100 * (1 - one.loads / one.requests)).toFixed(1),
      'p50 µs': one.p50.toFixed(1),
      'p99 µs': one.p99.toFixed(1),
      'hits/s': one.perSecond,
    })),
  )
  console.log('\nlru-cache has the quickest hit: it hands out a reference, which the caller must not change.')
}
