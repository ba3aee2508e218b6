// How does ringspun compare with the stores that a user might pick instead? Measures reads and writes with
// (n, r, w) = (3, 2, 2) from one thread. The peers are Redis through ioredis (one server, and a primary with
// two replicas and WAIT 1), lmdb, SQLite, lru-cache and a Map. They take turns in one process, on the same
// keys.
//
// A second pass compares ringspun with NATS JetStream KV (three replicas) and etcd (three members). Their
// servers exchange messages constantly, which would disturb the measurement of other stores. A store that is
// not installed is skipped with a note. `--bytes 100`, `--depths 64,256` or `--only get` selects a subset.
//
// An acknowledgement means different things in different stores. The column "copies" says how many replicas
// have a write when it is acknowledged, and where. "CPU µs" is the CPU time per operation in all processes
// and threads that serve it, including later flushes. It is much less sensitive to other load on the machine
// than throughput is.

import { seededRandom } from '../../dist/base/random.js'
import { Cluster } from '../../dist/index.js'
import { openLmdb, openLru, openMap, openSqlite } from '../stores/embedded.mjs'
import { openEtcd } from '../stores/etcd.mjs'
import { openNats } from '../stores/nats.mjs'
import { openRedis, openRedisReplicated } from '../stores/redis.mjs'
import {
  alternate,
  diskDirectory,
  flushed,
  priced,
  rate,
  rateSync,
  ratio,
  ratioText,
  table,
} from '../tools.mjs'

const keys = 100_000
/**
 * The slowest stores get a hundredth of the keys, because filling them would take longer than everything
 * else.
 */
const keysOfSlow = 1_000
const nameOf = (i) => `user${String((i * 7919) % keys).padStart(8, '0')}`
const names = Array.from({ length: keys }, (_, i) => nameOf(i))
/** Keys are drawn as in real requests: newly created strings, in random order. */
const draws = 1 << 17
const random = seededRandom(1)
const drawn = new Map(
  [keys, keysOfSlow].map((count) => [
    count,
    Array.from({ length: draws }, () => nameOf(Math.floor(random() * count))),
  ]),
)
const fillAtOnce = 64
const rounds = 3
const warmUps = 3
/** Rounds of reads are short, so there are more of them, to average out other load on the machine. */
const readRounds = 7
const one = { r: 1 }

export async function run({ seconds, options }) {
  const sizes = (options.bytes ?? '100,1024').split(',').map(Number)
  const depths = (options.depths ?? '1,16,64,256').split(',').map(Number)
  const { dir, remove } = diskDirectory(options.dir)
  const cluster = await openOurs(dir)
  const results = []
  try {
    for (const openPeers of [openQuiet, openTalkative]) {
      const peers = await openPeers(dir, Math.max(fillAtOnce, ...depths))
      try {
        if (peers.length === 0) continue
        const found = []
        for (const bytes of sizes)
          found.push(...(await compare({ cluster, peers }, bytes, depths, seconds, options.only)))
        print(found)
        results.push(...found.map((one) => ({ ...one, pass: openPeers.name })))
      } finally {
        for (const { close } of peers) await close()
      }
    }
  } finally {
    await cluster.close()
    remove()
  }
  return results
}

function openOurs(dir) {
  return Cluster.open({
    conflicts: 'siblings',
    dir: `${dir}/ringspun`,
    n: 3,
    r: 2,
    w: 2,
    dw: 0,
    memory: 512 * 1024 * 1024,
    log: () => {},
  })
}

async function openQuiet(dir, depth) {
  return here([
    { store: await openRedis(dir), copies: '1, memory' },
    ...(await openRedisReplicated(dir, depth)).map((store) => ({ store, copies: '2 of 3, memory' })),
    { store: await openLmdb(dir, { durable: false }), copies: '1, file' },
    { store: await openSqlite(dir, { durable: false }), copies: '1, file' },
    { store: await openLru(2 * keys), copies: '1, memory' },
    { store: openMap(), copies: '1, memory' },
  ])
}

async function openTalkative(dir) {
  return here([
    { store: await openNats(dir), copies: '2 of 3, file', count: keysOfSlow },
    { store: await openEtcd(dir), copies: '2 of 3, fsynced', count: keysOfSlow },
  ])
}

/** Keeps only the stores that are installed. */
function here(all) {
  return all
    .filter(({ store }) => store !== undefined)
    .map(({ store, copies, count = keys }) => ({ ...store, copies, count }))
}

/**
 * Fills and measures all contestants with values of this size. Reads come first, because writes leave
 * background work behind.
 */
async function compare({ cluster, peers }, bytes, depths, seconds, only) {
  const value = Buffer.alloc(bytes, 'x')
  const bucket = cluster.bucket('default')
  const cache = cluster.bucket('cache', { conflicts: 'last-write-wins', durability: 'memory' })
  const ours = { bucket, cache, cluster }
  const entries = names.map((name) => [name, value])
  await bucket.putMany(entries)
  if (only !== 'get') await cache.putMany(entries)
  for (const peer of peers) await fill(peer, value)
  await flushed(cluster)
  // Warm up, so that every replica is in memory and every vnode has started.
  for (let i = 0; i < 3; i++) await bucket.getMany(names)
  const results = await alternate(immediateReads(ours, peers, bytes, seconds / 6), readRounds, warmUps)
  for (const depth of depths) {
    results.push(...(await alternate(reads(ours, peers, bytes, depth, seconds / 6), readRounds, warmUps)))
  }
  if (only === 'get') return results
  for (const depth of depths) {
    const contestants = writes(ours, peers, value, depth, seconds / 2)
    // Ringspun runs in four threads, each of which compiles its own code; that takes longer than a round.
    for (let i = 0; i < warmUps; i++) for (const { run } of contestants.slice(0, 2)) await run()
    results.push(...(await alternate(contestants, rounds, 1)))
  }
  return results
}

async function fill({ set, count }, value) {
  for (let at = 0; at < count; at += fillAtOnce) {
    await Promise.all(names.slice(at, at + fillAtOnce).map((name) => set(name, value)))
  }
}

function keyOf(i, count = keys) {
  return drawn.get(count)[i & (draws - 1)]
}

function immediateReads({ bucket }, peers, bytes, seconds) {
  const sync = (peer, copies, op) => ({
    what: 'get',
    peer,
    copies,
    bytes,
    inFlight: 0,
    run: () => priced(() => rateSync(op, seconds)),
  })
  return [
    sync('ringspun getSync r=2', '2 of 3, memory', (i) => bucket.getSync(keyOf(i))),
    sync('ringspun getSync r=1', '1 of 3, memory', (i) => bucket.getSync(keyOf(i), one)),
    ...peers
      .filter(({ getNow }) => getNow !== undefined)
      .map(({ name, copies, count, getNow }) => sync(name, copies, (i) => getNow(keyOf(i, count)))),
  ]
}

function reads({ bucket }, peers, bytes, inFlight, seconds) {
  const read = (peer, copies, op, pids) => ({
    what: 'get',
    peer,
    copies,
    bytes,
    inFlight,
    run: () => priced(() => rate(op, inFlight, seconds), pids),
  })
  return [
    read('ringspun r=2', '2 of 3, memory', (i) => bucket.get(keyOf(i))),
    read('ringspun r=1', '1 of 3, memory', (i) => bucket.get(keyOf(i), one)),
    ...peers
      .filter(({ getNow, name }) => getNow === undefined && !name.includes('WAIT'))
      .map(({ name, copies, count, get, pids }) => read(name, copies, (i) => get(keyOf(i, count)), pids)),
    // These return synchronously, so no request is in flight. They are measured in the same rounds as
    // ringspun.
    ...peers
      .filter(({ name }) => name === 'lmdb' || name === 'sqlite')
      .map(({ name, copies, getNow }) => ({
        ...read(name, copies),
        run: () => priced(() => rateSync((i) => getNow(keyOf(i)), seconds)),
      })),
  ]
}

/** The cluster flushes before the next contestant starts, which would otherwise pay for a late flush. */
function writes({ bucket, cache, cluster }, peers, value, inFlight, seconds) {
  const write = (peer, copies, op, pids, settle) => ({
    what: 'put',
    peer,
    copies,
    bytes: value.length,
    inFlight,
    run: () => priced(() => rate(op, inFlight, seconds), pids, settle),
  })
  const settle = () => flushed(cluster)
  return [
    write('ringspun memory', '2 of 3, memory', (i) => cache.put(keyOf(i), value)),
    write('ringspun dw=0', '2 of 3, memory', (i) => bucket.put(keyOf(i), value), [], settle),
    ...peers
      .filter(({ name }) => !['Map', 'lru-cache'].includes(name))
      .map(({ name, copies, count, set, pids }) =>
        write(name, copies, (i) => set(keyOf(i, count), value), pids),
      ),
  ]
}

/** Prints each throughput along with its ratio to ringspun's in the same rounds. */
function print(results) {
  const like = (one, peer) =>
    results.find(
      (other) =>
        other.peer === peer &&
        other.what === one.what &&
        other.bytes === one.bytes &&
        other.inFlight === one.inFlight,
    )
  table(
    results.map((one) => {
      const own =
        one.what === 'put' ? 'ringspun dw=0' : one.inFlight === 0 ? 'ringspun getSync r=2' : 'ringspun r=2'
      return {
        what: one.what,
        peer: one.peer,
        copies: one.copies,
        bytes: String(one.bytes),
        'in flight': one.inFlight === 0 ? 'sync' : String(one.inFlight),
        'per second': one.perSecond,
        slowest: one.slowest,
        fastest: one.fastest,
        'CPU µs': one.cpu,
        'ringspun / peer': ratioText(ratio(like(one, own), one)),
        'CPU: peer / ringspun': ratioText(ratio(one, like(one, own), 'cpu')),
      }
    }),
  )
  console.log('\nratios are to put dw=0, get r=2 or getSync r=2: median (minimum-maximum) of the rounds')
  againstBest(results)
  for (const one of results.filter(({ peer }) => peer.startsWith('ringspun') && peer.endsWith('r=1'))) {
    const lmdb = like(one, 'lmdb')
    if (lmdb !== undefined) {
      console.log(
        `get of ${one.bytes} bytes, times lmdb: ${one.peer} ${one.inFlight || 'sync'}: ${ratioText(ratio(one, lmdb))}`,
      )
    }
  }
}

/**
 * Compares with the best throughput of ioredis and a single Redis at any number in flight, as the performance
 * goals do.
 */
function againstBest(results) {
  for (const bytes of new Set(results.map((one) => one.bytes))) {
    for (const what of ['get', 'put']) {
      const of = (peer) =>
        results.filter((one) => one.bytes === bytes && one.what === what && one.peer.startsWith(peer))
      const best = Math.max(
        ...of('redis')
          .filter(({ peer }) => peer === 'redis')
          .map((one) => one.perSecond),
      )
      if (best === -Infinity) continue
      const own = of('ringspun').map(
        ({ peer, inFlight, perSecond }) => `${peer} ${inFlight || 'sync'}: ${(perSecond / best).toFixed(2)}`,
      )
      console.log(
        `${what} of ${bytes} bytes, times redis at its best (${Math.round(best)}): ${own.join(', ')}`,
      )
    }
  }
}
