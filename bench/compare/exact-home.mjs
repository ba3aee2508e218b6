// What does an exact bucket with a home cost? Compares an uncontended `update` with the same read and
// conditional write through the NATS client, in turns. Then 64 callers on each of three hosts add to one
// counter, and every message that the hosts send to NATS is counted. `--servers 1` uses one server instead of
// three. The hosts share this process, and each has its own connection.

import { jetstream } from '../../dist/adapters/jetstream.js'
import { Cluster } from '../../dist/index.js'
import { startNats } from '../../scripts/servers/nats.mjs'
import { until } from '../../scripts/servers/program.mjs'
import { alternate, diskDirectory, median, ratio, ratioText, table } from '../tools.mjs'

const rounds = 9
const warmUps = 3
const callers = 64

export async function run({ seconds, options }) {
  const { dir, remove } = diskDirectory(options.dir)
  const replicas = Number(options.servers ?? 3)
  const nats = await startNats(dir, replicas, { noAsyncTraces: true })
  const hosts = []
  try {
    if (nats === undefined) return []
    const direct = await directUpdate(nats, replicas)
    hosts.push(await openHost(dir, nats, 'a'))
    const latencies = await compareUpdates(hosts[0].bucket, direct, seconds)
    for (const name of ['b', 'c']) hosts.push(await openHost(dir, nats, name))
    return [...latencies, ...(await contend(hosts, seconds))]
  } finally {
    await Promise.all(hosts.map(({ cluster }) => cluster.close()))
    await nats?.close()
    remove()
  }
}

async function openHost(dir, nats, name) {
  const connection = await nats.connect()
  const home = jetstream({ name: 'bench', host: name, connect: () => connection })
  const cluster = await Cluster.open({ dir: `${dir}/host-${name}`, home, timeout: 60_000 })
  const bucket = cluster.bucket('stock', { exact: true, home: 'all' })
  await bucket.get('hits')
  return { name, cluster, bucket, sent: () => connection.stats().outMsgs }
}

async function directUpdate(nats, replicas) {
  const manager = await nats.jetstream.jetstreamManager(nats.connection, { checkAPI: false })
  const client = manager.jetstream()
  const stream = { name: 'direct', subjects: ['direct'], num_replicas: replicas, max_msgs_per_subject: 1 }
  await until('JetStream', async () => {
    await manager.streams.add(stream)
    await client.publish('direct', '0')
  })
  return async () => {
    const found = await manager.streams.getMessage('direct', { last_by_subj: 'direct' })
    await client.publish('direct', String(found.json() + 1), { expect: { lastSubjectSequence: found.seq } })
  }
}

async function compareUpdates(bucket, direct, seconds) {
  const contestant = (name, call) => ({ name, run: () => oneByOne(call, (seconds * 1000) / 6) })
  const increment = (count = 0) => count + 1
  let keys = 0
  const contestants = [
    contestant('NATS client: read and conditional write', direct),
    contestant('update', () => bucket.update('tea', increment)),
    contestant('update of a new key', () => bucket.update(`new${keys++}`, increment)),
    contestant('get', () => bucket.get('tea')),
  ]
  const results = await alternate(contestants, rounds, warmUps)
  table(
    results.map((each) => ({
      call: each.name,
      'median ms': each.ms,
      'times the NATS client': ratioText(ratio(each, results[0], 'ms')),
    })),
  )
  return results
}

async function oneByOne(call, ms) {
  const times = []
  const start = performance.now()
  for (let at = start; at < start + ms; at = performance.now()) {
    await call()
    times.push(performance.now() - at)
  }
  return { perSecond: (1000 * times.length) / (performance.now() - start), ms: median(times) }
}

async function contend(hosts, seconds) {
  const end = performance.now() + 2000 * seconds
  const drive = async ({ name, bucket, sent }) => {
    const row = { host: name, increments: 0, 'slowest ms': 0 }
    const before = sent()
    const caller = async () => {
      for (let at = performance.now(); at < end; at = performance.now()) {
        await bucket.counter('hits').add(1)
        row.increments++
        row['slowest ms'] = Math.max(row['slowest ms'], performance.now() - at)
      }
    }
    await Promise.all(Array.from({ length: callers }, caller))
    return { ...row, 'requests per increment': (sent() - before) / row.increments }
  }
  const rows = await Promise.all(hosts.map(drive))
  const total = rows.reduce((sum, { increments }) => sum + increments, 0)
  const stored = await hosts[0].bucket.counter('hits').get()
  if (stored !== total) throw new Error(`the counter is ${stored} after ${total} increments`)
  table(rows)
  return rows.map((row) => ({
    ...row,
    name: `counter on host ${row.host}`,
    perSecond: row.increments / (2 * seconds),
  }))
}
