// Redis clients on two servers of one cluster: pub/sub and client-side caching.

import { Redis } from 'ioredis'
import { createClient } from 'redis'
import { afterAll, expect, onTestFinished, test } from 'vitest'
import { Cluster } from '../../../dist/index.js'
import { startRedisServer } from '../../../dist/server/redis-server.js'
import { small } from '../../client/helpers.js'

const cluster = await Cluster.open({ ...small, conflicts: 'last-write-wins' })
const other = await startRedisServer({ cluster, host: '127.0.0.1', port: 0 })
const server = await startRedisServer({ cluster, host: '127.0.0.1', port: 0 })
afterAll(async () => {
  await Promise.all([other.close(), server.close()])
  await cluster.close()
})

test('ioredis receives messages published on another server and through the library', async () => {
  const subscriber = new Redis(server.port, server.host)
  const publisher = new Redis(other.port, other.host)
  onTestFinished(() => {
    subscriber.disconnect()
    publisher.disconnect()
  })
  const heard: string[] = []
  const hears = new Promise<void>((resolve) => {
    subscriber.on('message', (channel, message) => heard.push(`${channel} ${message}`))
    subscriber.on('pmessage', (pattern, channel, message) => {
      if (heard.push(`${pattern} ${channel} ${message}`) === 4) resolve()
    })
  })
  expect(await subscriber.subscribe('news')).toBe(1)
  expect(await subscriber.psubscribe('n*')).toBe(2)
  expect(await publisher.publish('news', 'a')).toBe(2)
  expect(await cluster.publish('news', 'b')).toBe(2)
  await hears
  expect(heard).toEqual(['news a', 'n* news a', 'news b', 'n* news b'])
})

test('the messages of a connection keep their order across channels and sizes', async () => {
  const subscriber = new Redis(server.port, server.host)
  const publisher = new Redis(other.port, other.host)
  onTestFinished(() => {
    subscriber.disconnect()
    publisher.disconnect()
  })
  const received: string[] = []
  subscriber.on('pmessage', (_pattern, channel) => received.push(channel))
  await subscriber.psubscribe('room-*')
  const channels = Array.from({ length: 300 }, (_, index) => `room-${index}`)
  await Promise.all(
    channels.map((channel, index) => publisher.publish(channel, 'x'.repeat(index % 100 === 1 ? 500_000 : 1))),
  )
  await expect.poll(() => received.length, { timeout: 30_000 }).toBe(channels.length)
  expect(received).toEqual(channels)
})

test('the client-side cache of node-redis is invalidated by writes, expiry and FLUSHDB', async () => {
  const reader = createClient({
    RESP: 3,
    socket: { host: server.host, port: server.port },
    clientSideCache: { ttl: 0, maxEntries: 100, evictPolicy: 'LRU' },
  })
  const writer = new Redis(other.port, other.host)
  onTestFinished(() => {
    reader.destroy()
    writer.disconnect()
  })
  await reader.connect()
  const bucket = cluster.bucket<string>('default')
  const sees = async (value: string | null) => {
    await expect.poll(() => reader.get('k'), { interval: 1 }).toBe(value)
  }
  await writer.set('k', '1')
  await sees('1')
  const before = server.statistics.commands
  for (let i = 0; i < 10; i++) expect(await reader.get('k')).toBe('1')
  expect(server.statistics.commands - before).toBeLessThan(10)
  await writer.set('k', '2')
  await sees('2')
  await bucket.put('k', 'three')
  await sees('three')
  await writer.pexpire('k', 30)
  await sees(null)
  await writer.set('k', '4')
  await sees('4')
  await writer.flushdb()
  await sees(null)
})
