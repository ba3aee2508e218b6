// One step of bench/scale/growth.mjs: `growth-worker.mjs TASK SETTINGS`. It sends its results to the parent
// process. Requests use the default timeout, and their failures are counted.

import { randomBytes } from 'node:crypto'
import { existsSync, readdirSync, readFileSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { pathToFileURL } from 'node:url'

const [task, json] = process.argv.slice(2)
const settings = JSON.parse(json)
const { dir, keys, memory } = settings
const latest = { conflicts: 'last-write-wins' }
const indexes = { byCustomer: ['customer', 'date'] }
/** For work that only prepares a measurement. */
const patient = { timeout: 3_600_000 }
const day = 86_400_000

const keyOf = (number) => `order-${String(number).padStart(9, '0')}`
const anyNumber = () => Math.floor(Math.random() * keys)

/** About 300 bytes as JSON. */
function orderOf(number) {
  const items = [1, 2, 3].map((at) => ({
    sku: `sku-${(number * at) % 9_973}`,
    quantity: at,
    cents: 1_999 * at,
  }))
  const address = { street: `${number % 500} Harbour Street`, city: 'Oslo', zip: '0150' }
  const customer = `customer-${number % 10_007}`
  return { id: number, customer, date: 1_700_000_000_000 + number, state: 'paid', address, items }
}

/** What this process has used so far. */
function usage() {
  const { user, system } = process.cpuUsage()
  const io = existsSync('/proc/self/io') ? readFileSync('/proc/self/io', 'latin1') : ''
  const field = (name) => Number(new RegExp(`^${name}: (\\d+)`, 'm').exec(io)?.[1] ?? 0)
  return { micros: user + system, read: field('rchar'), written: field('wchar'), ms: performance.now() }
}

async function costOf(work) {
  const before = usage()
  await work()
  return Object.fromEntries(Object.entries(usage()).map(([name, value]) => [name, value - before[name]]))
}

/** The blocks that the files occupy, including those that are preallocated. */
function diskBytes() {
  const sizeOf = (name) => (statSync(join(dir, name), { throwIfNoEntry: false })?.blocks ?? 0) * 512
  return readdirSync(dir, { recursive: true }).reduce((sum, name) => sum + sizeOf(name), 0)
}

async function openCluster(options = { dir, memory }) {
  const { Cluster } = await import(pathToFileURL(join(settings.build, 'ringspun.js')).href)
  return Cluster.open({ ...options, ...(settings.engine && { store: settings.engine }), log: () => {} })
}

async function openOrders(options) {
  const cluster = await openCluster({ dir, memory, ...options })
  return { cluster, orders: cluster.bucket('orders', { ...latest, ...(settings.isIndexed && { indexes }) }) }
}

async function openStore() {
  if (settings.store !== 'ringspun')
    return (await import('../stores/growing.mjs')).openers[settings.store](dir)
  const { cluster, orders } = await openOrders()
  return {
    putMany: (entries) => orders.putMany(entries, patient),
    put: (key, value) => orders.put(key, value),
    get: (key) => orders.get(key),
    flush: () => cluster.admin.flush(),
    close: () => cluster.close(),
  }
}

/** Runs `count` requests, by default with 64 in flight. */
async function repeat(count, request, inFlight = 64) {
  let next = 0
  const loop = async () => {
    while (next < count) await request(next++)
  }
  await Promise.all(Array.from({ length: inFlight }, loop))
}

/** Wraps a request so that its duration in milliseconds is appended to `durations`. */
const timed = (durations, request) => async (turn) => {
  const start = performance.now()
  await request(turn)
  durations.push(performance.now() - start)
}

const p99 = (durations) => durations.sort((a, b) => a - b)[Math.floor(0.99 * durations.length)]

function fill(count, putMany) {
  const putBatch = (batch) => {
    const first = 500 * batch
    if (first > 0 && first % 500_000 === 0) console.error(`${task}: ${first} keys`)
    const numbers = Array.from({ length: Math.min(500, count - first) }, (_, at) => first + at)
    return putMany(numbers.map((number) => [keyOf(number), orderOf(number)]))
  }
  return repeat(Math.ceil(count / 500), putBatch, settings.loaders)
}

const reportedCodes = new Set()

/** Counts a failed request, and prints the first failure with each error code. */
function noteFailure(counts, error) {
  counts.failed++
  if (!reportedCodes.has(error.code)) console.error(`${task} failed with ${error.code}: ${error.message}`)
  reportedCodes.add(error.code)
}

/** Repeats a request until it succeeds, and counts its failures. */
async function retry(counts, request) {
  for (;;) {
    try {
      return await request()
    } catch (error) {
      if (error.code === undefined) throw error
      noteFailure(counts, error)
      await sleep(100)
    }
  }
}

/** Starts puts, updates and gets of random keys that run until the process is killed. */
function startWork(orders) {
  const counts = { failed: 0 }
  const request = (turn) => {
    const number = anyNumber()
    if (turn % 4 === 0) return orders.get(keyOf(number))
    if (turn % 4 === 1) return orders.update(keyOf(number), (order) => ({ ...order, state: `state ${turn}` }))
    // One put in 500 is too large for the redo log.
    return orders.put(keyOf(number), {
      ...orderOf(number),
      note: 'n'.repeat(turn % 1_000 === 2 ? 20_000 : 1),
    })
  }
  void repeat(Number.POSITIVE_INFINITY, (turn) => request(turn).catch((error) => noteFailure(counts, error)))
  return counts
}

async function until(condition, everyMs = 20) {
  while (!(await condition())) await sleep(everyMs)
}

const nodesOf = async (cluster) => (await cluster.status()).nodes
const workMs = () => 1_000 * settings.seconds * (0.5 + Math.random())

/** Repeats a range until it succeeds, and returns how often it failed. */
async function rangeUntilAnswered(orders) {
  const counts = { failed: 0 }
  await retry(counts, () => orders.range({ index: 'byCustomer', equals: ['customer-7'], limit: 10 }))
  return counts.failed
}

const tasks = {
  async load() {
    const store = await openStore()
    if (store === undefined) return {}
    const counts = { failed: 0 }
    const { micros, written } = await costOf(async () => {
      await fill(keys, (entries) => retry(counts, () => store.putMany(entries)))
      await store.close()
    })
    return {
      'load, CPU µs a key': micros / keys,
      'load, bytes written a key': written / keys,
      'load, peak resident MB': process.resourceUsage().maxRSS / 1_000,
      'load, failed': counts.failed,
      'disk, bytes a key': diskBytes() / keys,
    }
  },

  async requests() {
    const store = await openStore()
    if (store === undefined) return {}
    const count = 30_000
    const get = () => store.get(keyOf(anyNumber()))
    await repeat(2 * count, get)
    const [getMs, putMs] = [[], []]
    const gets = await costOf(() => repeat(count, timed(getMs, get)))
    const misses = await costOf(() => repeat(count, () => store.get(`${keyOf(anyNumber())}-absent`)))
    const puts = await costOf(async () => {
      const put = (turn) => store.put(keyOf(anyNumber()), orderOf(turn))
      await repeat(count, timed(putMs, put))
      await store.flush?.()
    })
    await store.close()
    return {
      'random get, CPU µs': gets.micros / count,
      'random get, bytes read': gets.read / count,
      'random get, p99 ms': p99(getMs),
      'absent key, CPU µs': misses.micros / count,
      'overwrite, CPU µs': puts.micros / count,
      'overwrite, bytes written': puts.written / count,
      'overwrite, p99 ms': p99(putMs),
    }
  },

  async work() {
    startWork((await openOrders()).orders)
    await sleep(workMs())
    return {}
  },

  async recover() {
    let opened
    const open = await costOf(async () => (opened = await openOrders()))
    const { cluster, orders } = opened
    const counts = startWork(orders)
    const catchUp = await costOf(() =>
      until(async () => (await nodesOf(cluster)).every((node) => node.complete)),
    )
    const count = await costOf(() => orders.count().catch((error) => noteFailure(counts, error)))
    await sleep(workMs())
    return {
      'open after kill -9, ms': open.ms,
      'open after kill -9, MB read': open.read / 1e6,
      'catch-up under load, ms': catchUp.ms,
      'catch-up under load, CPU ms': catchUp.micros / 1_000,
      'catch-up under load, MB read': catchUp.read / 1e6,
      'count after kill -9, ms': count.ms,
      'requests after kill -9, failed': counts.failed,
    }
  },

  async addSessions() {
    const { cluster } = await openOrders()
    const sessions = cluster.bucket('sessions', { ...latest, ttl: 30 * day })
    await fill(keys / 10, (entries) => sessions.putMany(entries, patient))
    await cluster.close()
    return {}
  },

  /** The reaper starts a round every two seconds here, instead of every minute. */
  async idle() {
    const { cluster } = await openOrders({ reapAfterMs: 2_000 })
    await cluster.cache('users', { ttl: day }).getOrSet('ann', () => 'Oslo')
    await cluster.bucket('sessions', { ...latest, ttl: 30 * day }).put('brief', 1, { ttl: 100 })
    await until(async () => (await nodesOf(cluster)).some(({ reaped }) => reaped > 0))
    // Warming, compactions and the reaper's first round end within minutes. Endless reading does not.
    for (let tries = 0; tries < 100 && (await costOf(() => sleep(3_000))).read > 50_000;) tries++
    const { read, micros, ms } = await costOf(() => sleep(1_000 * settings.idleSeconds))
    const resident = process.memoryUsage.rss() / 1e6
    await cluster.close()
    return {
      'idle, MB read a minute': (read / 1e6) * (60_000 / ms),
      'idle, % of a core': micros / 10 / ms,
      'idle, resident MB': resident,
    }
  },

  async buildIndex() {
    const { cluster, orders } = await openOrders()
    const { micros, ms } = await costOf(async () => {
      await rangeUntilAnswered(orders)
      await until(async () => (await nodesOf(cluster)).every((node) => !node.listsBuilding))
      await cluster.close()
    })
    return { 'building an index, CPU µs a key': micros / keys, 'building an index, s': ms / 1_000 }
  },

  async firstRange() {
    const { cluster, orders } = await openOrders()
    let failed = 0
    const { ms, micros, read } = await costOf(async () => (failed = await rangeUntilAnswered(orders)))
    if (settings.keepsWorking) {
      startWork(orders)
      await sleep(workMs())
    } else await cluster.close()
    const name = `first range after ${settings.after}`
    return {
      [`${name}, ms`]: ms,
      [`${name}, CPU ms`]: micros / 1_000,
      [`${name}, MB read`]: read / 1e6,
      [`${name}, failed`]: failed,
    }
  },

  async emptyDirectory() {
    const cluster = await openCluster({ dir })
    await cluster.bucket('orders', latest).put('first', 1)
    await sleep(1_000)
    const bytes = diskBytes()
    await cluster.close()
    return { 'empty open directory, MB': bytes / 1e6 }
  },

  async cacheStart() {
    let cluster
    const { micros } = await costOf(async () => {
      cluster = await openCluster({})
      await cluster.cache('users', { ttl: day }).getOrSet('ann', () => 'Oslo')
    })
    const resident = process.memoryUsage.rss() / 1e6
    await cluster.close()
    return { 'start of a cache, CPU ms': micros / 1_000, 'start of a cache, resident MB': resident }
  },

  /** The buckets take turns. The first two turns only warm up. */
  async indexedPuts() {
    const cluster = await openCluster()
    const buckets = [cluster.bucket('plain', latest), cluster.bucket('indexed', { ...latest, indexes })]
    await rangeUntilAnswered(buckets[1])
    const [rounds, count] = [8, 4_000]
    const micros = [0, 0]
    for (let round = 0; round < 2 + rounds; round++) {
      for (const [at, bucket] of buckets.entries()) {
        const cost = await costOf(async () => {
          await repeat(count, (turn) =>
            bucket.put(keyOf(round * count + turn), orderOf(round * count + turn)),
          )
          await cluster.admin.flush()
        })
        if (round >= 2) micros[at] += cost.micros / (rounds * count)
      }
    }
    await cluster.close()
    return { 'put, CPU µs': micros[0], 'put with an index, CPU µs': micros[1] }
  },

  async largeValues() {
    const cluster = await openCluster({ dir, memory: 64 * 2 ** 20 })
    const files = cluster.bucket('files', latest)
    const [count, value] = [3_000, randomBytes(100_000)]
    const { written } = await costOf(async () => {
      for (let number = 0; number < count; number++) await files.put(keyOf(number), value, patient)
      await cluster.close()
    })
    return { '300 MB in values of 100 KB, times written': written / (count * value.length) }
  },

  /** Compares the binding alone with and without blob files, which keep large values outside the tables. */
  async blobFiles() {
    const { openRocksDB } = await import('../stores/growing.mjs')
    const value = randomBytes(100_000)
    const figures = {}
    for (const enableBlobFiles of [false, true]) {
      const name = enableBlobFiles ? 'blob files' : 'tables'
      const options = { enableBlobFiles, minBlobSize: 16_384, blobFileSize: 256 * 2 ** 20 }
      const database = await openRocksDB(`${dir}/${name}`, options)
      const before = usage()
      for (let megabytes = 1; megabytes <= 1_500; megabytes++) {
        const batch = database.write({ autoDestroy: true })
        for (let at = 0; at < 10; at++) batch.tryPut(randomBytes(12), value)
        await batch.flush()
        if (megabytes % 300 !== 0) continue
        await until(async () => (await database.getProperty('rocksdb.num-running-compactions')) === '0', 200)
        figures[`${megabytes} MB in ${name}, times written`] =
          (usage().written - before.written) / megabytes / 1e6
      }
      figures[`1500 MB in ${name}, CPU s`] = (usage().micros - before.micros) / 1e6
      await database.close()
    }
    return figures
  },

  /** The reaper keeps up if the delay is about the 6 s that its protocol takes with this `reapAfterMs`. */
  async expiry() {
    const cluster = await openCluster({ dir, memory, reapAfterMs: 2_000 })
    const sessions = cluster.bucket('sessions', latest)
    const count = settings.expiring * 10
    const writes = await costOf(() => fill(count / 10, (entries) => sessions.putMany(entries, patient)))
    // All keys are written before the first expires, so that the reaper's cost is measured alone.
    const first = Date.now() + 15 * writes.ms
    let written = 0
    await fill(count, (entries) => {
      const ttl = Math.max(1, Math.round(first + (1_000 * written) / settings.expiring - Date.now()))
      written += entries.length
      return sessions.putMany(entries, { ...patient, ttl })
    })
    await sleep(Math.max(0, first - Date.now()))
    const reaped = async () => (await nodesOf(cluster)).reduce((sum, node) => sum + node.reaped, 0)
    const { micros, read } = await costOf(() => until(async () => (await reaped()) >= count, 250))
    const delayMs = Date.now() - (first + 10_000)
    await cluster.close()
    return {
      'reaping, CPU µs a key': micros / count,
      'reaping, bytes read a key': read / count,
      'reaping, ms after the last expiry': delayMs,
    }
  },
}

// The parent kills this process once it has the results.
process.once('disconnect', () => process.exit(1))
process.send(await tasks[task]())
