// Tests that the Redis tier serves no removed value when Redis is late, full or unreachable, or when the
// threads that watch it change. scripts/tier/ combines such faults on a Redis Cluster.

import { once } from 'node:events'
import { Worker } from 'node:worker_threads'
import { Cluster as IoredisCluster, Redis } from 'ioredis'
import { createCluster } from 'redis'
import { describe, expect, onTestFinished, test } from 'vitest'
import { type RedisClient, redisTier } from '../../dist/adapters/redis.js'
import { Cluster, type TierChange } from '../../dist/index.js'
import { openSmall } from '../client/helpers.js'
import { killHolder, sharedDirectory } from '../processes/members.js'
import { quick } from '../runtime/threads/cluster-helpers.js'
import { hasRedis, startRedis, startRedisCluster } from './redis-servers.js'

const options = { prefix: 'users:', timeout: 30_000 }
const patient = { timeout: 30_000 }
const kept = { expiresAt: undefined, tags: [], isLoaded: false }
const { signal } = new AbortController()

function connect(path: string): Redis {
  const client = new Redis(path).on('error', () => {})
  onTestFinished(() => client.disconnect())
  return client
}

async function openHost(client: RedisClient) {
  const cluster = await openSmall({ threads: 0 })
  return cluster.cache<string>('users', { ttl: 600_000, tier: redisTier(client, options) })
}

/** Opens a tier without a cache, and collects what it reports. */
function watch(client: RedisClient, timeout = options.timeout) {
  const tier = redisTier<string>(client, { ...options, timeout })
  const reported: (TierChange | 'lost')[] = []
  const report = (what: TierChange | 'lost') => void reported.push(what)
  onTestFinished(tier.watch?.(report, () => report('lost'), 'process') as () => void)
  return { tier, reported }
}

/** Queues the client's next command with this name, as in an outage. The result sends it. */
function queueNext(client: Redis, name: string): () => Promise<unknown> {
  const { sendCommand } = client
  const queued = new Promise<Parameters<Redis['sendCommand']>[0]>((resolve) => {
    client.sendCommand = (command) => {
      if (command.name !== name) return sendCommand.call(client, command)
      client.sendCommand = sendCommand
      resolve(command)
      return command.promise
    }
  })
  return async () => client.sendCommand(await queued)
}

const succeeds = (call: () => Promise<unknown> | undefined) =>
  expect.poll(async () => call()?.then(() => true), patient).toBe(true)

describe.skipIf(!hasRedis)('the Redis tier', () => {
  test.each(['XRANGE', 'EVAL'])('stores no failed set whose %s arrives after a delete', async (name) => {
    const { path } = await startRedis()
    const client = connect(path)
    const tier = redisTier<string>(client, { ...options, timeout: 500 })
    const other = redisTier<string>(connect(path), options)
    await succeeds(() => tier.set?.('ann', 'Oslo', kept))
    const send = queueNext(client, name)
    await expect(tier.set?.('ann', 'Rome', kept)).rejects.toMatchObject({ code: 'tier-failed' })
    await other.delete?.('ann')
    // The server's clock counts whole milliseconds, and a timer may fire early.
    await new Promise((resolve) => setTimeout(resolve, 50))
    await send()
    await succeeds(() => tier.set?.('bob', 'Lima', kept))
    expect(await other.get('ann', signal)).toBeUndefined()
  })

  test('reports its own delete that arrives after it has failed', async () => {
    const client = connect((await startRedis()).path)
    const { tier, reported } = watch(client, 500)
    await succeeds(() => tier.invalidate?.(['tag'], 'stale'))
    const send = queueNext(client, 'SET')
    await expect(tier.delete?.('ann')).rejects.toMatchObject({ code: 'tier-failed' })
    await send()
    await expect.poll(() => reported, patient).toContainEqual({ keys: ['ann'] })
  })

  test('stores values for a user that may not read the time', async () => {
    const { path } = await startRedis('--user', 'default', 'on', 'nopass', '~*', '&*', '+@all', '-time')
    const tier = redisTier<string>(connect(path), options)
    await tier.set?.('ann', 'Oslo', kept)
    expect(await tier.get('ann', signal)).toMatchObject({ value: 'Oslo' })
  })

  test('removes values on all hosts although Redis is full', async () => {
    const { path } = await startRedis()
    const [one, other] = [await openHost(connect(path)), await openHost(connect(path))]
    const keys = ['deleted', 'replaced', 'tagged', 'cleared']
    for (const key of keys) await one.set(key, 'old', { tags: [key] })
    await connect(path).config('SET', 'maxmemory', '1')
    for (const [key, change] of Object.entries({
      deleted: () => one.delete('deleted'),
      // Redis has no room for this key, so only the other host has it.
      unshared: () => one.delete('unshared'),
      replaced: () => expect(one.set('replaced', 'new')).rejects.toThrow('OOM'),
      tagged: () => one.invalidate('tagged'),
      cleared: () => one.clear(),
    })) {
      await expect
        .poll(() => other.getOrSet(key, () => 'old').then(() => other.peek(key)), patient)
        .toBeDefined()
      await change()
      expect(await one.get(key)).toBeUndefined()
      await expect.poll(() => other.get(key), patient).toBeUndefined()
    }
  })

  test('gives a new host no invalidated value after Redis has evicted the log', async () => {
    const { path } = await startRedis()
    const one = await openHost(connect(path))
    await one.set('ann', 'Oslo', { tags: ['north'] })
    await one.invalidate('north')
    expect(await connect(path).del('users:\0invalidations')).toBe(1)
    expect(await (await openHost(connect(path))).get('ann')).toBeUndefined()
  })

  test('reports an invalidation to a thread that has made no call', async () => {
    const { path } = await startRedis()
    const admin = connect(path)
    const { reported } = watch(connect(path))
    // The new tier starts the log, and then reads it.
    await expect.poll(() => admin.info('commandstats'), patient).toMatch(/xrange:calls=([2-9]|\d\d)/)
    await redisTier(admin, options).invalidate?.(['north'], 'gone')
    await expect.poll(() => reported, patient).toEqual([{ tags: ['north'], how: 'gone' }])
  })

  test('makes a value stale that was loaded while Redis stays unreachable', async () => {
    const server = await startRedis()
    await server.kill()
    const cache = await openHost(connect(server.path))
    await expect
      .poll(() => cache.getOrSet('ann', () => 'Oslo').then(() => cache.peek('ann')), patient)
      .toBeDefined()
    await expect.poll(() => cache.getOrSet('ann', () => 'Rome'), patient).toBe('Rome')
  })

  test('keeps the cache fresh when a thread joins, but not when no thread was watching', async () => {
    const { path } = await startRedis()
    const cluster = await openSmall()
    const cache = cluster.cache<string>('users', { ttl: 600_000, stale: 600_000 })
    const startThread = async (key: string) => {
      const workerData = { handle: cluster.handle(), path, options }
      const thread = new Worker(new URL('redis-thread.mjs', import.meta.url), { workerData })
      onTestFinished(async () => void (await thread.terminate()))
      thread.postMessage([key, 'value'])
      await once(thread, 'message')
      return thread
    }
    const threads = [await startThread('ann'), await startThread('bob')]
    await expect.poll(() => cache.peek('ann')?.state, patient).toBe('fresh')
    for (const thread of threads) await thread.terminate()
    // A thread without a tier can write once the others are known to have exited.
    await succeeds(() => cache.delete('eve'))
    await startThread('eve')
    expect(cache.peek('ann')?.state).toBe('stale')
  })

  test('receives changes after another process has taken over the nodes', async () => {
    const { path } = await startRedis()
    const dir = sharedDirectory()
    const cluster = await Cluster.open({ ...quick, dir, shared: { lingerMs: 0 } })
    onTestFinished(() => cluster.close())
    const cache = cluster.cache<string>('users', { ttl: 600_000, tier: redisTier(connect(path), options) })
    await cache.set('ann', 'Oslo')
    await killHolder(dir)
    await cluster
      .bucket('default')
      .put('key', 1, { timeout: 60_000 })
      .catch(() => {})
    await succeeds(() => cache.set('ann', 'Rome'))
    await redisTier(connect(path), options).delete?.('ann')
    await expect.poll(() => cache.get('ann'), patient).toBeUndefined()
  })

  test("applies a cluster client's keyPrefix, and starts without making the cache stale", async () => {
    const nodes = (await startRedisCluster()).map((port) => ({ host: '127.0.0.1', port }))
    const nodeRedis = async (keyPrefix: string) => {
      const client = createCluster({ rootNodes: nodes.map((socket) => ({ socket })), keyPrefix })
      onTestFinished(() => client.destroy())
      // The application connects its client only after it has opened the cache.
      const watched = watch(client)
      await client.connect()
      return watched
    }
    const client = new IoredisCluster(nodes, { keyPrefix: 'staging:' })
    onTestFinished(() => client.disconnect())
    const hosts = [await nodeRedis('staging:'), await nodeRedis('live:'), watch(client)]
    await hosts[0]?.tier.set?.('ann', 'Oslo', kept)
    const found = await Promise.all(hosts.map(({ tier }) => tier.get('ann', signal)))
    expect(found.map((entry) => entry?.value)).toEqual(['Oslo', undefined, 'Oslo'])
    expect(hosts.flatMap(({ reported }) => reported)).not.toContain('lost')
  })
})
