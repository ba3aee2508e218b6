// How long does it take to list one user's ten keys? The calls take turns with lmdb-js and Redis, in buckets
// of `--sizes` keys (default 2000,200000). The listings are timed after the nodes have built the key list.

import { Redis } from 'ioredis'
import { open } from 'lmdb'
import { Cluster } from '../../dist/index.js'
import { freePorts, startProgram, until } from '../../scripts/servers/program.mjs'
import { alternate, diskDirectory, flushed, median, table } from '../tools.mjs'

const keysPerUser = 10
const chunk = 10_000
const roundMs = 300

export async function run({ options }) {
  const { dir, remove } = diskDirectory(options.dir)
  const [port] = await freePorts(1)
  const listen = ['--port', String(port), '--bind', '127.0.0.1', '--save', '']
  const server = await startProgram('redis-server', listen, `${dir}/redis`)
  const redis = server && new Redis({ port, host: '127.0.0.1' }).on('error', () => {})
  const lmdb = open(`${dir}/lmdb`)
  const settings = { nodes: 3, conflicts: 'last-write-wins', timeout: 120_000, log: () => {} }
  const cluster = await Cluster.open({ dir: `${dir}/ringspun`, ...settings })
  try {
    if (redis) await until('Redis', () => redis.ping())
    const results = {}
    for (const size of (options.sizes ?? '2000,200000').split(',').map(Number)) {
      const stores = { cluster, bucket: cluster.bucket('todos'), redis, lmdb }
      await fill(stores, size)
      results[size] = await measure(stores, size)
      console.log(`${size.toLocaleString('en')} keys, median latency`)
      table(results[size].map(({ call, ms }) => ({ call, ms: ms.toPrecision(3) })))
      await Promise.all([stores.bucket.clear(), redis?.flushall(), lmdb.clearAsync()])
    }
    return results
  } finally {
    redis?.disconnect()
    await Promise.all([server?.stop(), lmdb.close(), cluster.close()])
    remove()
  }
}

async function fill({ cluster, bucket, redis, lmdb }, size) {
  const rowOf = (id) => [`user:${Math.floor(id / keysPerUser)}:${id}`, { title: 'Buy lamps', id }]
  for (let first = 0; first < size; first += chunk) {
    const rows = Array.from({ length: Math.min(chunk, size - first) }, (_, at) => rowOf(first + at))
    await bucket.putMany(rows)
    await redis?.mset(new Map(rows.map(([key, value]) => [key, JSON.stringify(value)])))
    await Promise.all(rows.map((row) => lmdb.put(...row)))
  }
  await flushed(cluster)
}

async function measure({ cluster, bucket, redis, lmdb }, size) {
  const calls = {
    '`entries`': (prefix) => drain(bucket.entries({ prefix })),
    '`keys`': (prefix) => drain(bucket.keys({ prefix })),
    '`count`': (prefix) => bucket.count({ prefix }),
    '`range`': (prefix) => drain(bucket.range({ prefix })),
    // A listing with a cursor always scans. This cursor names the first partition and the present time.
    '`entries` without the list': (prefix) => drain(bucket.entries({ prefix, cursor: '0.999999999999999.' })),
    'lmdb, `getRange`': (prefix) => [...lmdb.getRange({ start: prefix, end: `${prefix}~` })].length,
    ...(redis && {
      'Redis, `KEYS` and `MGET`': async (prefix) =>
        (await redis.mget(await redis.keys(`${prefix}*`))).map((text) => JSON.parse(text)).length,
    }),
  }
  const hasList = ({ listsAutomatic, listsBuilding }) => listsAutomatic > 0 && listsBuilding === 0
  const start = performance.now()
  while (!cluster.status().nodes.every(hasList)) {
    if (performance.now() - start > 600_000) throw new Error('the nodes built no key list in ten minutes')
    await time(calls['`keys`'], size)
  }
  console.log(`the key list was ready ${Math.round(performance.now() - start)} ms after the first listing`)
  const contestants = Object.entries(calls).map(([call, list]) => ({ call, run: () => time(list, size) }))
  return alternate(contestants, 5, 2)
}

async function time(list, size) {
  const times = []
  for (const end = performance.now() + roundMs; performance.now() < end; ) {
    const start = performance.now()
    const found = await list(`user:${Math.floor(Math.random() * Math.floor(size / keysPerUser))}:`)
    if (found !== keysPerUser) throw new Error(`found ${found} of ${keysPerUser} keys`)
    times.push(performance.now() - start)
  }
  return { ms: median(times), perSecond: 1000 / median(times) }
}

async function drain(items) {
  let count = 0
  for await (const _ of items) count++
  return count
}
