// An application thread that uses a cluster opened by another thread. It runs the test's commands and reports
// the results.

import { parentPort, workerData } from 'node:worker_threads'

const { url, handle } = workerData
const { Cluster } = await import(url)

let cluster
let bucket
let outcomes = []
const further = []

/** A clock that all threads share. */
const hrtime = () => Number(process.hrtime.bigint())
const ofDeaths = ['coordinator-lost', 'quorum-lost', 'unavailable']

async function again(request) {
  for (;;) {
    try {
      return await request()
    } catch (error) {
      if (!ofDeaths.includes(error.code)) throw error
    }
  }
}

/** The number, state and start count of each node, such as `1:up:4`. */
function lives() {
  return cluster
    .status()
    .nodes.map(({ node, state, generation }) => `${node}:${state}:${generation}`)
    .join(' ')
}

const orders = {
  async attach() {
    cluster = await Cluster.attach(handle)
    bucket = cluster.bucket('default')
  },
  async attachMore({ count }) {
    for (let i = 0; i < count; i++) further.push(await Cluster.attach(handle))
  },
  detachOne: () => further.pop().close(),
  put: ({ key, value, options }) => bucket.put(key, value, options).then(({ w }) => w),
  get: ({ key, options }) => bucket.get(key, options).then(({ value }) => value),
  getSync: async ({ key }) => {
    const found = bucket.getSync(key)
    return found === undefined ? 'not in memory' : found.value
  },
  clear: () => bucket.clear(),
  count: () => bucket.count(),
  setBucket: ({ name, properties }) => cluster.setBucket(name, properties),
  properties: async ({ name }) => cluster.bucket(name).properties,
  status: async () => cluster.status(),
  /**
   * Writes this thread's keys and reads them back until the time `until`, and counts the stale reads. If a
   * put is refused or indeterminate because a node died, it is retried with the same value.
   */
  async load({ name, until }) {
    const seen = { puts: 0, missed: 0, how: [] }
    for (let i = 0; Date.now() < until; i++) {
      const key = `${name}.${i % 50}`
      const { w } = await again(() => bucket.put(key, String(i)))
      const [before, written] = [lives(), performance.now()]
      seen.puts++
      const { value } = await again(() => bucket.get(key))
      if (value === String(i)) continue
      seen.missed++
      const ms = performance.now() - written
      seen.how.push({ key, wanted: i, value, w, ms, before, after: lives() })
    }
    return seen
  },
  /**
   * Writes and reads this thread's keys until the time `until`. Returns every put and read with its start and
   * end time.
   */
  async record({ name, until }) {
    const puts = []
    const reads = []
    for (let i = 0; Date.now() < until; i++) {
      const value = `${name}.${i}`
      const keys = [0, 1, 2, 3].map((key) => `${name}.${key}`)
      const put = { value, begun: hrtime(), ended: 0 }
      await bucket.put(keys[i % 4], value)
      put.ended = hrtime()
      puts.push(put)
      const begun = hrtime()
      const found =
        i % 2 === 0 ? await bucket.getMany(keys) : await Promise.all(keys.map((key) => bucket.get(key)))
      reads.push({ begun, ended: hrtime(), put, values: found.flatMap(({ values }) => values) })
    }
    return { puts, reads }
  },
  /** Starts many puts. The command `outcomes` reports their results. */
  async begin({ count }) {
    outcomes = Array.from({ length: count }, (_, i) =>
      bucket.put(`begun.${i}`, i).then(
        () => 'ok',
        ({ code }) => code,
      ),
    )
    await new Promise((resolve) => setImmediate(resolve))
  },
  outcomes: async () => [...new Set(await Promise.all(outcomes))],
  /** Starts many puts, and then blocks this thread forever. */
  async freeze({ count }) {
    for (let i = 0; i < count; i++) bucket.put(`frozen.${i}`, 'x'.repeat(500)).catch(() => {})
    await new Promise((resolve) => setImmediate(resolve))
    parentPort.postMessage({ frozen: true })
    for (;;);
  },
  close: () => cluster.close(),
}

parentPort.on('message', async ({ order, ...what }) => {
  try {
    parentPort.postMessage({ result: await orders[order](what) })
  } catch (error) {
    parentPort.postMessage({ code: error.code ?? String(error.stack) })
  }
  if (order === 'close') parentPort.close()
})
