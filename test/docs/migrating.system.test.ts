// Runs the code in the migration tables of the manual, and checks that each row behaves like the call
// that it replaces. A row that contains code fails until it has a scenario here.

import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { withBackend } from 'bullmq'
import { Redis } from 'ioredis'
import { afterAll, describe, expect, onTestFinished, test } from 'vitest'
import { bullmq, connection } from '../../dist/adapters/bullmq.js'
import { jetstream } from '../../dist/adapters/jetstream.js'
import { redisTier } from '../../dist/adapters/redis.js'
import { Cluster } from '../../dist/ringspun.js'
import { hasNats, startNats } from '../adapters/nats-servers.js'
import { temporary } from '../runtime/threads/cluster-helpers.js'
import { startRedis } from '../server/real-redis.js'
import { folderOfFile } from '../support/end-of-file.js'
import { blocksOf, root, textOf } from './pages.js'

const page = 'docs/guides/migrating.md'
const redisAddress = await startRedis()
const dir = folderOfFile('ringspun-migrating-')
const small = { threads: 0, partitions: 16, timeout: 30_000, log: () => {} }
const cluster = await Cluster.open({ ...small, dir })
afterAll(() => cluster.close())

const AsyncFunction = (async () => {}).constructor
const evaluate = (body, scope) => new AsyncFunction(...Object.keys(scope), body)(...Object.values(scope))
const conflict = { code: 'condition-failed' }
const fail = () => Promise.reject(new Error('the origin is down'))
const hang = () => new Promise(() => {})
const hour = 3_600_000
let rowsRun = 0

/** Gives a scenario an empty bucket and cache. `run` evaluates one of the row's code spans. */
async function contextOf(spans) {
  const name = `row-${++rowsRun}`
  const opening = /`bucket` stands\s+for `(.+?)`/.exec(textOf(page))[1].replace('users', name)
  const bucket = await evaluate(`return ${opening}`, { cluster })
  const cache = cluster.cache(name, { jitter: 0, ttl: hour })
  const methods = ['get', 'peek', 'getOrSet', 'invalidate', 'namespace'].map((each) => [
    each,
    cache[each].bind(cache),
  ])
  const common = { ...Object.fromEntries(methods), Cluster, cluster, bucket, key: 'ann' }
  return {
    spans,
    bucket,
    cache,
    run: (scope = {}, span = 0) => evaluate(`return ${spans[span]}`, { ...common, ...scope }),
    read: async (key = 'ann') => (await bucket.get(key)).value,
    /** Opens a cache with the option that the row names. */
    cacheWith: (value, others = {}) => cluster.cache(`${name}-option`, { [spans[0]]: value, ...others }),
  }
}

async function readsKey({ bucket, run }) {
  expect(await run()).toBeUndefined()
  for (const city of ['Rome', 'Oslo']) await bucket.put('ann', city)
  expect(await run()).toBe('Oslo')
}

async function removesKey({ bucket, run, read }) {
  await bucket.put('ann', 'Oslo')
  await run()
  expect(await read()).toBeUndefined()
}

async function changesTwoKeys({ bucket, run }, span = 0) {
  const exact = cluster.bucket(`${bucket.name}-exact`, { exact: true })
  await run({ keys: ['ann', 'bob'].map((key) => [exact, key]), change: () => [1, 2] }, span)
  expect(await exact.getMany(['ann', 'bob'])).toMatchObject([{ value: 1 }, { value: 2 }])
}

async function servesExpiredValue(cache, load) {
  await cache.set('ann', 'old', { ttl: 0 })
  expect(await cache.getOrSet('ann', load)).toBe('old')
}

const loadWith = ({ cache, run }, scope = {}) =>
  cache.getOrSet('ann', ({ keep }) => run({ keep, ...scope }).then(() => 'Oslo'))

function expectTtl(cache, ttl) {
  const { ageMs, freshForMs } = cache.peek('ann')
  expect(ageMs + freshForMs).toBeCloseTo(ttl, -1)
}

const redisRows = {
  async 'SET ann Oslo PX 60000'({ bucket, run }) {
    await bucket.put('ann', 'Rome')
    await run()
    const { value, expiresAt } = await bucket.get('ann')
    expect([value, expiresAt > Date.now()]).toEqual(['Oslo', true])
  },
  'GET ann': readsKey,
  async 'SET lock me NX'({ run }) {
    await run()
    await expect(run()).rejects.toMatchObject(conflict)
  },
  INCR: async ({ run }) => expect([await run(), await run()]).toEqual([1, 2]),
  async HSET({ bucket, run }) {
    for (const fields of [{ city: 'Rome', age: 30 }, { city: 'Oslo' }]) await run({ fields })
    expect(await bucket.map('ann').all()).toEqual({ city: 'Oslo', age: 30 })
  },
  HINCRBY: async ({ run }) => expect([await run({ field: 'a' }), await run({ field: 'a' })]).toEqual([1, 2]),
  async SADD({ bucket, run }) {
    for (const member of ['jam', 'tea', 'jam']) await run({ member })
    expect(await bucket.set('ann').all()).toEqual(['jam', 'tea'])
  },
  async 'WATCH, MULTI and EXEC on one key'({ run, read }) {
    for (const next of [1, 2]) await run({ next })
    expect(await read()).toBe(2)
  },
  'WATCH, MULTI and EXEC on several keys': changesTwoKeys,
  async MGET({ bucket, run }) {
    await bucket.put('bob', 'Rome')
    expect((await run({ keys: ['ann', 'bob'] })).map(({ value }) => value)).toEqual([undefined, 'Rome'])
  },
  async 'SCAN MATCH user:*'({ bucket, run }) {
    for (const key of ['user:ann', 'cart:ann']) await bucket.put(key, 1)
    const found = []
    for await (const key of await run()) found.push(key)
    expect(found).toEqual(['user:ann'])
  },
  async DBSIZE({ bucket, run }) {
    await bucket.put('ann', 'Oslo')
    await expect.poll(run).toBe(1)
  },
  FLUSHDB: removesKey,
  async SUBSCRIBE({ run }) {
    const news = await run({ channel: 'news' })
    await cluster.publish('news', 'sale')
    expect(String((await news.next()).value.message)).toBe('sale')
  },
  async 'Keyspace notifications'({ bucket, run }) {
    const watch = await run()
    await watch.next()
    await bucket.put('ann', 'Oslo')
    expect((await watch.next()).value).toEqual({ type: 'put', key: Buffer.from('ann') })
  },
  async redlock({ bucket, run, read }) {
    const work = async () => bucket.put('ann', ((await read()) ?? 0) + 1)
    await Promise.all([1, 2, 3].map(() => run({ name: 'lock', work })))
    expect(await read()).toBe(3)
  },
}

const lmdbRows = {
  async 'open({ path })'({ run }) {
    const path = temporary()
    const opened = await run({ dir: path })
    await opened
      .bucket('users')
      .put('ann', 'Oslo', { timeout: 30_000 })
      .finally(() => opened.close())
    const again = await Cluster.open({ threads: 0, dir: path, timeout: 30_000 })
    expect(
      (
        await again
          .bucket('users')
          .get('ann')
          .finally(() => again.close())
      ).value,
    ).toBe('Oslo')
  },
  async 'openDB({ name })'({ run }) {
    const bucket = await run({ name: 'cities' })
    for (const city of ['Rome', 'Oslo']) await bucket.put('ann', city)
    expect((await bucket.get('ann')).value).toBe('Oslo')
  },
  'db.get(key)': readsKey,
  async 'db.put(key, value)'({ run, read }) {
    for (const value of ['Rome', 'Oslo']) await run({ value })
    expect(await read()).toBe('Oslo')
  },
  'db.remove(key)': removesKey,
  async 'db.put(key, value, version, ifVersion)'({ bucket, run, read }) {
    await bucket.put('ann', 'Rome')
    const { context } = await bucket.get('ann')
    await run({ value: 'Oslo', context })
    await expect(run({ value: 'Bari', context })).rejects.toMatchObject(conflict)
    expect(await read()).toBe('Oslo')
  },
  async 'db.transaction(() => ...)'(row) {
    await Promise.all([1, 2, 3].map(() => row.run({ change: (value = 0) => value + 1 })))
    expect(await row.read()).toBe(3)
    await changesTwoKeys(row, 1)
  },
  async 'db.getRange({ start, end })'({ bucket, run }) {
    for (const key of 'dcba') await bucket.put(key, 1)
    expect((await run({ start: 'b', end: 'd' })).entries.map(({ key }) => key)).toEqual(['b', 'c'])
  },
  async 'db.backup(path)'({ bucket, spans }) {
    await bucket.put('ann', 'Oslo')
    const args = [
      join(root, 'dist/cli/main.cjs'),
      spans[0].split(' ')[1],
      join(temporary(), 'all.rsb'),
      '--dir',
      dir,
    ]
    expect((await promisify(execFile)(process.execPath, args)).stdout).toMatch(/[1-9]\d* keys? in/)
  },
}

const severalHosts = 'Redis as the second layer and bus for several hosts'

const bentoRows = {
  async "getOrSet({ key, factory, ttl: '5m' })"({ cache, run }) {
    expect([await run({ load: () => 'Oslo' }), await run({ load: fail })]).toEqual(['Oslo', 'Oslo'])
    expectTtl(cache, 5 * 60_000)
  },
  grace: ({ cacheWith }) => servesExpiredValue(cacheWith(hour), fail),
  async graceBackoff({ cacheWith }) {
    const cache = cacheWith(hour, { grace: hour })
    await servesExpiredValue(cache, fail)
    expect(await cache.getOrSet('ann', () => 'new')).toBe('old')
  },
  timeout: ({ cacheWith }) => servesExpiredValue(cacheWith(1, { grace: hour, timeout: hour }), hang),
  'timeout: 0': ({ cacheWith }) => servesExpiredValue(cacheWith(hour, { timeout: hour }), hang),
  hardTimeout: ({ cacheWith }) =>
    expect(cacheWith(1).getOrSet('ann', hang)).rejects.toMatchObject({ code: 'loader-timeout' }),
  async 'deleteByTag({ tags })'({ cache, run }) {
    await cache.set('ann', 'Oslo', { tags: ['people'], stale: hour })
    await run({ tags: ['people'] })
    expect(await cache.get('ann')).toBeUndefined()
  },
  async 'ctx.setOptions({ ttl })'(row) {
    await loadWith(row, { ttl: 2 * hour })
    expectTtl(row.cache, 2 * hour)
  },
  async 'ctx.setTags'(row) {
    await loadWith(row, { tags: ['people'] })
    expect(await row.cache.get('ann')).toBe('Oslo')
    await row.cache.invalidate('people', 'gone')
    expect(await row.cache.get('ann')).toBeUndefined()
  },
  'ctx.skip()': async (row) =>
    expect([await loadWith(row), await row.cache.get('ann')]).toEqual(['Oslo', undefined]),
  async "namespace('users')"({ cache, run }) {
    await (await run()).set('ann', 'Oslo')
    expect([await (await run()).get('ann'), await cache.get('ann')]).toEqual(['Oslo', undefined])
  },
  async [severalHosts]({ spans }) {
    const nats = await startNats()
    const redis = new Redis(redisAddress)
    onTestFinished(() => redis.disconnect())
    const openCaches = async (host) => {
      const home = jetstream({ name: 'shop', host, connect: () => nats.connect() })
      const cluster = await Cluster.open({ ...small, dir: temporary(), home })
      onTestFinished(() => cluster.close())
      const open = (option) => `cluster.cache('${option.split(':')[0]}', { ttl: ${hour}, ${option} })`
      return evaluate(`return [${spans.map(open)}]`, { cluster, redisTier, redis, prefix: 'users:' })
    }
    const [oslo, rome] = [await openCaches('oslo'), await openCaches('rome')]
    await oslo[0].set('ann', 'shared')
    expect(await rome[0].get('ann')).toBe('shared')
    await expect.poll(() => rome[1].getOrSet('ann', () => 'own').then(() => rome[1].get('ann'))).toBe('own')
    for (const cache of oslo) await cache.delete('ann')
    for (const cache of rome) await expect.poll(() => cache.get('ann')).toBeUndefined()
  },
}

const lruRows = {
  async 'get(key)'({ cache, run }) {
    expect([await run(), await run({}, 1)]).toEqual([undefined, undefined])
    await cache.set('ann', 'Oslo')
    expect([await run(), await run({}, 1)]).toEqual(['Oslo', 'Oslo'])
  },
  fetchMethod: async ({ run }) => expect(await (await run())('ann', ({ key }) => key)).toBe('ann'),
  async maxSize({ cacheWith }) {
    const cache = cacheWith(2 ** 20)
    for (let key = 0; key < 400; key++) await cache.set(String(key), new Uint8Array(5_000))
    await expect.poll(() => cache.stats().bytes).toBeLessThanOrEqual(2 ** 20)
    expect(cache.stats().evictions).toBeGreaterThan(0)
  },
}

/** Returns the first cell of each row as plain text, with the code spans of the second. */
function rowsOf(section) {
  return [...section.matchAll(/^\| (.+?) \| (.+) \|$/gm)]
    .slice(1)
    .map(([, theirs, ours]) => [theirs.replaceAll('`', ''), ours.split('`').filter((_, at) => at % 2 === 1)])
    .filter(([, spans]) => spans.length > 0)
}

const scenarios = { Redis: redisRows, 'lmdb-js': lmdbRows, BentoCache: bentoRows, 'lru-cache': lruRows }

for (const section of textOf(page).split('\n## ').slice(1)) {
  const [title] = section.split('\n')
  const rows = rowsOf(section)

  describe(`the table for ${title}`, () => {
    test('has a scenario for every row with code', () => {
      expect(rows.map(([theirs]) => theirs)).toEqual(Object.keys(scenarios[title]))
    })

    for (const [theirs, spans] of rows) {
      const hasServers = theirs !== severalHosts || (hasNats && redisAddress !== undefined)
      test.runIf(hasServers)(`replaces ${theirs}`, async () => {
        await scenarios[title][theirs](await contextOf(spans))
      })
    }
  })
}

test('the replacement for a Redis list returns the item that was added', async () => {
  const entries = await evaluate(`${blocksOf(page, 'mjs')[0]}return entries`, { cluster })
  expect(entries.map(({ value }) => value.text)).toEqual(['Hello'])
})

test('the rows of the table for Bull 4 together process a job and schedule another', async () => {
  const section = textOf('docs/guides/jobs.md')
    .split('\n## ')
    .find((text) => text.startsWith('Coming from Bull 4'))
  const unused = new Map(rowsOf(section))
  const classes = withBackend(await bullmq(cluster))
  const run = (theirs, scope = {}) => {
    const [code] = unused.get(theirs)
    unused.delete(theirs)
    return evaluate(`return ${code}`, { ...classes, connection, ...scope })
  }
  const handler = async (job) => {
    await run('job.progress(50)', { job })
    return run("queue.process('name', handler)", { job })
  }
  const results = []
  const listener = ({ returnvalue }) => results.push(returnvalue)
  const queue = await run("new Bull('mail', url)")
  const worker = await run('queue.process(5, handler)', { handler })
  const queueEvents = await run("queue.on('global:completed', listener)", { listener })
  for (const each of [queue, queueEvents, worker]) onTestFinished(() => each.close())
  await run("queue.on('completed', listener)", { worker, listener })
  await queueEvents.waitUntilReady()

  const job = await run('queue.add(data, options)', { queue, data: {}, options: {} })
  expect(await run('job.finished()', { job, queueEvents })).toBe('name')
  await expect.poll(() => results).toEqual(['name', 'name'])
  expect((await queue.getJob(job.id)).progress).toBe(50)
  await run('repeat: { cron }', { queue, id: 'leap day', pattern: '0 0 29 2 *' })
  expect(await queue.getDelayedCount()).toBe(1)
  expect([...unused.keys()]).toEqual([])
})
