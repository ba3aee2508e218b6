// How much CPU time does it take to read a document? Compares cache hits and gets with Redis, lmdb-js and
// BentoCache's memory driver, each of which returns an object that the caller may modify. A round has a fixed
// number of reads, so a busy machine does not shorten the warm-up.
//
//     --only REGEXP    selects by kind of value and access pattern, as in 'rows cold'

import { BentoCache, bentostore } from 'bentocache'
import { memoryDriver } from 'bentocache/drivers/memory'
import { seededRandom } from '../../dist/base/random.js'
import { Cluster } from '../../dist/index.js'
import { documentsTable } from '../publish/figures-tables.mjs'
import { kinds, withJson } from '../sample-values.mjs'
import { openLmdb } from '../stores/embedded.mjs'
import { openRedis } from '../stores/redis.mjs'
import { alternate, priced, temporaryDirectory } from '../tools.mjs'

const inFlight = 64
const rounds = 5
const warmUps = 3
const roundBytes = 20e6
const spreadBytes = 60e6

const random = seededRandom(1)
const uniform = (keys) => Math.floor(random() * keys)
const zipf = (keys) => Math.floor((keys + 1) ** random()) - 1
/** ringspun's rounds have `readsFactor` times as many reads, so that they last as long as the others. */
const patterns = {
  hot: { keysOf: () => 100, draw: uniform, readsFactor: 20 },
  Zipf: { keysOf: ({ bytes }) => Math.round(spreadBytes / bytes), draw: zipf, readsFactor: 3 },
  cold: { keysOf: () => 100, draw: uniform, readsFactor: 2, clusterOptions: { decodedBytesMax: 0 } },
}

export async function run({ options }) {
  const results = []
  for (const kind of ['response', 'rows']) {
    for (const [keys, pattern] of Object.entries(patterns)) {
      if (new RegExp(options.only ?? '').test(`${kind} ${keys}`))
        results.push({ value: kinds[kind].label, keys, stores: await compare(kinds[kind], pattern) })
    }
  }
  console.log(documentsTable(results))
  return results
}

async function compare(kind, { keysOf, draw, readsFactor, clusterOptions }) {
  const { dir, remove } = temporaryDirectory()
  const cluster = await Cluster.open({ nodes: 3, memory: 2 ** 30, log: () => {}, ...clusterOptions })
  const stores = Object.entries(await openStores(cluster, dir, kind, readsFactor)).filter(
    ([, store]) => store !== undefined,
  )
  const keys = Array.from({ length: keysOf(kind) }, (_, at) => `key:${at}`)
  const reads = Math.round(roundBytes / kind.bytes)
  try {
    for (const [, { set }] of stores)
      await repeat(keys.length, (at) => set(keys[at], kind.values[at % kind.values.length]))
    const contestants = stores.map(([name, { get, pids, readsFactor = 1 }]) => {
      const read = async () => {
        if ((await get(keys[draw(keys.length)])) == null) throw new Error(`${name} has lost a key`)
      }
      return { name, run: () => priced(() => repeat(reads * readsFactor, read), pids) }
    })
    return Object.fromEntries((await alternate(contestants, rounds, warmUps)).map((one) => [one.name, one]))
  } finally {
    for (const [, { close }] of stores) await close?.()
    await cluster.close()
    remove()
  }
}

async function openStores(cluster, dir, kind, readsFactor) {
  const cache = cluster.cache('documents', { ttl: 3_600_000 })
  const bucket = cluster.bucket('documents', { conflicts: 'last-write-wins', durability: 'memory' })
  const memory = bentostore().useL1Layer(memoryDriver({ maxItems: 1e6 }))
  const bento = new BentoCache({ default: 'memory', stores: { memory } })
  return {
    cache: { set: (key, value) => cache.set(key, value), get: (key) => cache.get(key), readsFactor },
    bucket: {
      set: (key, value) => bucket.put(key, value, { w: 3, timeout: 60_000 }),
      get: async (key) => (await bucket.get(key)).value,
      readsFactor,
    },
    redis: withJson(await openRedis(dir), kind),
    lmdb: await openLmdb(dir, { durable: false, isBytes: false }),
    bento: { set: (key, value) => bento.set({ key, value }), get: (key) => bento.get({ key }) },
  }
}

async function repeat(count, call) {
  const begun = performance.now()
  let next = 0
  const worker = async () => {
    while (next < count) await call(next++)
  }
  await Promise.all(Array.from({ length: inFlight }, worker))
  return { count, perSecond: (1000 * count) / (performance.now() - begun) }
}
