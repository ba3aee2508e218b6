// One pod of shop.mjs. It has the sessions and the rate limiter of examples/shop, and generates its own
// visitors at a fixed rate, without HTTP.

import { randomUUID } from 'node:crypto'
import { promisify } from 'node:util'
import { connect } from '@nats-io/transport-node'
import { jetstream } from '../../dist/adapters/jetstream.js'
import { expressRateLimitStore } from '../../dist/adapters/rate-limit.js'
import { sessionStore } from '../../dist/adapters/session.js'
import { Cluster } from '../../dist/index.js'

const lifetimeMs = 10_000
const batchKeys = 1_000
const { dir, servers, reapAfterMs, rate, keys = 0 } = JSON.parse(process.argv[2])
const home = jetstream({ name: 'shop', connect: () => connect({ servers, timeout: 2_000 }) })
const cluster = await Cluster.open({ dir, threads: 3, reapAfterMs, home })
const exact = (name) => cluster.bucket(name, { exact: true, home: 'all' })
const limiter = expressRateLimitStore(exact('limits'))
limiter.init({ windowMs: lifetimeMs })
const sessions = sessionStore(exact('sessions'))
const save = promisify(sessions.set).bind(sessions)
const users = cluster.bucket('users', { conflicts: 'last-write-wins', home: 'all' })
let counts = { latencies: [], failed: 0 }
let timer

async function visit(id, dueAt) {
  try {
    await limiter.increment(id)
    const cookie = { originalMaxAge: lifetimeMs, expires: new Date(Date.now() + lifetimeMs) }
    await save(id, { user: id, cart: [], cookie })
    counts.latencies.push(performance.now() - dueAt)
  } catch (error) {
    if (error.code !== 'closed' && counts.failed++ === 0) console.error(error.message)
  }
}

function serve() {
  let dueAt = performance.now()
  timer = setInterval(() => {
    for (; dueAt < performance.now(); dueAt += 1000 / rate) void visit(randomUUID(), dueAt)
  }, 10)
}

process.on('message', (command) => {
  if (command === 'serve') serve()
  process.send({ ...counts, rss: process.memoryUsage.rss() })
  counts = { latencies: [], failed: 0 }
})
process.once('disconnect', () => process.exit())
process.once('SIGTERM', async () => {
  clearInterval(timer)
  await cluster.close()
  process.exit()
})
await cluster.ready()
for (let done = 0; done < keys; done += batchKeys) {
  const length = Math.min(batchKeys, keys - done)
  const entries = Array.from({ length }, (_, at) => [`user-${done + at}`, 'x'.repeat(100)])
  await users.putMany(entries, { home: true, timeout: 60_000 })
}
process.send(performance.now())
