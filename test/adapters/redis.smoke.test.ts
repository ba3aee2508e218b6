// Tests the invariants of the Redis tier that need a real server, as a user with the documented permissions.

import { Redis } from 'ioredis'
import { createClient } from 'redis'
import { afterAll, beforeEach, describe, expect, onTestFinished, test, vi } from 'vitest'
import { type RedisClient, redisTier } from '../../dist/adapters/redis.js'
import { commandsOf } from '../../dist/adapters/redis-tier/client.js'
import { sharedClientOf } from '../../dist/adapters/redis-tier/shared-client.js'
import { ValueWriter } from '../../dist/adapters/redis-tier/writes.js'
import { now } from '../../dist/runtime/threads/clock.js'
import { openSmall } from '../client/helpers.js'
import { serverRules } from './redis-acl.js'
import { hasRedis, startRedis } from './redis-servers.js'

const user = { username: 'shop', password: 'test' }
const kept = { expiresAt: undefined, tags: ['tag'], isLoaded: false }
const loaded = { ...kept, isLoaded: true }
const { signal } = new AbortController()
const { path = '' } = hasRedis ? await startRedis() : {}
const admin = (hasRedis ? new Redis(path).on('error', () => {}) : undefined) as Redis
afterAll(() => admin?.disconnect())

function connect(options: object = {}): Redis {
  const client = new Redis(path, { ...user, ...options })
  onTestFinished(() => client.disconnect())
  return client
}

const openTier = (client: RedisClient = connect(), prefix = 'users:') =>
  redisTier<string>(client, { prefix, timeout: 30_000 })
const read = async (key: string) => (await openTier().get(key, signal))?.value
const permit = (...rules: string[]) => admin.call('ACL', 'SETUSER', 'shop', ...rules)

/** Opens two caches in one cluster, and collects the warnings about their tiers. */
async function openCaches() {
  const warnings: string[] = []
  const cluster = await openSmall({ threads: 0, log: (_, text) => /tier/.test(text) && warnings.push(text) })
  const client = connect()
  return {
    warnings,
    caches: ['a', 'b'].map((name) => cluster.cache(name, { tier: openTier(client, `users:${name}`) })),
  }
}

describe.skipIf(!hasRedis)('the Redis tier', () => {
  beforeEach(async () => {
    await admin.config('SET', 'maxmemory', '0')
    await admin.flushall()
    await permit('reset', 'on', '>test', ...serverRules)
  })

  test('receives strings as Buffers from both clients', async () => {
    const nodeRedis = await createClient({ socket: { path, tls: false }, ...user }).connect()
    onTestFinished(() => nodeRedis.destroy())
    await admin.set('users:ann', Buffer.of(0xff))
    for (const client of [connect(), nodeRedis])
      expect(await commandsOf(client).send(['GET'], Buffer.from('users:ann'))).toEqual(Buffer.of(0xff))
  })

  test('stores a loaded value only if it has read the key, and nothing has changed since', async () => {
    const [tier, other] = [openTier(), openTier()]
    for (const [key, change, expected] of [
      ['unchanged', () => {}, 'loaded'],
      ['replaced', () => other.set?.('replaced', 'new', kept), 'new'],
      ['deleted', () => other.delete?.('deleted'), undefined],
      ['invalidated', () => other.invalidate?.(['tag'], 'gone'), undefined],
    ] as const) {
      await tier.get(key, signal)
      await change()
      await tier.get('another key', signal)
      await tier.set?.(key, 'loaded', loaded)
      expect(await read(key), key).toBe(expected)
    }
    await tier.set?.('unread', 'loaded', loaded)
    expect(await read('unread')).toBeUndefined()
  })

  test('stores no value that arrives after its deadline', async () => {
    const redis = commandsOf(connect())
    let arrivesAt = 0
    const send: typeof redis.send = async (...args) => {
      await expect.poll(now, { interval: 5 }).toBeGreaterThan(arrivesAt)
      return redis.send(...args)
    }
    const writer = new ValueWriter({ send }, () => {})
    const store = (text: string, deadline: number) =>
      writer.store(Buffer.from('users:ann'), { record: Buffer.from(text), keptMs: undefined }, deadline)
    await store('timely', now() + 30_000)
    arrivesAt = now() + 40
    await expect(store('late', arrivesAt - 20)).rejects.toThrow('in time')
    expect(await admin.get('users:ann')).toBe('timely')
  })

  test.each(['+eval', '-eval'])('removes values on a full server with %s, or fails', async (rule) => {
    await permit(rule)
    const tier = openTier()
    for (const key of ['deleted', 'replaced', 'tagged']) await tier.set?.(key, 'old', kept)
    await admin.config('SET', 'maxmemory', '1')
    await tier.delete?.('deleted')
    await expect(tier.set?.('replaced', 'new', kept)).rejects.toThrow('OOM')
    expect([await read('deleted'), await read('replaced')]).toEqual([undefined, undefined])
    for (const remove of [() => tier.delete?.('absent'), () => tier.invalidate?.(['tag'], 'gone')])
      await (rule === '+eval' ? remove() : expect(remove()).rejects.toThrow('OOM'))
    expect(await read('tagged')).toBe(rule === '+eval' ? undefined : 'old')
  })

  test('shares a set without scripts, and warns once', async () => {
    await permit('-eval')
    const { caches, warnings } = await openCaches()
    for (const cache of caches) {
      await cache.set('ann', 'Oslo')
      expect((await openTier(connect(), `users:${cache.name}`).get('ann', signal))?.value).toBe('Oslo')
    }
    expect(warnings).toEqual([expect.stringContaining('refuses EVAL')])
  })

  test('loads without CLIENT TRACKING, and warns once of the cost', async () => {
    await permit('-client')
    const { caches, warnings } = await openCaches()
    for (const cache of caches) expect(await cache.getOrSet('ann', () => 'Oslo')).toBe('Oslo')
    expect(warnings).toEqual([expect.stringMatching(/CLIENT TRACKING.*every 5 seconds/)])
  })

  test('reports changes without connecting a lazy client, which its first request connects', async () => {
    const client = connect({ lazyConnect: true })
    const [tier, changed, lost] = [openTier(client), vi.fn(), vi.fn()]
    onTestFinished(tier.watch?.(changed, lost, 'process') as () => void)
    await sharedClientOf(client).verify()
    await openTier().set?.('ann', 'Oslo', kept)
    await openTier().invalidate?.(['other'], 'gone')
    await expect.poll(() => changed).toHaveBeenCalledWith({ keys: ['ann'] })
    await expect.poll(() => changed).toHaveBeenCalledWith({ tags: ['other'], how: 'gone' })
    expect(client.status).toBe('wait')
    expect(await tier.get('ann', signal)).toMatchObject({ value: 'Oslo' })
    expect(lost).not.toHaveBeenCalled()
  })
})
