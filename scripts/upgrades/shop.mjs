// One worker of the application that check-upgrades.mjs upgrades. A request /ACTION/ID runs one action.

import { appendFileSync, existsSync, readFileSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { Server } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import { withBackend } from 'bullmq'
import { Cluster } from 'ringspun'
import { bullmq, connection } from 'ringspun/bullmq'

const { memory, nodes, timeout } = JSON.parse(process.env.SHOP)
const waits = { timeout }
const cluster = await Cluster.open({ dir: './data', nodes, shared: { lingerMs: 0, memory } })
const [accounts, totals] = ['accounts', 'totals'].map((name) => cluster.bucket(name, { exact: true }))
const [orders, jobs, visits] = ['orders', 'jobs', 'visits'].map((name) =>
  cluster.bucket(name, { conflicts: 'last-write-wins' }),
)
const [map, set] = [visits.map('map'), visits.set('set')]
const pages = cluster.cache('pages', { ttl: 600_000 })
const { Queue, Worker } = withBackend(await bullmq(cluster))
const queue = new Queue('mail', { connection, defaultJobOptions: { attempts: 5, removeOnComplete: true } })
const runJob = async ({ data, timestamp }) =>
  void (await jobs.put(String(data.id), Date.now() - timestamp, waits))
const worker = new Worker('mail', runJob, { connection })
for (const each of [queue, worker]) each.on('error', (error) => console.error(error))

async function idsIn(bucket) {
  const ids = []
  for await (const key of bucket.keys({ ...waits, keyType: 'text' })) ids.push(Number(key))
  return ids
}

const idsPerBucket = 100
const notesOf = (id) => cluster.bucket(`notes-${Math.floor(id / idsPerBucket)}`)

async function notesUpTo(lastId) {
  const found = []
  for (let first = 0; first <= lastId; first += idsPerBucket) {
    const ids = Array.from({ length: idsPerBucket }, (_, at) => first + at)
    const results = await notesOf(first).getMany(ids.map(String), waits)
    found.push(...ids.filter((_, at) => results[at].value))
  }
  return found
}

const actions = {
  page: (id) => pages.getOrSet(`page ${id % 50}`, () => id % 50),
  /** Most calls get a stored failure, which a worker of the other release may have written. */
  async missing(id) {
    const fail = async ({ key }) => {
      await sleep(20)
      throw Object.assign(new RangeError(`no ${key}`), { code: 'E_MISSING', status: 404 })
    }
    if (id % 25 === 0) await pages.invalidate('users', 'gone')
    const describe = ({ name, code, message }) => `${name} ${code}: ${message}`
    return pages.getOrSet(`user ${id % 3}`, fail, { tags: ['users'] }).catch(describe)
  },
  order: async (id) => void (await orders.put(String(id), true, waits)),
  /** Workers of both releases create these buckets, which the releases give different modes. */
  note: async (id) => void (await notesOf(id).put(String(id), true, waits)),
  job: async (id) => void (await queue.add('mail', { id })),
  counter: async () => void (await visits.counter('count').add(1, waits)),
  /** The map and the set also get a negative ID, which must be gone again. */
  async map(id) {
    await map.put({ [id]: true, [-id]: true }, waits)
    await map.delete(String(-id), waits)
    return map.get(String(-id), waits)
  },
  async set(id) {
    await set.add([String(id), String(-id)], waits)
    await set.delete(String(-id), waits)
    return (await set.has(String(-id), waits)) || undefined
  },
  async transfer(id) {
    const keys = [
      [accounts, `${id % 20}`],
      [accounts, `${(id + 1 + (id % 19)) % 20}`],
      [totals, 'transfers'],
    ]
    await cluster.update(keys, ([from = 0, to = 0, count = 0]) => [from - id, to + id, count + 1], waits)
  },
  async sum() {
    let sum = 0
    for await (const { value } of accounts.entries(waits)) sum += value
    return sum
  },
  /** Two owners at once would lose an increment. */
  lock() {
    const increment = async () => {
      const { value = 0 } = await totals.get('locks', waits)
      await sleep(2)
      await totals.put('locks', value + 1, waits)
    }
    return cluster.lock('counter', increment, { ...waits, ttl: timeout })
  },
  async stored(lastId) {
    const [transfer, lock] = (await totals.getMany(['transfers', 'locks'], waits)).map(({ value }) => value)
    return {
      order: await idsIn(orders),
      note: await notesUpTo(lastId),
      job: await idsIn(jobs),
      transfer,
      lock,
      counter: await visits.counter('count').get(waits),
      map: Object.keys(await map.all(waits)).map(Number),
      set: (await set.all(waits)).map(Number),
    }
  },
  /** The longest time from adding a job to running it. */
  async jobWaitMs() {
    let longest = 0
    for await (const { value } of jobs.entries(waits)) longest = Math.max(longest, value)
    return longest
  },
  nodesUp: () => cluster.status().nodes.filter(({ state }) => state === 'up').length,
  sharesMemory: () => orders.getSync('0') !== undefined,
}

/**
 * Starts to sum the accounts, and continues once another holder is serving. Transfers go on meanwhile, so the
 * sum is 0 only if the loop keeps its snapshot.
 */
async function sumAcrossHandover() {
  const holders = () => readFileSync('data/processes/log', 'utf8').split(' is serving ').length
  const before = holders()
  let [sum, count] = [0, 0]
  for await (const { value } of accounts.entries(waits)) {
    while (holders() === before) await sleep(100)
    sum += value
    count++
  }
  return count === 0 ? 'no accounts' : sum
}

// The file exists from the first deployment on.
if (existsSync('loops'))
  sumAcrossHandover()
    .catch(({ message }) => message)
    .then((result) => appendFileSync('loops', `${result}\n`))

const server = createServer(async (request, response) => {
  const [, action, id] = request.url.split('/')
  try {
    response.end(JSON.stringify({ result: await actions[action](Number(id)) }))
  } catch ({ code, outcome, message }) {
    response.end(JSON.stringify({ error: { code, outcome, message } }))
  }
})
// All workers of a cluster get the same port.
server.listen(0, '127.0.0.1', () => {
  writeFileSync('port', String(server.address().port))
  process.send('ready')
})
// An HTTP server's own `close` also resets the connections whose request it has yet to read.
process.once('SIGINT', () =>
  Server.prototype.close.call(server, async () => {
    for (const each of [worker, queue, cluster]) await each.close()
    process.exit()
  }),
)
