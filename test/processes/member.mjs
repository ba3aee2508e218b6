// An application process that shares a cluster with others. It executes the test's commands and reports the
// results.

const { Cluster } = await import(process.argv[2])

let cluster
let cache
let loads = 0
let counter
let finishLoad
let loop
const events = []
const log = []
const bucket = (name = 'default') => cluster.bucket(name)

/** Retries a write after a transient or indeterminate failure, as an application would. */
async function insist(request, seen) {
  for (;;) {
    try {
      return await request()
    } catch (error) {
      seen.failures[error.code] = (seen.failures[error.code] ?? 0) + 1
      if (!['coordinator-lost', 'quorum-lost', 'unavailable', 'recovering'].includes(error.code)) throw error
    }
  }
}

/** Returns the first result from shared memory, which gives none while the replicas are slow or differ. */
async function getFromMemory({ key }) {
  for (;;) {
    const found = bucket().getSync(key)
    if (found !== undefined) return found.values
    await new Promise((resolve) => setTimeout(resolve, 5))
  }
}

const orders = {
  /** The `ttl` exceeds the `timeout`, so the call fails if an earlier release was lost. */
  lock({ options }) {
    const work = ({ token }) => new Promise((resolve) => setTimeout(resolve, 2, token))
    return cluster.lock('turns', work, { ttl: 600_000, timeout: 60_000, ...options })
  },
  async open({ options, from }) {
    if (from !== undefined) process.chdir(from)
    cluster = await Cluster.open({
      conflicts: 'siblings',
      ...options,
      log: (level, text) => log.push(`${level} ${text}`),
    })
  },
  async setAccounts({ from, to, value }) {
    const accounts = cluster.bucket('accounts', { exact: true })
    const keys = Array.from({ length: to - from }, (_, at) => [accounts, `account ${from + at}`])
    await insist(() => cluster.update(keys, () => keys.map(() => value), { timeout: 60_000 }), {
      failures: {},
    })
  },
  async startLoop() {
    loop = cluster
      .bucket('accounts', { exact: true })
      .range({ limit: 1, timeout: 60_000 })
      [Symbol.asyncIterator]()
    await loop.next()
  },
  async finishLoop() {
    const values = []
    for await (const { value } of loop) values.push(value)
    return values
  },
  async countSnapshots() {
    await cluster.core.activity.refresh()
    return cluster.core.activity.tables.snapshots().length
  },
  killNode: () => cluster.faults.kill(1),
  backup: ({ file }) => cluster.admin.backup(file),
  log: () => log,
  options: () => cluster.options,
  status: () => cluster.status(),
  put: async ({ name, key, value, options }) => (await bucket(name).put(key, value, options)).w,
  /** Retries, because a put may be sent before the process notices that the holder has exited. */
  putAgain: async ({ key, value }) => {
    await insist(() => bucket().put(key, value, { timeout: 60_000 }), { failures: {} })
  },
  get: async ({ name, key, options }) => (await bucket(name).get(key, options)).values,
  getSync: ({ key }) => bucket().getSync(key)?.values ?? 'not in memory',
  getFromMemory,
  keys: async ({ name }) => {
    const found = []
    for await (const key of bucket(name).keys({ keyType: 'text' })) found.push(key)
    return found.sort()
  },
  count: ({ name }) => bucket(name).count(),
  clear: ({ name }) => bucket(name).clear(),
  setBucket: ({ name, properties }) => cluster.setBucket(name, properties),
  properties: ({ name }) => bucket(name).properties,
  verify: async () => (await cluster.verify()).equal,
  async aborted() {
    const controller = new AbortController()
    controller.abort()
    await bucket().get('k', { signal: controller.signal })
  },
  /**
   * Makes concurrent calls for the same key. With `isHeld`, the loader waits for the `finishLoad` command.
   */
  async load({ key, calls, isHeld = false }) {
    cache ??= cluster.cache('numbers', { ttl: 600_000, jitter: 0 })
    const loader = async () => {
      loads++
      await new Promise((resolve) => {
        if (!isHeld) return setTimeout(resolve, 100)
        finishLoad = resolve
        process.send({ isLoading: true })
      })
      return `loaded by ${process.pid}`
    }
    const values = await Promise.all(
      Array.from({ length: calls }, () => cache.getOrSet(key, loader, { tags: [key] })),
    )
    return { loads, values: [...new Set(values)] }
  },
  /** Starts a watch, whose events accumulate in `events`. */
  async watch({ name }) {
    const watching = bucket(name).watch({ keyType: 'text' })
    events.push((await watching.next()).value)
    void (async () => {
      for await (const event of watching) events.push(event)
    })()
  },
  events: () => events,
  add({ name, key }) {
    counter ??= bucket(name).counter(key)
    return counter.add()
  },
  finishLoad: () => finishLoad(),
  set: ({ key, value }) => cache.set(key, value),
  invalidate: ({ tag }) => cache.invalidate([tag]),
  /**
   * Puts its own keys sequentially, and reports its progress. `longestMs` is the longest gap between two
   * acknowledgements.
   */
  async write({ name, count, options }) {
    const seen = { longestMs: 0, failures: {} }
    let last = performance.now()
    for (let i = 0; i < count; i++) {
      await insist(() => bucket(name).put(`${name}.${i}`, i, options), seen)
      const now = performance.now()
      seen.longestMs = Math.max(seen.longestMs, now - last)
      last = now
      if (i % 100 === 0) process.send({ written: i })
    }
    return seen
  },
  /** Puts until the process is killed, and reports each acknowledged number. */
  writeForEver({ name, width = 8 }) {
    const write = async (from) => {
      for (let i = from; ; i += width) {
        await bucket().put(`${name}.${i}`, i)
        process.send({ written: i })
      }
    }
    for (let from = 0; from < width; from++) void write(from)
  },
  /**
   * Reads without yielding to the event loop, until shared memory stops responding or returns a different
   * value.
   */
  async spin({ key, msMax }) {
    const first = JSON.stringify(await getFromMemory({ key }))
    process.send({ spinning: first })
    const until = performance.now() + msMax
    for (;;) {
      const found = bucket().getSync(key)
      if (found === undefined) return 'memory does not answer'
      if (JSON.stringify(found.values) !== first) return found.values
      if (performance.now() > until) return 'still the old value'
    }
  },
  /** Closes the cluster but keeps the process running, so that it can open the cluster again. */
  detach: () => cluster.close(),
  close: () => cluster.close(),
}

process.on('message', async ({ order, call, ...what }) => {
  try {
    process.send({ call, result: await orders[order](what) })
  } catch (error) {
    process.send({ call, code: error.code ?? String(error.stack), text: error.message })
  }
  if (order === 'close') process.disconnect()
})
process.send({ isReady: true })
