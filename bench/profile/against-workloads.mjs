// The workloads of against.mjs, in suites that share a process. A suite's `prepare` writes a directory once
// for each build, and its `open` creates the fixture of a round. A workload's `measure` runs one slice, and
// returns its costs by metric.
//
// Invariant: a workload uses only the public API, and lower is better for every metric.

import assert from 'node:assert/strict'
import { cpSync, existsSync, readFileSync, rmSync } from 'node:fs'
import { setTimeout as pause } from 'node:timers/promises'
import { kinds } from '../sample-values.mjs'
import { flushed, offer, priced } from '../tools.mjs'

const hourMs = 3_600_000
/** A slice ends early after this long, so that a severe regression cannot take hours to measure. */
const sliceMsMax = 200
const patient = { timeout: 60_000 }
const latest = { conflicts: 'last-write-wins' }
const inMemory = { ...latest, durability: 'memory', dw: 0 }

const nameOf = (at) => `user${String(at).padStart(6, '0')}`
const keys = Array.from({ length: 10_000 }, (_, at) => nameOf(at))
const keyOf = (at) => keys[(at * 7919) % keys.length]
const [small, medium, large] = [100, 2_000, 8_000].map((bytes) => Buffer.alloc(bytes, 'x'))
const batch = keys.slice(0, 1_000).map((key) => [key, small])
const documentOf = (at) => kinds.response.values[at % kinds.response.values.length]
const loadString = () => 'x'.repeat(100)
const loadObject = () => ({ name: 'x'.repeat(100), visits: 1 })
const queryOf = (id) => ({ id, fields: ['name'] })
const increment = (count = 0) => count + 1

/** About 300 KB of JSON in many small arrays, which take far more memory than their encoding. */
const loadPolygons = () =>
  Array.from({ length: 100 }, (_, id) => ({
    id,
    points: Array.from({ length: 140 }, (_, at) => [id + at / 128, 50 + at / 256]),
  }))

async function fill(bucket, count, valueAt) {
  for (let from = 0; from < count; from += 1_000) {
    const length = Math.min(1_000, count - from)
    const entries = Array.from({ length }, (_, at) => [nameOf(from + at), valueAt(from + at)])
    await bucket.putMany(entries, { ...patient, w: 3 })
  }
}

async function drain(items, expected) {
  let count = 0
  for await (const _ of items) count++
  assert.equal(count, expected)
}

/** A workload of `count` operations per slice. Its CPU time covers all threads. */
function repeated(count, inFlight, operation, { flushes = false, isTimed = false } = {}) {
  let next = 0
  const slice = async (fixture) => {
    const [first, startedAt] = [next, performance.now()]
    let end = first + count
    const loop = async () => {
      while (next < end) {
        await operation(fixture, next++)
        if (next % 16 === 0 && performance.now() - startedAt > sliceMsMax) end = next
      }
    }
    await Promise.all(Array.from({ length: inFlight }, loop))
    return { count: next - first, perSecond: (1000 * (next - first)) / (performance.now() - startedAt) }
  }
  return {
    measure: async (fixture) => {
      const settle = flushes ? () => flushed(fixture.cluster) : undefined
      const { cpu, perSecond } = await priced(() => slice(fixture), [], settle)
      return { 'CPU µs': cpu, ...(isTimed && { 'elapsed µs': 1e6 / perSecond }) }
    },
  }
}

/** Like `repeated`, but each slice includes the flush, for which the next workload would otherwise pay. */
const writes = (count, inFlight, operation, options) =>
  repeated(count, inFlight, operation, { flushes: true, ...options })

const read = async (bucket, key, options) => assert((await bucket.get(key, options)).value)

const requests = {
  open: async ({ dir, openCluster }) => {
    rmSync(dir, { recursive: true, force: true })
    const cluster = await openCluster({ memory: 256 * 2 ** 20 })
    const fixture = {
      cluster,
      bucket: cluster.bucket('memory', inMemory),
      documents: cluster.bucket('documents', inMemory),
      durable: cluster.bucket('durable', latest),
      exact: cluster.bucket('exact', { exact: true }),
      strings: cluster.cache('strings', { ttl: hourMs }),
      objects: cluster.cache('objects', { ttl: hourMs }),
      pages: cluster.cache('pages', { ttl: hourMs }),
      find: cluster.cache('memoized', { ttl: hourMs }).cached(loadString, { name: 'find' }),
      frozen: cluster.cache('frozen', { ttl: hourMs, values: 'shared' }),
    }
    await fill(fixture.bucket, keys.length, () => small)
    await fill(fixture.documents, 100, documentOf)
    await Promise.all(keys.slice(0, 1_000).map((key) => fixture.objects.set(key, loadObject())))
    await Promise.all(keys.slice(0, 100).map((key, at) => fixture.pages.set(key, documentOf(at))))
    await Promise.all(keys.slice(0, 100).flatMap((key) => [fixture.find(key), fixture.find(queryOf(key))]))
    return fixture
  },
  workloads: {
    'get, 1 in flight': repeated(15_000, 1, ({ bucket }, at) => read(bucket, keyOf(at))),
    'get, 64': repeated(15_000, 64, ({ bucket }, at) => read(bucket, keyOf(at))),
    'get with options, 64': repeated(15_000, 64, ({ bucket }, at) => read(bucket, keyOf(at), patient)),
    'get of a document, 64': repeated(6_000, 64, ({ documents }, at) => read(documents, keys[at % 100])),
    'cache hit, string': repeated(80_000, 1, ({ strings }, at) =>
      strings.getOrSet(keys[at % 100], loadString),
    ),
    'cache hit, object': repeated(60_000, 1, ({ objects }, at) =>
      objects.getOrSet(keys[at % 1_000], loadObject),
    ),
    'cache hit, document': repeated(10_000, 1, async ({ pages }, at) =>
      assert(await pages.get(keys[at % 100])),
    ),
    'cache hit, large frozen document': repeated(80_000, 1, ({ frozen }) =>
      frozen.getOrSet('map', loadPolygons),
    ),
    'memoized hit, string argument': repeated(40_000, 1, ({ find }, at) => find(keys[at % 100])),
    'memoized hit, object argument': repeated(20_000, 1, ({ find }, at) => find(queryOf(keys[at % 100]))),
    'listing of 10,000 keys': repeated(1, 1, ({ bucket }) => drain(bucket.keys(), keys.length)),
    'put, 64': repeated(3_000, 64, ({ bucket }, at) => bucket.put(keyOf(at), small)),
    'put, 1 in flight': repeated(200, 1, ({ bucket }, at) => bucket.put(keyOf(at), small)),
    'putMany of 1,000': repeated(3, 1, ({ bucket }) => bucket.putMany(batch)),
    'put, 64 on one key': repeated(2_000, 64, ({ bucket }) => bucket.put('hot', small)),
    'put of 2 KB, 64': repeated(1_000, 64, ({ bucket }, at) => bucket.put(keys[at % 1_000], medium)),
    'put of a document, 64': repeated(400, 64, ({ documents }, at) =>
      documents.put(keys[at % 100], documentOf(at)),
    ),
    'cache set, 64': repeated(2_000, 64, ({ objects }, at) => objects.set(keys[at % 1_000], loadObject())),
    'cache set of a document, 64': repeated(400, 64, ({ pages }, at) =>
      pages.set(keys[at % 100], documentOf(at)),
    ),
    'counter, 64 on one key': repeated(500, 64, ({ bucket }) => bucket.counter('sum').add(1, patient)),
    'durable put, 64': writes(1_500, 64, ({ durable }, at) => durable.put(keyOf(at), small), {
      isTimed: true,
    }),
    'durable put of 8 KB, 64': writes(256, 64, ({ durable }, at) => durable.put(keys[at % 1_000], large)),
    'exact update, 64 keys': writes(320, 64, ({ exact }, at) =>
      exact.update(keys[at % 64], increment, patient),
    ),
    'exact update, 64 on one key': writes(256, 64, ({ exact }) => exact.update('hot', increment, patient)),
    'tail latency of 2,000 puts a second': {
      measure: async ({ durable }) => {
        const { p999 } = await offer((at) => durable.put(keyOf(at), small), 2_000, 3, 1)
        return { 'p99.9 µs': p999 }
      },
    },
  },
}

/** Only Linux counts the bytes that a process reads. */
const countsReads = existsSync('/proc/self/io')
const bytesRead = () =>
  countsReads ? Number(/rchar: (\d+)/.exec(readFileSync('/proc/self/io', 'utf8'))[1]) : 0

/** The nodes of a large store begin to load it this long after their start. */
const warmingDelayMs = 3_000

/** Waits until the nodes have stopped loading objects in the background. */
async function untilLoaded() {
  await pause(warmingDelayMs)
  for (let attempt = 0; attempt < 50; attempt++) {
    const before = bytesRead()
    await pause(300)
    if (bytesRead() - before < 100_000) return
  }
}

/** Copies a prepared directory, so that every round starts with the same files. */
function freshCopy(dir) {
  const copy = `${dir}-copy`
  rmSync(copy, { recursive: true, force: true })
  cpSync(dir, copy, { recursive: true })
  return copy
}

const coldMemory = 4 * 2 ** 20
const loopRows = 3_000

const cold = {
  prepare: async ({ openCluster }) => {
    const cluster = await openCluster({ memory: coldMemory })
    const rows = cluster.bucket('rows', latest)
    // The first range makes the nodes maintain the key order.
    await rows.range({ limit: 1, ...patient })
    await fill(rows, keys.length, (id) => ({ id, text: 'x'.repeat(800) }))
    await cluster.close()
  },
  open: async ({ dir, openCluster }) => {
    const cluster = await openCluster({ dir: freshCopy(dir), memory: coldMemory })
    const rows = cluster.bucket('rows', latest)
    await untilLoaded()
    return { cluster, rows }
  },
  workloads: {
    'cold loop, per row': {
      runsOnce: true,
      measure: async ({ rows }) => {
        const before = bytesRead()
        const { cpuMs } = await timed(() => drain(rows.range({ to: keys[loopRows], ...patient }), loopRows))
        const bytes = (bytesRead() - before) / loopRows
        return { 'CPU µs': (1000 * cpuMs) / loopRows, ...(countsReads && { 'bytes read': bytes }) }
      },
    },
    'cold get, 64': repeated(500, 64, ({ rows }, at) => read(rows, keyOf(at), patient)),
  },
}

async function timed(work) {
  const [before, startedAt] = [process.cpuUsage(), performance.now()]
  const result = await work()
  const { user, system } = process.cpuUsage(before)
  return { result, ms: performance.now() - startedAt, cpuMs: (user + system) / 1000 }
}

const restart = {
  prepare: async ({ openCluster }) => {
    const cluster = await openCluster()
    await fill(cluster.bucket('sessions', { ...latest, ttl: 24 * hourMs }), 40_000, loadString)
    await cluster.close()
  },
  open: async ({ dir, entry, openCluster }) => {
    const { clock } = await entry('./testing')
    clock.advance(48 * hourMs)
    const copy = freshCopy(dir)
    return { reopen: () => openCluster({ dir: copy }) }
  },
  workloads: {
    'restart with 40,000 expired keys': {
      runsOnce: true,
      measure: async ({ reopen }) => {
        const { result: cluster, ...open } = await timed(reopen)
        await cluster.bucket('sessions').put('new', 'x', patient)
        const close = await timed(() => cluster.close())
        return {
          'open, ms': open.ms,
          'open, CPU ms': open.cpuMs,
          'close, ms': close.ms,
          'close, CPU ms': close.cpuMs,
        }
      },
    },
  },
}

export const suites = { requests, cold, restart }

/** One workload of each kind, which keeps a default run to a few minutes. */
export const defaultWorkloads = [
  'get, 64',
  'get of a document, 64',
  'cache hit, object',
  'cache hit, document',
  'cache hit, large frozen document',
  'put, 64',
  'put of a document, 64',
  'cache set, 64',
  'cache set of a document, 64',
  'durable put, 64',
  'exact update, 64 keys',
  ...Object.keys({ ...cold.workloads, ...restart.workloads }),
]
