// Passes null for every option of every call, as programs do that read their settings from JSON. A call may
// treat null as absent or refuse it with a typed error, but it must not fail in any other way.

import { afterAll, beforeAll, expect, test } from 'vitest'
import { bullmq } from '../../dist/adapters/bullmq.js'
import { expressRateLimitStore, fastifyRateLimitStore } from '../../dist/adapters/rate-limit.js'
import { undiciStore } from '../../dist/adapters/undici.js'
import { type Bucket, Cluster, checkMerge } from '../../dist/index.js'
import { completeReference } from '../docs/api-page.js'
import { all, quick } from '../runtime/threads/cluster-helpers.js'

/** Every optional property in the API reference, so that a new option is covered automatically. */
const names = [...new Set(completeReference().match(/\w+(?=\?: )/g))]

let cluster: Cluster
let bucket: Bucket<unknown>
beforeAll(async () => {
  cluster = await Cluster.open(quick)
  bucket = cluster.bucket('plain', { conflicts: 'last-write-wins', indexes: { byA: ['a'] } })
})
afterAll(() => cluster.close())

let last = 0
const fresh = () => `name-${++last}`
const cache = () => cluster.cache('cache')
const exact = () => cluster.bucket('exact', { exact: true })
const plus = (base: object, options: object | null) => (options && { ...base, ...options }) as never

const calls: Record<string, (options: never) => unknown> = {
  get: (options) => bucket.get('k', options),
  getSync: (options) => bucket.getSync('k', options),
  has: (options) => bucket.has('k', options),
  put: (options) => bucket.put('k', { a: 1 }, options),
  update: (options) => bucket.update('k', () => ({ a: 2 }), options),
  expire: (options) => bucket.expire('k', 4e12, options),
  delete: (options) => bucket.delete('other', options),
  getMany: (options) => bucket.getMany(['k'], options),
  putMany: (options) => bucket.putMany([['k', { a: 1 }]], options),
  'an entry of putMany': (options) => bucket.putMany([['k', { a: 1 }, options]]),
  deleteMany: (options) => bucket.deleteMany(['other'], options),
  scan: (options) => bucket.scan(options),
  keys: (options) => all(bucket.keys(options)),
  entries: (options) => all(bucket.entries(options)),
  count: (options) => bucket.count(options),
  'count in an index': (options) => bucket.count(plus({ index: 'byA' }, options)),
  range: (options) => bucket.range(options),
  'a loop over an index': (options) => all(bucket.range(plus({ index: 'byA' }, options))),
  clear: (options) => cluster.bucket('cleared').clear(options),
  watch: async (options) => {
    for await (const _event of bucket.watch(options)) break
  },
  'counter.add': (options) => bucket.counter('counter').add(1, options),
  'counter.get': (options) => bucket.counter('counter').get(options),
  'map.put': (options) => bucket.map('map').put({ a: 1 }, options),
  'map.get': (options) => bucket.map('map').get('a', options),
  'map.all': (options) => bucket.map('map').all(options),
  'map.add': (options) => bucket.map('map').add('sum', 1, options),
  'map.addTo': (options) => bucket.map('map').addTo('set', 'a', options),
  'map.deleteFrom': (options) => bucket.map('map').deleteFrom('set', 'a', options),
  'map.delete': (options) => bucket.map('map').delete('a', options),
  'set.add': (options) => bucket.set('set').add('a', options),
  'set.has': (options) => bucket.set('set').has('a', options),
  'set.all': (options) => bucket.set('set').all(options),
  'set.delete': (options) => bucket.set('set').delete('a', options),
  getOrSet: (options) => cache().getOrSet(fresh(), () => 1, options),
  getOrSetMany: (options) => cache().getOrSetMany([fresh()], () => [1], options),
  'load.keep': (options) => cache().getOrSet(fresh(), (load) => load.keep(options) ?? 1),
  'cache.set': (options) => cache().set('k', 1, options),
  cached: (options) => cache().cached(() => 1, plus({ name: fresh() }, options))(),
  'cluster.cache': (options) =>
    cluster.cache(fresh(), plus({ memory: 2 ** 20 }, options)).getOrSet('k', () => 1),
  'cluster.bucket': (options) => cluster.bucket(fresh(), options).put('k', 1),
  setBucket: (options) => cluster.setBucket(fresh(), options),
  'cluster.update': (options) => cluster.update([[exact(), 'k']], () => [1], options),
  lock: (options) => cluster.lock(fresh(), () => 1, options),
  publish: (options) => cluster.publish('channel', 'text', options),
  subscribe: async (options) => (await cluster.subscribe('channel', options)).return?.(),
  status: (options) => cluster.status(options),
  verify: (options) => cluster.verify(options),
  repair: (options) => cluster.admin.repair(options),
  plan: (options) => cluster.admin.plan(plus({ join: 1 }, options)),
  'a joining node': (options) => cluster.admin.plan({ join: [options] }),
  'a replaced node': (options) => cluster.admin.plan({ replace: [plus({ node: 1 }, options)] }),
  checkMerge: (options) => checkMerge(Math.max, [1, 2, 3], options),
  undiciStore: (options) => undiciStore(bucket, options),
  expressRateLimitStore: (options) => expressRateLimitStore(bucket, options),
  fastifyRateLimitStore: (options) => fastifyRateLimitStore(bucket, options),
  // This call ignores unknown options, and is too slow to repeat for each of them.
  bullmq: (options) =>
    Object.keys(options ?? {}).every((name) => name === 'bucket') && bullmq(cluster, options),
  'Cluster.open': async (options) => (await Cluster.open(plus({ ...quick, nodes: 1 }, options))).close(),
}

test.each(Object.entries(calls))('%s accepts null or refuses it with a typed error', async (_, call) => {
  await call({} as never)
  const untyped: string[] = []
  for (const options of [null, ...names.map((name) => ({ [name]: null }))]) {
    try {
      await call(options as never)
    } catch (error) {
      const { code = '' } = error as { code?: string }
      if (code === 'deadline') throw error
      if (!/-(invalid|unknown)$/.test(code)) untyped.push(`${JSON.stringify(options)}: ${code} ${error}`)
    }
  }
  expect(untyped).toEqual([])
})

test.each([[null], [42], [true], [{}], [[]]])(
  'clear refuses the prefix %j, and deletes nothing',
  async (prefix) => {
    await bucket.put('kept', 1)
    await expect(bucket.clear({ prefix } as never)).rejects.toMatchObject({ code: 'key-invalid' })
    expect(await bucket.has('kept')).toBe(true)
  },
)
