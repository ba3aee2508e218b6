// The contract of buckets and caches, which holds through shared memory and through the socket alike. The
// last test asserts the differences that docs/guides/processes.md lists for synchronous and shared reads.

import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import { Piscina } from 'piscina'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { Cluster } from '../../dist/index.js'
import { expectRefused } from '../client/helpers.js'
import { until } from '../runtime/threads/cluster-helpers.js'
import { folderOfFile } from '../support/end-of-file.js'
import { holderOf, isRunning, killHolder, nextHolder, options } from './members.js'

const patient = { timeout: 60_000 }
const latest = { conflicts: 'last-write-wins' } as const
const keysOf = (length: number) => Array.from({ length }, (_, at) => `key ${at}`)

async function startWorker(given: object): Promise<Piscina> {
  const filename = new URL('transports.mjs', import.meta.url).href
  const pool = new Piscina({ filename, minThreads: 1, maxThreads: 1 })
  await pool.run(['open', given])
  return pool
}

async function stopWorker(pool: Piscina): Promise<void> {
  await pool.run(['close'])
  await pool.destroy()
}

describe.each([undefined, 'socket'] as const)('a shared cluster (memory: %s)', (memory) => {
  const dir = folderOfFile('ringspun-transports-')
  const given = { ...options, ...patient, dir, shared: { lingerMs: 0, memory } }
  let cluster: Cluster
  let pool: Piscina
  const inWorker = (call: string, argument?: unknown) => pool.run([call, argument])
  const changeFiles = () => readdirSync(join(dir, 'processes')).filter((name) => name.startsWith('changes-'))

  beforeAll(async () => {
    cluster = await Cluster.open({ conflicts: 'siblings', ...given, log: () => {} })
    pool = await startWorker(given)
  }, 120_000)

  afterAll(async () => {
    await Promise.all([stopWorker(pool), cluster.close()])
    await until('the holder has exited', () => !isRunning(holderOf(dir)))
    expect(changeFiles()).toEqual([])
  }, 120_000)

  it('reads siblings, contexts, counters, deletions and expiries', async () => {
    const carts = cluster.bucket('carts', { conflicts: 'siblings', w: 3 })
    expect(await carts.get('ånn')).toMatchObject({ values: [], context: undefined })
    for (const item of ['tea', 'milk']) await carts.put('ånn', item)
    const { values, context } = await carts.get('ånn')
    expect(values.toSorted()).toEqual(['milk', 'tea'])
    await carts.put('ånn', 'both', { context })
    expect((await carts.get('ånn')).values).toEqual(['both'])
    await carts.delete('ånn')
    expect(await carts.has('ånn')).toBe(false)
    await carts.counter('visits').add(3)
    expect((await carts.get('visits')).value).toBe(3)
    await carts.put('brief', 1, { ttl: 1 })
    await expect.poll(() => carts.has('brief'), patient).toBe(false)
  })

  it('reads many keys and large values, each into memory of its own', async () => {
    const files = cluster.bucket<Buffer>('files', latest)
    const keys = keysOf(1_200)
    const values = keys.map((key, at) => Buffer.alloc(at % 400 === 0 ? 600_000 : 20, key))
    await files.putMany(keys.map((key, at) => [key, values[at]]))
    for (const { value } of await files.getMany(keys)) value.fill(0)
    expect((await files.getMany(keys)).every(({ value }, at) => values[at].equals(value))).toBe(true)
  })

  it('refuses an aborted get, and explains a get by its messages', async () => {
    const users = cluster.bucket('users', latest)
    await users.put('ann', 1)
    await expectRefused(() => users.get('ann', { signal: AbortSignal.abort() }), 'aborted')
    expect(JSON.stringify((await users.get('ann', { explain: true })).explanation)).toContain('fetch')
  })

  it.each([
    ['ordinary', latest],
    // Through shared memory, an exact get keeps this order only while all nodes are healthy.
    ...(memory ? [['exact', { exact: true }]] : []),
  ])('does not let a write overtake a get in an %s bucket', async (name, properties) => {
    const tokens = cluster.bucket(name, { ...properties, w: 3 })
    const keys = keysOf(300)
    await tokens.putMany(keys.map((key) => [key, 'valid']))
    const use = (key: string, at: number) => (at % 2 === 0 ? tokens.put(key, 'used') : tokens.delete(key))
    const results = await Promise.all(keys.map((key, at) => Promise.all([tokens.get(key), use(key, at)])))
    expect(results.filter(([{ value }]) => value !== 'valid').length).toBe(0)
  })

  it.each([1, 2])("reads the thread's own writes with w = 1 and r = %i", async (r) => {
    const own = cluster.bucket(`own-${r}`, { ...latest, r, w: 1, dw: 0 })
    const writeAndRead = async (key: string) => {
      for (let value = 0; value < 50; value++) {
        await own.put(key, value)
        expect((await own.get(key)).value).toBe(value)
      }
    }
    await Promise.all(keysOf(20).map(writeAndRead))
  })

  it('counts the hits and misses of a cache, whose get precedes a later set', async () => {
    const pages = cluster.cache('pages')
    expect(await pages.get('k')).toBeUndefined()
    await pages.set('k', 'old')
    expect(await Promise.all([pages.get('k'), pages.set('k', 'new')])).toEqual(['old', undefined])
    expect(await pages.getOrSet('k', () => 'loaded')).toBe('new')
    expect(pages.stats()).toMatchObject({ hits: 2, misses: 1 })
  })

  it('does not evict an entry that is read often', async () => {
    const bounded = cluster.cache('bounded', { memory: 3 * 1024 * 1024 })
    const value = 'x'.repeat(8_000)
    await bounded.set('hot', value)
    for (let round = 0; round < 60; round++) {
      expect(await bounded.get('hot')).toBe(value)
      await Promise.all(keysOf(20).map((key) => bounded.set(`${round} ${key}`, value)))
    }
    await expect.poll(() => bounded.stats().evictions, patient).toBeGreaterThan(0)
  })

  it('finds a fresh entry although the caller was paused', async () => {
    await inWorker('set', 'paused')
    expect(await inWorker('hitAcrossPause', 'paused')).toBe('new')
  })

  it.each([
    ['get', undefined, undefined],
    ['count', 0, undefined],
    ['put', undefined, 1],
    ['putMany', undefined, 1],
    ['update', 1, 1],
    ['transaction', undefined, 1],
  ])(
    'applies a clear to the next %s of an idle worker, which stays attached',
    async (call, result, value) => {
      const name = `cleared-${call}`
      const bucket = cluster.bucket(name, call === 'transaction' ? { exact: true } : latest)
      const files = changeFiles()
      await bucket.put('k', 100)
      expect(await inWorker('get', name)).toBe(100)
      await bucket.clear()
      await bucket.clear()
      expect(await inWorker(call, name)).toBe(result)
      expect((await bucket.get('k')).value).toBe(value)
      expect(changeFiles()).toEqual(files)
    },
  )

  it("applies new properties to an idle worker's next put", async () => {
    await cluster.setBucket('changed', latest)
    await inWorker('put', 'changed')
    await cluster.setBucket('changed', { ttl: 600_000 })
    await inWorker('put', 'changed')
    expect((await cluster.bucket('changed').get('k')).expiresAt).toBeGreaterThan(0)
  })

  it.each(['clear', 'invalidate'])(
    "applies %s to an idle worker's hits, but not to its next set",
    async (name) => {
      const cache = cluster.cache(name)
      const remove = () => (name === 'clear' ? cache.clear() : cache.invalidate('tag', 'gone'))
      await inWorker('set', name)
      await remove()
      expect(await inWorker('hit', name)).toBeUndefined()
      await remove()
      await inWorker('set', name)
      expect(await inWorker('hit', name)).toBe('new')
      await Promise.all([cache.set('k', 'earlier', { tags: ['tag'] }), remove()])
      expect(await cache.get('k')).toBeUndefined()
    },
  )

  it('keeps the remedy of a call that the holder refuses', async () => {
    await expect(cluster.admin.dropBucket('default')).rejects.toMatchObject({
      code: 'option-invalid',
      remedy: expect.stringContaining('use clear()'),
    })
  })

  it("sends an idle worker's next call to the successor of a killed holder", async ({ onTestFinished }) => {
    const calls = { put: undefined, update: 101, transaction: undefined, drop: undefined }
    const names = [...Object.keys(calls), 'set']
    const bucketOf = (call: string) =>
      cluster.bucket(`survivor-${call}`, call === 'transaction' ? { exact: true } : latest)
    for (const call in calls) await bucketOf(call).put('k', 100)
    const workers = await Promise.all(names.map(() => startWorker(given)))
    onTestFinished(async () => void (await Promise.all(workers.map(stopWorker))))
    await nextHolder(dir, await killHolder(dir))
    await bucketOf('put').count()

    const run = (call: string, at: number) => workers[at].run([call, `survivor-${call}`]).catch(String)
    expect(await Promise.all(names.map(run))).toEqual([...Object.values(calls), undefined])
    const stored = await Promise.all(Object.keys(calls).map((call) => bucketOf(call).get('k')))
    expect(stored.map(({ value }) => value)).toEqual([1, 101, 101, undefined])
    expect(await cluster.cache('survivor-set').get('k')).toBe('new')
  })

  it('reads synchronously, and shares a frozen object, only through shared memory', async () => {
    const isMapped = memory === undefined && process.platform === 'linux'
    const [bucket, cache] = [cluster.bucket('sync', latest), cluster.cache('sync', { values: 'shared' })]
    await Promise.all([bucket.put('k', 1), cache.set('k', { id: 1 })])
    const observe = async () => [
      bucket.getSync('k') !== undefined,
      cache.peek('k') !== undefined,
      new Set([await cache.get('k'), await cache.get('k')]).size === 1,
    ]
    await expect.poll(observe, patient).toEqual([isMapped, isMapped, isMapped])
    expect(Object.isFrozen(await cache.get('k'))).toBe(true)
  })
})
