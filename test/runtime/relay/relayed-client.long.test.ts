// Tests a relayed client, which attaches through a message channel and shares no memory with the cluster. It
// has every feature of other clients except shared-memory reads.

import { setTimeout as sleep } from 'node:timers/promises'
import { describe, expect, test, vi } from 'vitest'
import { currentView } from '../../../dist/transactions/view.js'
import { errorOf, openShared, openSmall } from '../../client/helpers.js'
import { temporary } from '../threads/cluster-helpers.js'
import { attachRelayed } from './attach-relayed.js'

const cluster = await openShared()

/** Repeats the read until it returns a value, so that the caller can check the first value that appears. */
function firstDefined<T>(read: () => T | Promise<T>): Promise<T> {
  return vi.waitFor(async () => {
    const value = await read()
    expect(value).toBeDefined()
    return value
  }, 30_000)
}

describe('a client without shared memory', () => {
  test('has hits in a kept cache while its node is slow', async () => {
    const own = await openSmall({ dir: temporary() })
    const cache = (await attachRelayed(own)).client.cache('pages', { keep: 'restart' })
    const keys = Array.from({ length: 30 }, (_, at) => `key ${at}`)
    await Promise.all(keys.map((key) => cache.set(key, key)))
    await expect.poll(() => cache.getMany(keys)).toEqual(keys)
    await own.faults.stall(1, 3_000)
    await sleep(700)
    expect(await cache.getMany(keys)).toEqual(keys)
  })

  test('reads, writes, merges, lists, counts and deletes', async () => {
    const { client } = await attachRelayed(cluster)
    const carts = client.bucket<string[]>('carts', { conflicts: 'siblings', merge: (a, b) => [...a, ...b] })
    await Promise.all([carts.put('ann', ['milk']), cluster.bucket('carts').put('ann', ['tea'])])
    const found = await carts.get('ann')
    expect(found.value?.toSorted()).toEqual(['milk', 'tea'])
    await carts.put('ann', ['both'], { context: found.context })
    expect((await cluster.bucket('carts').get('ann')).values).toEqual([['both']])

    const large = Buffer.alloc(900_000, 7)
    await carts.putMany(Array.from({ length: 300 }, (_, i) => [`key ${i}`, [String(i)]]))
    const files = client.bucket<Uint8Array>('files')
    await files.putMany(
      Array.from({ length: 5 }, (_, i) => [`file ${i}`, large]),
      { timeout: 60_000 },
    )
    expect(Buffer.from((await files.get('file 3')).value ?? []).equals(large)).toBe(true)
    expect(await carts.count()).toBe(301)
    const keys: unknown[] = []
    for await (const key of carts.keys({ keyType: 'text' })) keys.push(key)
    expect(keys.length).toBe(301)
    expect((await carts.delete('ann')).existed).toBe(true)
    expect(await cluster.bucket('carts').has('ann')).toBe(false)
  })

  test('returns undefined from synchronous reads, and reports server routing', async () => {
    const { client } = await attachRelayed(cluster)
    const users = client.bucket('users')
    await users.put('ann', 1)
    expect(users.getSync('ann')).toBeUndefined()
    expect(client.options.routing).toBe('server')
    const pages = client.cache('pages')
    await pages.set('/', 'home')
    expect(pages.peek('/')).toBeUndefined()
    expect(await pages.get('/')).toBe('home')
  })

  test("notices the transactions of other clients during a read, and they notice this client's", async () => {
    const { client } = await attachRelayed(cluster)
    const bankOf = (each) => each.bucket('bank', { exact: true })
    const add = (each) => each.update([[bankOf(each), 'a']], ([a = 0]) => [a + 1], { timeout: 60_000 })
    await add(cluster)
    for (const [reader, writer] of [
      [client, cluster],
      [cluster, client],
    ]) {
      await bankOf(reader).get('a')
      const hasUnlocked = currentView(reader.core.activity, 'bank').isOutdated
      await add(writer)
      // The reader must not unlock the key itself.
      await bankOf(writer).get('a')
      await bankOf(reader).get('a')
      expect(hasUnlocked()).toBe(true)
    }
  })

  test('receives the same errors as other clients', async () => {
    const { client } = await attachRelayed(cluster)
    const users = client.bucket('errors', { conflicts: 'last-write-wins' })
    await users.put('ann', 1, { condition: 'absent' })
    expect(await errorOf(() => users.put('ann', 2, { condition: 'absent' }))).toMatchObject({
      code: 'condition-failed',
      outcome: 'refused',
    })
    const signal = AbortSignal.abort()
    expect(await errorOf(() => users.get('ann', { signal }))).toMatchObject({ code: 'aborted' })
    await client.close()
    expect(await errorOf(() => users.get('ann'))).toMatchObject({ code: 'closed' })
  })

  test('keeps working while a node is killed', async () => {
    const cluster = await openSmall()
    const { client } = await attachRelayed(cluster)
    const users = client.bucket<number>('users', { conflicts: 'last-write-wins', n: 3, r: 2, w: 2 })
    await users.putMany(Array.from({ length: 100 }, (_, i) => [`user ${i}`, 0]))
    cluster.faults.kill(2)
    for (let round = 1; round <= 20; round++) {
      await Promise.all(
        Array.from({ length: 100 }, (_, i) =>
          // A write whose gateway has died is indeterminate. Retrying the same write is safe.
          users.put(`user ${i}`, round).catch(() => users.put(`user ${i}`, round)),
        ),
      )
    }
    const found = await users.getMany(Array.from({ length: 100 }, (_, i) => `user ${i}`))
    expect(found.filter(({ value }) => value !== 20)).toEqual([])
    const isBack = () => client.status().nodes.every(({ state }) => state === 'up')
    await expect.poll(isBack, { timeout: 10_000 }).toBe(true)
  })

  test('gets values and hits without a message to a node', async () => {
    const { client, port } = await attachRelayed(cluster)
    const [bucket, cache] = [client.bucket('direct'), client.cache('direct')]
    await Promise.all([bucket.put('k', 1, { w: 3 }), cache.set('k', 2)])
    const post = vi.spyOn(port, 'postMessage')
    await vi.waitFor(async () => {
      post.mockClear()
      const found = await Promise.all([bucket.get('k'), cache.get('k'), cache.get('missing')])
      expect(found).toMatchObject([{ value: 1 }, 2, undefined])
      expect(post.mock.calls.map(([{ type }]) => type)).toEqual(['relay-reads', 'relay-calls'])
    }, 30_000)
  })

  test('loses only its own connection if its gets are malformed', async () => {
    const { port } = await attachRelayed(cluster)
    const getWith = (n: number, r: number) => [0, 0, 0, 0, n, r, 1, 0, 128, 128, 8, ...Buffer.alloc(1 << 17)]
    const bytes = Buffer.from([getWith(0, 0), getWith(200, 1), getWith(200, 200), [1, 2]].flat())
    port.postMessage({ type: 'relay-reads', bytes })
    await new Promise((resolve) => port.once('close', resolve))
    expect(await (await attachRelayed(cluster)).client.bucket('direct').has('missing')).toBe(false)
  })

  test('sees a clear immediately', async () => {
    const [{ client: first }, { client: second }] = [
      await attachRelayed(cluster),
      await attachRelayed(cluster),
    ]
    for (const clearing of [cluster, first]) {
      await second.bucket('cleared').put('ann', 'old')
      await clearing.bucket('cleared').clear()
      expect(await second.bucket('cleared').has('ann')).toBe(false)
      await second.bucket('cleared').put('ann', 'new')
      expect((await cluster.bucket('cleared').get('ann')).value).toBe('new')
    }
  })

  test('passes its thread number to the next client, which receives none of its responses', async () => {
    for (let round = 0; round < 20; round++) {
      const { client, port } = await attachRelayed(cluster)
      const users = client.bucket<number>('numbered', { conflicts: 'last-write-wins' })
      const keys = Array.from({ length: 50 }, (_, i) => `key ${i}`)
      if (round === 0) await users.putMany(keys.map((key, i) => [key, i]))
      const found = await users.getMany(keys.slice(round))
      expect(found.map(({ value }) => value)).toEqual(keys.map((_, i) => i).slice(round))
      for (const key of keys) users.get(key).catch(() => {})
      await sleep(0)
      port.close()
    }
  })
})

describe('a cache used by clients with and without shared memory', () => {
  let started = 0
  const startCaches = async () => {
    const name = `pages-${++started}`
    const clients = [cluster, (await attachRelayed(cluster)).client, (await attachRelayed(cluster)).client]
    const caches = clients.map((client) => client.cache<number>(name, { ttl: 60_000, jitter: 0 }))
    return caches as [(typeof caches)[0], (typeof caches)[0], (typeof caches)[0]]
  }

  test('loads a key once for all clients', async () => {
    const caches = await startCaches()
    let loads = 0
    const load = async () => {
      await sleep(50)
      return ++loads
    }
    const all = caches.flatMap((cache) => Array.from({ length: 100 }, () => cache.getOrSet('/', load)))
    expect(new Set(await Promise.all(all))).toEqual(new Set([1]))
    expect(loads).toBe(1)
  })

  test('does not store a value whose load started before a delete', async () => {
    const caches = await startCaches()
    for (const [loading, deleting] of [
      [caches[1], caches[2]],
      [caches[1], caches[0]],
      [caches[0], caches[1]],
    ] as const) {
      let origin = 1
      const load = async () => {
        const value = origin
        await sleep(100)
        return value
      }
      const early = loading.getOrSet('/', load)
      await sleep(30)
      origin = 2
      await deleting.delete('/')
      expect(await loading.getOrSet('/', load)).toBe(2)
      expect(await early).toBeLessThanOrEqual(2)
      // If the node is slow, a load returns before its value is stored.
      expect(await firstDefined(() => deleting.get('/'))).toBe(2)
      await deleting.delete('/')
    }
  })

  test('applies an invalidation from any client to all clients', async () => {
    const caches = await startCaches()
    let version = 0
    const load = async ({ keep }: { keep(options: object): void }) => {
      keep({ tags: ['news'] })
      return ++version
    }
    for (const invalidating of caches) {
      for (const change of [
        () => invalidating.invalidate('news', 'gone'),
        () => invalidating.invalidate('news'),
        () => invalidating.clear(),
      ]) {
        const before = await invalidating.getOrSet('/', load)
        for (const cache of caches) expect(await cache.getOrSet('/', load)).toBe(before)
        await change()
        for (const cache of caches) expect(await cache.getOrSet('/', load)).toBe(before + 1)
      }
    }
  })

  test('shares the options set by any client', async () => {
    const { client } = await attachRelayed(cluster)
    const own = client.cache('options', { ttl: 5_000 })
    await own.set('/', 1)
    const freshForMs = () => firstDefined(() => cluster.cache('options').peek('/')?.freshForMs)
    expect(await freshForMs()).toBeLessThanOrEqual(5_000)
    cluster.cache('options', { ttl: 900_000 })
    await own.get('/')
    await own.set('/', 2)
    expect(await freshForMs()).toBeGreaterThan(5_000)
  })
})
