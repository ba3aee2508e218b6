// Tests a cache across several hosts: clusters that share one Redis, each with its own client, as separate
// machines would.

import { once } from 'node:events'
import { type AddressInfo, createServer } from 'node:net'
import { Worker } from 'node:worker_threads'
import { Cluster as IoredisCluster, Redis, type RedisOptions } from 'ioredis'
import { createClient, createCluster, createSentinel } from 'redis'
import { describe, expect, onTestFinished, test, vi } from 'vitest'
import { type RedisClient, redisTier } from '../../dist/adapters/redis.js'
import type { Cache, CacheOptions } from '../../dist/index.js'
import { openSmall } from '../client/helpers.js'
import { serverRules } from './redis-acl.js'
import { hasRedis, startRedis, startRedisCluster } from './redis-servers.js'

const prefix = 'users:'
/** A busy machine can exceed the default timeout of one second, after which loads bypass the tier. */
const patient = { prefix, timeout: 30_000 }
type Make = () => Promise<RedisClient>

const ioredis =
  (path: string, options: RedisOptions = {}) =>
  async () => {
    const client = new Redis(path, options)
    client.on('error', () => {})
    onTestFinished(() => client.disconnect())
    return client
  }

const nodeRedis = (path: string) => async () => {
  const client = createClient({ socket: { path } })
  client.on('error', () => {})
  await client.connect()
  onTestFinished(() => client.destroy())
  return client
}

async function openHost(make: Make, options: CacheOptions<string> = {}): Promise<Cache<string>> {
  const cluster = await openSmall()
  const tier = redisTier<string>(await make(), patient)
  return cluster.cache<string>('users', { tier, jitter: 0, ...options })
}

const never = () => {
  throw new Error('loaded')
}

async function expectSharing(make: Make): Promise<void> {
  const [one, other] = [await openHost(make), await openHost(make)]
  expect(await one.getOrSet('ann', () => 'Oslo')).toBe('Oslo')
  expect(await other.getOrSet('ann', never)).toBe('Oslo')

  await one.set('ann', 'Rome')
  await vi.waitFor(async () => expect(await other.getOrSet('ann', never)).toBe('Rome'), 10_000)
  await other.delete('ann')
  await vi.waitFor(() => expect(one.peek('ann')).toBeUndefined(), 10_000)
  expect(await one.getOrSet('ann', () => 'Bern')).toBe('Bern')

  await one.set('Zoë', 'Lima', { tags: ['south'] })
  expect(await other.getOrSet('Zoë', never)).toBe('Lima')
  await one.invalidate('south', 'gone')
  await vi.waitFor(() => expect(other.peek('Zoë')).toBeUndefined(), 10_000)
  expect(await other.getOrSet('Zoë', () => 'Quito')).toBe('Quito')
  expect(await other.getOrSet('ann', never)).toBe('Bern')

  const [part, same] = [one.namespace('part'), other.namespace('part')]
  await part.set('ann', 'Riga')
  expect(await same.getOrSet('ann', never)).toBe('Riga')
  await same.clear()
  await vi.waitFor(() => expect(part.peek('ann')).toBeUndefined(), 10_000)
  expect(one.peek('ann')?.value).toBe('Bern')

  await other.clear()
  await vi.waitFor(() => expect(one.peek('ann')).toBeUndefined(), 10_000)
  expect(await one.getOrSet('ann', () => 'Kyiv')).toBe('Kyiv')
  await one.clear()
}

describe.skipIf(!hasRedis)('caches on several hosts', () => {
  test('share loads and changes through ioredis', async () => {
    const permissions = serverRules.map((rule) => rule.replace('~', '~app:'))
    const { path } = await startRedis('--user', 'limited', 'on', '>secret', ...permissions)
    const user = { username: 'limited', password: 'secret' }
    await expectSharing(ioredis(path, { ...user, keyPrefix: 'app:' }))
  })

  test('share loads and changes through node-redis', async () => {
    const { path } = await startRedis()
    await expectSharing(nodeRedis(path))
  })

  test('share loads and changes through Redis Cluster', async () => {
    const ports = await startRedisCluster()
    const nodes = ports.map((port) => ({ host: '127.0.0.1', port }))
    await expectSharing(async () => {
      const client = new IoredisCluster(nodes)
      onTestFinished(() => client.disconnect())
      return client
    })
    await expectSharing(async () => {
      const client = createCluster({ rootNodes: nodes.map((socket) => ({ socket })) })
      await client.connect()
      onTestFinished(() => client.destroy())
      return client
    })
  })

  test('keep their own writes, and drop keys that another program writes or deletes', async () => {
    const { path } = await startRedis()
    const [one, other] = [await openHost(ioredis(path)), await openHost(ioredis(path))]
    const program = new Redis(path)
    onTestFinished(() => program.disconnect())
    for (const key of ['a', 'b', 'c', 'd']) await one.set(key, 'mine')
    await program.set('users:b', 'not a value of a cache')
    await program.del('users:c')
    await other.set('d', 'theirs')
    await vi.waitFor(
      () => expect(['b', 'c', 'd'].map((key) => one.peek(key))).toEqual([undefined, undefined, undefined]),
      10_000,
    )
    expect(one.peek('a')?.state).toBe('fresh')
    expect(await one.getOrSet('b', () => 'loaded')).toBe('loaded')
    expect(await other.getOrSet('b', never)).toBe('loaded')
    await program.flushall()
    await vi.waitFor(() => expect(one.peek('a')).toBeUndefined(), 10_000)
  })

  test('recognize the writes of all their threads as their own', async () => {
    const { path } = await startRedis()
    const cluster = await openSmall()
    const tier = redisTier<string>(await ioredis(path)(), patient)
    const [one, other] = [cluster.cache<string>('users', { tier }), await openHost(ioredis(path))]
    const workerData = { handle: cluster.handle(), path, options: patient }
    const thread = new Worker(new URL('redis-thread.mjs', import.meta.url), { workerData })
    onTestFinished(async () => {
      await thread.terminate()
    })
    thread.postMessage(['a', 'of another thread'])
    await once(thread, 'message')
    await one.set('b', 'of this thread')
    await other.delete('b')
    // This thread is notified of the changes in order.
    await vi.waitFor(() => expect(one.peek('b')).toBeUndefined(), 10_000)
    expect(one.peek('a')).toMatchObject({ value: 'of another thread', state: 'fresh' })
  })

  test('never store a value that was loaded before another host changed it', async () => {
    const { path } = await startRedis()
    const [one, other] = [await openHost(ioredis(path)), await openHost(ioredis(path))]
    const loaded = one.getOrSet('ann', async () => {
      await other.set('ann', 'new')
      return 'old'
    })
    expect(await loaded).toBe('old')
    await vi.waitFor(async () => expect(await one.getOrSet('ann', never)).toBe('new'), 10_000)
    expect(await other.getOrSet('ann', never)).toBe('new')
  })

  test('never overwrite a value in Redis with one that was loaded earlier', async () => {
    const { path } = await startRedis()
    const [one, other] = [
      redisTier(await ioredis(path)(), patient),
      redisTier(await ioredis(path)(), patient),
    ]
    const { signal } = new AbortController()
    const loaded = { expiresAt: Date.now() + 60_000, tags: [], isLoaded: true }
    for (const change of [
      () => other.set?.('ann', 'new', { ...loaded, isLoaded: false }),
      () => other.delete?.('ann'),
    ]) {
      await one.get('ann', signal)
      await change()
      const known = await other.get('ann', signal)
      await one.set?.('ann', 'old', loaded)
      expect(await other.get('ann', signal)).toEqual(known)
    }
    // A value that was invalidated after its load started is invalid, even though it is written later.
    await one.get('eve', signal)
    await other.invalidate?.(['tag'], 'stale')
    await one.set?.('eve', 'old', { ...loaded, tags: ['tag'] })
    expect(await other.get('eve', signal)).toBeUndefined()
    await one.set?.('eve', 'new', { ...loaded, tags: ['tag'], isLoaded: false })
    expect(await other.get('eve', signal)).toMatchObject({ value: 'new', tags: ['tag'] })
  })

  test('keep expired values during grace, even after Redis has dropped them', async () => {
    const { path } = await startRedis()
    const one = await openHost(ioredis(path), { ttl: 50, grace: 60_000, retryAfter: 0 })
    const program = new Redis(path)
    onTestFinished(() => program.disconnect())
    await one.set('ann', 'Oslo')
    await vi.waitFor(async () => expect(await program.exists('users:ann')).toBe(0), 10_000)
    // The notification for this key arrives after the one for the expiry.
    await one.set('bob', 'Rome')
    await program.del('users:bob')
    await vi.waitFor(() => expect(one.peek('bob')?.state).not.toBe('fresh'), 10_000)
    expect(await one.getOrSet('ann', never)).toBe('Oslo')
  })
})

describe.skipIf(!hasRedis)('a cache keeps working with a Redis', () => {
  test('that is killed and restarted: its entries become stale, and notifications resume', async () => {
    const server = await startRedis()
    const options = { stale: 60_000 }
    const make = nodeRedis(server.path)
    const [one, other] = [await openHost(make, options), await openHost(make, options)]
    await one.set('ann', 'Oslo')
    // A host drops a key if Redis dies before it has learned who wrote it. It checks the keys in order.
    await one.set('eve', 'Lima')
    await other.delete('eve')
    await vi.waitFor(() => expect(one.peek('eve')).toBeUndefined(), 10_000)
    await server.kill()
    await vi.waitFor(() => expect(one.peek('ann')?.state).toBe('stale'), 10_000)
    expect(await one.getOrSet('bob', () => 'loaded')).toBe('loaded')
    await expect(one.set('ann', 'Rome')).rejects.toMatchObject({ code: 'tier-failed' })
    await server.restart()
    await vi.waitFor(() => one.set('ann', 'Rome'), 10_000)
    await vi.waitFor(async () => expect(await other.getOrSet('ann', never)).toBe('Rome'), 10_000)
    await one.set('ann', 'Bern')
    await vi.waitFor(async () => expect(await other.getOrSet('ann', never)).toBe('Bern'), 10_000)
  })

  test('that hangs: only the first load waits for it', async () => {
    const server = await startRedis()
    const cluster = await openSmall()
    const tier = redisTier<string>(await ioredis(server.path)(), { prefix, timeout: 1_500 })
    const cache = cluster.cache<string>('users', { tier })
    await cache.set('ann', 'Oslo')
    server.signal('SIGSTOP')
    expect(await cache.getOrSet('bob', () => 'first')).toBe('first')
    const begun = performance.now()
    expect(await cache.getOrSet('eve', () => 'second')).toBe('second')
    expect(performance.now() - begun).toBeLessThan(1_500)
    await expect(cache.delete('ann')).rejects.toMatchObject({ code: 'tier-failed' })
    server.signal('SIGCONT')
    await vi.waitFor(() => cache.delete('ann'), 10_000)
  })

  test('that forbids CLIENT TRACKING: loads succeed, and set reports the problem', async () => {
    const { path } = await startRedis(
      '--user',
      'default',
      'on',
      'nopass',
      '~*',
      '&*',
      '+@all',
      '-client|tracking',
    )
    const cache = await openHost(ioredis(path))
    expect(await cache.getOrSet('ann', () => 'Oslo')).toBe('Oslo')
    await expect(cache.set('ann', 'Rome')).rejects.toThrow(/CLIENT TRACKING/)
  })
})

test('a tier with unresponsive sentinels closes each connection before it retries', async () => {
  let [opened, open, openMax] = [0, 0, 0]
  const sentinel = createServer((socket) => {
    opened++
    openMax = Math.max(openMax, ++open)
    socket.resume().on('close', () => open--)
  })
  await new Promise<void>((resolve) => sentinel.listen(0, '127.0.0.1', resolve))
  onTestFinished(() => void sentinel.close())
  const { port } = sentinel.address() as AddressInfo
  const client = new Redis({ sentinels: [{ host: '127.0.0.1', port }], name: 'main', lazyConnect: true })
  const tier = redisTier(client, { prefix, timeout: 50 })
  const unwatch = tier.watch?.(
    () => {},
    () => {},
    'process',
  )
  await expect.poll(() => opened, { timeout: 10_000 }).toBe(5)
  unwatch?.()
  expect(openMax).toBeLessThanOrEqual(2)
})

test('a tier refuses unsupported clients and invalid options', async () => {
  const client = new Redis({ lazyConnect: true })
  const refused = { code: 'option-invalid' }
  expect(() => redisTier(client, {} as never)).toThrow(expect.objectContaining(refused))
  expect(() => redisTier({} as never, { prefix })).toThrow(expect.objectContaining(refused))
  const sentinels = createSentinel({ name: 'main', sentinelRootNodes: [{ host: '127.0.0.1', port: 1 }] })
  expect(() => redisTier(sentinels as never, { prefix })).toThrow(expect.objectContaining(refused))
  expect(() => redisTier(client, { prefix, timeout: 0 })).toThrow(expect.objectContaining(refused))
})
