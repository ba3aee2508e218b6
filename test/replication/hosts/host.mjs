// One host of a scenario, in its own process: a cluster with a home in NATS, and clients that write to it. It
// reports each acknowledged write to the test, and executes the test's requests (hosts.ts).

import { setTimeout as sleep } from 'node:timers/promises'
import { connect } from '@nats-io/transport-node'
import { jetstream } from '../../../dist/adapters/jetstream.js'
import { clock } from '../../../dist/client/testing/testing.js'
import { Cluster } from '../../../dist/ringspun.js'

const { name, host, dir, servers, aheadMs } = JSON.parse(process.argv[2])
const writersCount = 4
const pauseMs = 4
const lookMs = 500
/** The timeout is generous, since the machine may be busy. */
const homed = { home: true, timeout: 60_000 }
const cartKeys = Array.from({ length: 20 }, (_, at) => `cart-${at}`)

if (aheadMs > 0) clock.advance(aheadMs)
const home = jetstream({
  name,
  host,
  // The servers advertise each other to clients. Ignore that, so that this host cannot bypass the test's
  // proxy.
  connect: () =>
    connect({ servers, ignoreClusterUpdates: true, reconnectTimeWait: 100, maxReconnectAttempts: -1 }),
})
const log = (level, text) => process.send({ log: `${host} ${level}: ${text}` })
const cluster = await Cluster.open({ dir, home, log, nodes: 3, partitions: 8, memory: 32 * 1024 * 1024 })
const merge = (a, b) => [...new Set([...a, ...b])].sort()
const carts = cluster.bucket('carts', { conflicts: 'siblings', merge, home: 'all' })
/** Each key is written once by one host, and may be deleted by any host. */
const once = {
  tickets: cluster.bucket('tickets', { conflicts: 'siblings', home: 'all' }),
  notes: cluster.bucket('notes', { conflicts: 'last-write-wins', home: 'all' }),
}

let isWriting = false
let written = 0
let writers = []
/** Events not yet reported to the test, as [what, bucket, key, item]. */
let news = []

/** Reports the events. Resolves once the test will receive them even if this process is killed. */
function tell() {
  const told = news
  news = []
  return told.length === 0 ? undefined : new Promise((resolve) => process.send({ news: told }, resolve))
}
setInterval(tell, 20).unref()

/** The keys seen from all hosts, as candidates for deletion. */
const seen = { tickets: [], notes: [] }

async function look() {
  while (isWriting) {
    for (const [name, bucket] of Object.entries(once)) seen[name] = await keysOf(bucket).catch(() => [])
    await sleep(lookMs)
  }
}

async function keysOf(bucket) {
  const keys = []
  for await (const key of bucket.keys({ keyType: 'text' })) keys.push(key)
  return keys
}

const any = (all) => all[Math.floor(Math.random() * all.length)]
/** Includes the pid, because the same host may have written before it was killed. */
const nextName = () => `${host}-${process.pid}-${++written}`

async function addToCart() {
  const key = any(cartKeys)
  const item = nextName()
  await carts.update(key, (items = []) => [...items, item].sort())
  news.push(['added', 'carts', key, item])
}

async function putOnce(bucket) {
  const key = nextName()
  await once[bucket].put(key, key)
  news.push(['put', bucket, key])
}

async function deleteSeen(bucket) {
  const key = any(seen[bucket])
  if (key === undefined) return
  const { value, context } = await once[bucket].get(key)
  if (value === undefined) return
  news.push(['deleting', bucket, key])
  await tell()
  await once[bucket].delete(key, { context })
  news.push(['deleted', bucket, key])
}

async function write() {
  while (isWriting) {
    const what = Math.random()
    const bucket = Math.random() < 0.5 ? 'tickets' : 'notes'
    try {
      if (what < 0.4) await addToCart()
      else if (what < 0.8) await putOnce(bucket)
      else await deleteSeen(bucket)
    } catch (error) {
      news.push(['failed', error.code ?? String(error)])
    }
    await sleep(pauseMs)
  }
}

async function contents() {
  const all = {}
  for (const bucket of [carts, once.tickets, once.notes]) {
    const entries = []
    for await (const { key, values } of bucket.entries({ keyType: 'text' }))
      entries.push([key, values.length > 1 && bucket === carts ? values.reduce(merge) : values.flat()])
    all[bucket.name] = entries.sort(([a], [b]) => (a < b ? -1 : 1))
  }
  return all
}

const requests = {
  start() {
    isWriting = true
    writers = [look(), ...Array.from({ length: writersCount }, write)]
  },
  async stop() {
    isWriting = false
    await Promise.all(writers)
    tell()
  },
  contents,
  status: () => cluster.status().home,
  /** A put that waits for the home. */
  putHomed: async (key) => void (await once.notes.put(key, key, homed)),
  getHomed: async (key) => (await once.notes.get(key, homed)).value,
  close: () => cluster.close(),
}

process.on('message', async ({ id, ask, about }) => {
  try {
    process.send({ id, answer: await requests[ask](about) })
  } catch (error) {
    process.send({ id, error: error.stack ?? String(error) })
  }
  if (ask === 'close') process.disconnect()
})
// Exit when the test process is gone.
process.once('disconnect', () => process.exit())
process.send({ id: 0 })
