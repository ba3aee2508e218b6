// One contestant of builds.mjs: opens a cluster of the given build, and runs a workload whenever it is asked
// to.

import { pathToFileURL } from 'node:url'
import { offer, temporaryDirectory } from '../tools.mjs'

const { Cluster } = await import(pathToFileURL(`${process.argv[2]}/dist/ringspun.js`).href)
const { dir, remove } = temporaryDirectory()
const cluster = await Cluster.open({ dir, nodes: 3, memory: 64 * 1024 * 1024, log: () => {} })
const bucket = cluster.bucket('memory', { conflicts: 'last-write-wins', durability: 'memory', dw: 0 })
const durable = cluster.bucket('durable', { conflicts: 'last-write-wins' })
const exact = cluster.bucket('exact', { exact: true })
const cache = cluster.cache('texts', { ttl: 3_600_000 })
const objects = cluster.cache('objects', { ttl: 3_600_000 })
const loadText = () => 'x'.repeat(100)
const loadObject = () => ({ name: 'x'.repeat(100), visits: 1 })
const keys = Array.from({ length: 10_000 }, (_, at) => `user${at}`)
const keyOf = (at) => keys[(at * 7919) % keys.length]
const value = Buffer.alloc(100, 'x')
const large = Buffer.alloc(2_000, 'x')
const page = Buffer.alloc(8_000, 'x')
const patient = { timeout: 60_000 }
const increment = (count = 0) => count + 1

async function listKeys() {
  for await (const _ of bucket.keys());
}

const coldKeys = 40_000
const coldDirectory = temporaryDirectory()
let coldCluster
let cold

/** Stores 40 MB, and reopens the cluster with 4 MiB of memory. That also empties the memtables. */
async function fillCold() {
  if (cold !== undefined) return
  const sizes = { nodes: 3, valueBytesMax: 1_000 }
  const options = { dir: coldDirectory.dir, ...sizes, conflicts: 'last-write-wins', log: () => {} }
  const first = await Cluster.open(options)
  for (let from = 0; from < coldKeys; from += 1_000) {
    const entries = Array.from({ length: 1_000 }, (_, at) => [`cold${from + at}`, large.subarray(0, 950)])
    await first.bucket('cold').putMany(entries, { ...patient, w: 3 })
  }
  await first.close()
  coldCluster = await Cluster.open({ ...options, memory: 4 * 1024 * 1024 })
  cold = coldCluster.bucket('cold')
}

const getCold = () => cold.get(`cold${Math.floor(Math.random() * coldKeys)}`, patient)

/** For each workload: operations per round, operations in flight, the operation, and its preparation. */
const workloads = {
  'get, 1 in flight': [100_000, 1, async (at) => (await bucket.get(keyOf(at))).value],
  'get, 64': [100_000, 64, async (at) => (await bucket.get(keyOf(at))).value],
  'get with options, 64': [100_000, 64, async (at) => (await bucket.get(keyOf(at), patient)).value],
  'get beyond memory, 64': [5_000, 64, getCold, fillCold],
  'cache hit, decoded value': [500_000, 1, (at) => cache.getOrSet(keys[at % 1_000], loadText)],
  'cache hit, shared memory': [100_000, 1, (at) => objects.getOrSet(keys[at % 1_000], loadObject)],
  'cache get': [500_000, 1, (at) => cache.get(keys[at % 1_000])],
  'listing of 10,000 keys': [5, 1, listKeys],
  'put, 1 in flight': [500, 1, (at) => bucket.put(keyOf(at), value)],
  'put, 64': [10_000, 64, (at) => bucket.put(keyOf(at), value)],
  'put of 2 kB, 64': [5_000, 64, (at) => bucket.put(`large${at % 1_000}`, large)],
  'put, 64 on one key': [10_000, 64, () => bucket.put('hot', value)],
  'durable put, 64': [10_000, 64, (at) => durable.put(keyOf(at), value)],
  'durable put of 8 kB, 64': [2_000, 64, (at) => durable.put(`page${at % 1_000}`, page)],
  'counter, 64 on one key': [2_000, 64, () => bucket.counter('sum').add(1, patient)],
  'exact update, 64 keys': [640, 64, (at) => exact.update(keys[at % 64], increment, patient)],
  'exact update, 64 on one key': [128, 64, () => exact.update('hot', increment, patient)],
}

async function measure([count, inFlight, operation, prepare]) {
  await prepare?.()
  let next = 0
  const before = process.cpuUsage()
  const startedAt = performance.now()
  const loop = async () => {
    while (next < count) await operation(next++)
  }
  await Promise.all(Array.from({ length: inFlight }, loop))
  const { user, system } = process.cpuUsage(before)
  return { micros: (user + system) / count, perSecond: (1000 * count) / (performance.now() - startedAt) }
}

const tail = 'p99.9 of 2,000 durable puts a second'

async function measureTail() {
  const { p999, perSecond } = await offer((at) => durable.put(keyOf(at), value), 2_000, 3, 1)
  return { micros: p999, perSecond }
}

await bucket.putMany(
  keys.map((key) => [key, value]),
  { ...patient, w: 3 },
)
process.on('message', async (name) =>
  process.send(await (name === tail ? measureTail() : measure(workloads[name]))),
)
process.once('disconnect', () =>
  Promise.all([cluster.close(), coldCluster?.close()]).finally(remove).finally(coldDirectory.remove),
)
process.send([...Object.keys(workloads), tail])
