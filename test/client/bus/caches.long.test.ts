// Tests caches with `home: 'all'`, and the warnings for per-host features, on hosts with an in-memory home.

import { beforeAll, describe, expect, onTestFinished, test } from 'vitest'
import { bullmq } from '../../../dist/adapters/bullmq.js'
import { expressRateLimitStore } from '../../../dist/adapters/rate-limit.js'
import { type Cache, Cluster } from '../../../dist/index.js'
import { directory, openHost, startHome } from '../home/hosts.js'
import { inThread } from './thread.js'

const soon = { timeout: 60_000 }
const all = { home: 'all', ttl: 3_600_000, stale: 3_600_000 } as const
const none = { home: 'none' } as const
const small = { nodes: 1, threads: 0, partitions: 4, timeout: 60_000 }
const invalid = { code: 'option-invalid', outcome: 'refused' }
const home = startHome()

const load = (cache: Cache<string>, key: string | Uint8Array, tags: string[] = []) =>
  cache.getOrSet(key, () => 'old', { tags })
const untilGone = (cache: Cache<string>, key: string | Uint8Array) =>
  expect.poll(() => cache.peek(key), soon).toBeUndefined()

describe("a cache with home: 'all'", () => {
  let anna: Cluster
  let bert: Cluster
  beforeAll(async () => {
    anna = await openHost(home, 'anna', small)
    bert = await openHost(home, 'bert', small)
  })
  const pair = (name: string) => [anna.cache<string>(name, all), bert.cache<string>(name, all)] as const

  test('set and delete remove only their keys, and only on the other hosts', async () => {
    const [here, there] = pair('keys')
    const keys = ['clé', Uint8Array.of(0, 1, 255), 'x'.repeat(10_000)]
    for (const key of ['kept', 'set', ...keys]) await load(there, key)
    await here.set('set', 'new')
    for (const key of keys) await here.delete(key)
    for (const key of ['set', ...keys]) await untilGone(there, key)
    expect([await here.get('set'), await there.get('kept')]).toEqual(['new', 'old'])
  })

  test('invalidate and clear keep their mode and their namespace', async () => {
    const [here, there] = pair('tags')
    const inner = there.namespace('inner')
    for (const cache of [there, inner]) await load(cache, 'lamp', ['catalog'])
    await here.namespace('inner').invalidate('catalog')
    await expect.poll(() => inner.peek('lamp'), soon).toMatchObject({ state: 'stale' })
    await here.namespace('inner').clear()
    await untilGone(inner, 'lamp')
    expect(there.peek('lamp')).toMatchObject({ state: 'fresh' })
    await here.clear()
    await untilGone(there, 'lamp')
  })

  test('a load that is running when its key is invalidated is not stored', async () => {
    const [here, there] = pair('loads')
    await load(there, 'marker')
    await there.getOrSet('lamp', async () => {
      await here.delete('lamp')
      await here.delete('marker')
      await untilGone(there, 'marker')
      return 'old'
    })
    expect(await there.get('lamp')).toBeUndefined()
  })

  test('an attached thread sends invalidations without repeating the option', async () => {
    const [, there] = pair('threads')
    await load(there, 'lamp')
    await inThread(anna, "await cluster.cache('threads').delete('lamp')")
    await untilGone(there, 'lamp')
  })

  test("a host that opens the cache with home: 'none' keeps its values", async () => {
    const there = bert.cache<string>('private', { ...all, ...none })
    await load(there, 'lamp')
    await anna.cache('private', all).clear()
    await expect.poll(() => bert.bucket('ringspun.invalidations').count({ prefix: 'private/' }), soon).toBe(1)
    expect(await there.get('lamp')).toBe('old')
  })

  test('a cache on disk applies the invalidations from while its host was stopped', async () => {
    const options = { ...small, dir: directory() }
    const before = await openHost(home, 'carl', options)
    const cache = before.cache<string>('disk', { ...all, keep: 'restart' })
    for (const key of ['kept', 'deleted', 'tagged']) await load(cache, key, [key])
    await before.close()
    await anna.cache('disk', all).delete('deleted')
    await anna.cache('disk').invalidate('tagged', 'gone')
    const after = (await openHost(home, 'carl', options)).cache<string>('disk', all)
    const previous = (key: string) =>
      after.getOrSet(key, () => Promise.reject(new Error('down'))).catch(() => 'gone')
    await expect
      .poll(() => Promise.all(['kept', 'deleted', 'tagged'].map(previous)), soon)
      .toEqual(['old', 'gone', 'gone'])
  })

  test('close sends the invalidations of the calls in flight', async () => {
    const there = bert.cache<string>('closing', all)
    await load(there, 'lamp')
    const job = await openHost(home, 'job', small)
    await Promise.all([job.cache('closing', all).delete('lamp'), job.close()])
    await untilGone(there, 'lamp')
  })

  test('invalid scopes are refused, and so are messages through a home that carries none', async () => {
    const alone = await Cluster.open(small)
    onTestFinished(() => alone.close())
    for (const call of [
      async () => alone.cache('pages', all),
      async () => anna.cache('pages', { home: true as never }),
      () => alone.publish('news', '', { home: 'all' }),
      () => anna.publish('news', '', { home: true as never }),
      () => anna.publish('news', '', { home: 'all' }),
      () => bullmq(anna, { home: 'all' as never }),
    ])
      await expect(call()).rejects.toMatchObject(invalid)
  })
})

test('each per-host feature warns once for all threads, unless its scope is explicit', async () => {
  const warnings: string[] = []
  const log = (_: string, text: string) => void (text.includes('all hosts') && warnings.push(text))
  const cluster = await openHost(startHome(), 'anna', { ...small, log, conflicts: 'last-write-wins' })
  const useAll = async (name: string, scope: object, exact?: false) => {
    await cluster.lock(name, () => {}, scope)
    await cluster.publish(name, '', scope)
    cluster.cache(name, scope)
    expressRateLimitStore(cluster.bucket(name, scope))
    await bullmq(cluster, scope)
    await cluster.bucket(`${name}-names`, { home: 'all', exact }).put('ann', 1, { condition: 'absent' })
  }
  await useAll('explicit', none, false)
  cluster.cache('explicit')
  cluster.cache('tiered', { tier: { get: async () => undefined } })
  await cluster.bucket('carts', { home: 'all', conflicts: 'siblings' }).update('ann', () => 1)
  expect(warnings).toEqual([])

  await inThread(cluster, "await cluster.lock('first', () => {})")
  await expect.poll(() => warnings, soon).toHaveLength(1)
  await useAll('first', {})
  await useAll('second', {})
  const kinds = [
    /lock "first"/,
    /channel "first"/,
    /cache "first"/,
    /limiter.+"first"/,
    /queues/,
    /condition.+"first/,
  ]
  expect(warnings).toEqual(kinds.map((kind) => expect.stringMatching(kind)))
})
