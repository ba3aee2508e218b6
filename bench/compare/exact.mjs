// How fast are exact buckets, compared with a Redis that syncs every write? Measures gets, updates and
// counters, with 64 in flight and one at a time. The two stores alternate for `--rounds` rounds (default 5)
// of `--seconds` in total, after two rounds of warm-up. An update in Redis is a GET and a compare-and-set
// script. `--only TEXT` selects the rows whose name contains the text.

import { Cluster } from '../../dist/index.js'
import { openRedisDurable } from '../stores/redis.mjs'
import { alternate, diskDirectory, measure, priced, ratio, ratioText, table } from '../tools.mjs'

const keyCount = 4_096
const warmUpRounds = 2
const compareAndSet = `
  if redis.call('GET', KEYS[1]) ~= ARGV[1] then return 0 end
  redis.call('SET', KEYS[1], ARGV[2])
  return 1`

const anyKey = (i) => `key ${i % keyCount}`
const oneKey = () => 'key 0'
/** Name, operation, choice of keys, and requests in flight. */
const workloads = [
  ['get, 64 at once', 'get', anyKey, 64],
  ['get, one by one', 'get', anyKey, 1],
  ['update, 64 at once', 'update', anyKey, 64],
  ['update, 64 on one key', 'update', oneKey, 64],
  ['update, one by one', 'update', anyKey, 1],
  ['counter, 64 at once', 'count', anyKey, 64],
  ['counter, 64 on one key', 'count', oneKey, 64],
]

export async function run({ seconds, options }) {
  const rounds = Number(options.rounds ?? 5)
  const { dir, remove } = diskDirectory(options.dir)
  const cluster = await Cluster.open({ dir: `${dir}/data`, nodes: 3, log: () => {} })
  const redis = await openRedisDurable(dir)
  const results = {}
  try {
    const stores = [ringspunStore(cluster), ...(redis === undefined ? [] : [redisStore(redis)])]
    for (const { put } of stores) await fill(put)
    for (const [name, operation, keyOf, inFlight] of workloads) {
      if (!name.includes(options.only ?? '')) continue
      const contestants = stores.map((store) => ({
        run: () =>
          priced(() => measure((i) => store[operation](keyOf(i)), inFlight, seconds / rounds), store.pids),
      }))
      results[name] = await alternate(contestants, rounds, warmUpRounds)
    }
  } finally {
    await cluster.close()
    await redis?.close()
    remove()
  }
  table(Object.entries(results).map(([what, [own, other]]) => rowOf(what, own, other)))
  const [hot, spread] = [results['update, 64 on one key'], results['update, 64 at once']]
  if (hot && spread)
    console.log(`\nupdates of one key to updates of different keys: ${ratioText(ratio(hot[0], spread[0]))}`)
  return results
}

function rowOf(what, own, redis) {
  return {
    what,
    'vs Redis': redis === undefined ? '' : ratioText(ratio(own, redis)),
    'ringspun/s': own.perSecond,
    'CPU µs': own.cpu,
    'Redis/s': redis?.perSecond ?? '',
    'Redis CPU µs': redis?.cpu ?? '',
  }
}

async function fill(put) {
  for (let first = 0; first < keyCount; first += 256)
    await Promise.all(Array.from({ length: 256 }, (_, at) => put(anyKey(first + at))))
}

/** On a busy machine a decider can be replaced during a write. The time of the failed attempt is counted. */
function retrying(write) {
  return write().catch((error) =>
    error.code === 'coordinator-lost' ? retrying(write) : Promise.reject(error),
  )
}

function ringspunStore(cluster) {
  const bucket = cluster.bucket('exact', { exact: true })
  const patient = { timeout: 60_000 }
  return {
    pids: [],
    put: (key) => retrying(() => bucket.put(key, { count: 0 }, patient)),
    get: async (key) => (await bucket.get(key)).value,
    update: (key) => retrying(() => bucket.update(key, ({ count }) => ({ count: count + 1 }), patient)),
    count: (key) => retrying(() => bucket.counter(`counter ${key}`).add(1, patient)),
  }
}

function redisStore({ client, pids }) {
  client.defineCommand('compareAndSet', { numberOfKeys: 1, lua: compareAndSet })
  const update = async (key) => {
    for (;;) {
      const found = await client.get(key)
      const next = JSON.stringify({ count: JSON.parse(found).count + 1 })
      if ((await client.compareAndSet(key, found, next)) === 1) return
    }
  }
  return {
    pids,
    put: (key) => client.set(key, JSON.stringify({ count: 0 })),
    get: async (key) => JSON.parse(await client.get(key)),
    update,
    count: (key) => client.incr(`counter ${key}`),
  }
}
