// One run of bench/compare/cache.mjs: a process that opens a cache and starts the client threads. It prints
// the result as one line of JSON.

import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { isMainThread, parentPort, Worker, workerData } from 'node:worker_threads'
import { seededRandom } from '../../dist/base/random.js'
import { Cluster } from '../../dist/index.js'
import { millisAt, newHistogram, recordMillis } from '../../dist/lab/load/measured.js'
import { caches, openOthers } from '../stores/caches.mjs'
import { median, rate, temporaryDirectory } from '../tools.mjs'
import { requestsOf } from './cache.mjs'

const loadMs = 5
const inFlight = 16
const hitKeysMax = 16
const hitsTimed = 10_000
const singleKeys = 10_000
const singleCalls = 90_000
const singleRounds = 5
const spendMs = 50
const onceKeys = 20_000

async function runProcess(config) {
  const requests = requestsOf(config)
  const keys = new Set(requests).size
  const random = seededRandom(config.seed + 1)
  const shares = Array.from({ length: config.threads }, () => [])
  for (const key of requests) shares[Math.floor(random() * config.threads)].push(key)
  const { dir, remove } = temporaryDirectory()
  const sizes = { bytes: config.bytes, entries: Math.ceil(keys / 10), threads: config.threads }
  const shared = await caches[config.name].share({ ...sizes, dir })
  if (shared === undefined) return null
  const valueBytes = Math.floor(config.bytes / sizes.entries) - 20
  const workers = shares.map((share) => {
    const data = {
      name: config.name,
      handle: shared.handle,
      share,
      valueBytes,
      seconds: config.seconds,
      ...sizes,
    }
    return new Worker(new URL(import.meta.url), { workerData: data })
  })
  const each = async (message) => {
    const answers = workers.map((thread) => once(thread, 'message'))
    for (const thread of workers) thread.postMessage(message)
    return (await Promise.all(answers)).map(([answer]) => answer)
  }
  await each('open')
  const loads = await each('replay')
  const hits = await each('hit')
  await each('close')
  await shared.close()
  remove()
  const sum = (values) => values.reduce((total, value) => total + value, 0)
  return {
    requests: requests.length,
    loads: sum(loads),
    p50: Math.max(...hits.map(({ p50 }) => p50)),
    p99: Math.max(...hits.map(({ p99 }) => p99)),
    perSecond: sum(hits.map(({ perSecond }) => perSecond)),
  }
}

async function runThread({ name, handle, share, valueBytes, seconds, bytes, entries, threads }) {
  let loads = 0
  const load = async (key) => {
    loads++
    await new Promise((resolve) => setTimeout(resolve, loadMs))
    return key.padEnd(valueBytes, 'x')
  }
  let cache
  const acts = {
    async open() {
      cache = await caches[name].open({ handle, load, bytes, entries, threads, valueBytes })
    },
    async replay() {
      let next = 0
      const ask = async () => {
        while (next < share.length) await cache.get(share[next++])
      }
      await Promise.all(Array.from({ length: inFlight }, ask))
      return loads
    },
    async hit() {
      // Use so few keys that they all fit into each thread's own cache.
      const keys = [...new Set(share)].slice(-Math.max(1, Math.min(hitKeysMax, entries / threads / 4)))
      const ask = (i) => cache.get(keys[i % keys.length])
      for (let i = 0; i < hitsTimed; i++) await ask(i)
      const histogram = newHistogram()
      for (let i = 0; i < hitsTimed; i++) {
        const from = performance.now()
        await ask(i)
        recordMillis(histogram, performance.now() - from)
      }
      const at = (percentile) => millisAt(histogram, 0, percentile) * 1000
      return { p50: at(50), p99: at(99), perSecond: await rate(ask, inFlight, seconds) }
    },
    close: () => cache.close(),
  }
  parentPort.on('message', async (message) => parentPort.postMessage(await acts[message]()))
}

/**
 * Measures hits per second of this thread's CPU time, so that other load on the machine matters little. The
 * contestants take turns reading the same keys, which are drawn from a Zipf distribution. 'own' has the
 * default options.
 */
async function runSingle({ valueBytes }) {
  const keys = Array.from({ length: singleKeys }, (_, i) => `user${i}`)
  const draw = { zipf: { keys: singleKeys, exponent: 0.99 }, requests: singleCalls, seed: 1 }
  // Scatter the keys, so that the most popular ones are not adjacent.
  const drawn = requestsOf(draw).map((i) => keys[(i * 7_919) % singleKeys])
  const caches = {
    shared: await openAlone({ decodedBytesMax: 2 ** 30 }, 'shared'),
    bounded: await openAlone({}, 'shared'),
    own: await openAlone({}, 'own'),
  }
  const { shared, bounded, own } = caches
  const others = await openOthers(singleKeys)
  const all = [...Object.values(caches), ...Object.values(others)]
  for (const { set } of all) await fill(set, keys, valueBytes)
  // A thread keeps a value decoded from its second read on.
  for (const { cache } of [shared, bounded, own]) for (const key of [...keys, ...keys]) cache.peek(key)
  const gets = Object.entries(others).map(([name, { get }]) => [name, get])
  const hits = await inTurn(
    {
      ...Object.fromEntries(gets),
      "peek, 'shared'": shared.cache.peek.bind(shared.cache),
      "peek, 'shared', by default": bounded.cache.peek.bind(bounded.cache),
      "peek, 'own'": own.cache.peek.bind(own.cache),
      "getOrSet, 'shared'": shared.get,
      "getOrSet, 'own'": own.get,
    },
    (call) => spend(call, drawn),
  )
  const besideWrites = await inTurn(
    { "peek, 'shared', 10 % writes": shared, "peek, 'own', 10 % writes": own },
    (one) => spendBesideWrites(one, drawn.slice(0, singleCalls / 10), valueBytes),
  )
  const once = valueBytes > 500 ? {} : await readOnce(shared, own)
  for (const { close } of all) await close?.()
  return { ...hits, ...besideWrites, ...once }
}

/**
 * Reads each key only once, so that keeping decoded values gains nothing. The contestants alternate in
 * portions.
 */
async function readOnce(shared, own) {
  const names = (kind) => Array.from({ length: onceKeys }, (_, i) => `${kind}${i}`)
  const [objects, texts] = [names('object'), names('text')]
  for (const { set } of [shared, own]) {
    await fill(set, objects, 100)
    await fill((key) => set(key, key.padEnd(100, 'x')), texts, 100)
  }
  const contestants = {
    "peek, 'shared', each key once": [shared, objects],
    "peek, 'own', each key once": [own, objects],
    'peek of text, each key once': [shared, texts],
  }
  const spent = {}
  for (let from = 0; from < onceKeys; from += 1_000)
    for (const [name, [{ cache }, keys]] of Object.entries(contestants)) {
      const rate = await spend((key) => cache.peek(key), keys.slice(from, from + 1_000))
      spent[name] = (spent[name] ?? 0) + 1_000 / rate
    }
  return Object.fromEntries(Object.entries(spent).map(([name, seconds]) => [name, onceKeys / seconds]))
}

async function fill(set, keys, valueBytes) {
  for (let from = 0; from < keys.length; from += 100)
    await Promise.all(keys.slice(from, from + 100).map((key, i) => set(key, objectOf(from + i, valueBytes))))
}

/** Returns a record whose JSON has roughly the given size. */
function objectOf(id, bytes) {
  const rows = Array.from({ length: Math.floor(bytes / 60) }, (_, row) => ({
    row,
    name: `name ${id}`,
    price: row + 0.5,
  }))
  return bytes < 500 ? { id, name: 'x'.repeat(bytes - 40), isActive: true } : { id, rows }
}

/** Runs the contestants in turns, and returns the median of each by name. */
async function inTurn(contestants, run) {
  const found = Object.fromEntries(Object.keys(contestants).map((name) => [name, []]))
  for (let round = 0; round < singleRounds; round++)
    for (const [name, one] of Object.entries(contestants)) found[name].push(await run(one))
  return Object.fromEntries(Object.entries(found).map(([name, rates]) => [name, median(rates)]))
}

/** Returns calls per second of CPU time. Slow contestants read only some of the keys. */
async function spend(call, keys) {
  const begun = ownMillis()
  let [i, spent] = [0, 0]
  while (i < keys.length && spent < spendMs) {
    for (const portion = Math.min(i + 10_000, keys.length); i < portion;) {
      const answers = []
      for (const end = Math.min(i + inFlight, portion); i < end; i++) answers.push(call(keys[i]))
      if (answers[0] instanceof Promise) await Promise.all(answers)
    }
    spent = ownMillis() - begun
  }
  return (i / spent) * 1000
}

/** Returns reads per second of CPU time while another thread writes one key for every nine that are read. */
async function spendBesideWrites({ cache, writer }, keys, valueBytes) {
  const portion = 900
  let spent = 0
  for (let from = 0; from < keys.length; from += portion) {
    writer.postMessage({ keys: keys.slice(from, from + portion / 9), valueBytes })
    await once(writer, 'message')
    const some = keys.slice(from, from + portion)
    spent += some.length / (await spend((key) => cache.peek(key), some))
  }
  return keys.length / spent
}

async function runWriter({ handle }) {
  const cluster = await Cluster.attach(handle)
  const cache = cluster.cache('bench')
  parentPort.on('message', async ({ keys, valueBytes }) => {
    await Promise.all(keys.map((key, i) => cache.set(key, objectOf(i, valueBytes))))
    parentPort.postMessage('written')
  })
}

const never = () => {
  throw new Error('all keys have a value')
}

async function openAlone(options, values) {
  const cluster = await Cluster.open({ nodes: 1, log: () => {}, ...options })
  const cache = cluster.cache('bench', { ttl: Number.POSITIVE_INFINITY, values })
  const writer = new Worker(new URL(import.meta.url), {
    workerData: { writes: true, handle: cluster.handle() },
  })
  return {
    cache,
    writer,
    get: (key) => cache.getOrSet(key, never),
    set: (key, value) => cache.set(key, value),
    async close() {
      await writer.terminate()
      await cluster.close()
    },
  }
}

/** Returns the CPU time of this thread, or the elapsed time if the system does not report it. */
function ownMillis() {
  try {
    // This makes the kernel update the counter, which it otherwise does only every few milliseconds.
    process.cpuUsage()
    return Number(readFileSync('/proc/thread-self/schedstat', 'utf8').split(' ')[0]) / 1e6
  } catch {
    return performance.now()
  }
}

if (isMainThread) {
  const config = JSON.parse(process.argv[2])
  const result = config.name === 'single' ? await runSingle(config) : await runProcess(config)
  process.stdout.write(`${JSON.stringify(result)}\n`, () => process.exit(0))
} else if (workerData.writes) await runWriter(workerData)
else await runThread(workerData)
