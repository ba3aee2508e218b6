// Tests that the permissions in the guide suffice on a Redis Cluster, even while a slot moves.

import { Cluster as IoredisCluster, Redis } from 'ioredis'
import { createCluster } from 'redis'
import { expect, onTestFinished, test } from 'vitest'
import { redisTier } from '../../dist/adapters/redis.js'
import { sharedClientOf } from '../../dist/adapters/redis-tier/shared-client.js'
import { openSmall } from '../client/helpers.js'
import { clusterRules } from './redis-acl.js'
import { hasRedis, startClusterNodes } from './redis-servers.js'

test.skipIf(!hasRedis)('Redis Cluster denies nothing to a user with the documented permissions', async () => {
  const servers = await startClusterNodes('--user', 'shop', 'on', '>test', ...clusterRules)
  const user = { username: 'shop', password: 'test' }
  const nodes = servers.map(({ port }) => ({ host: '127.0.0.1', port }))
  const admins = servers.map(({ path }) => new Redis(path))
  const ioredis = new IoredisCluster(nodes, { redisOptions: user, lazyConnect: true })
  const nodeRedis = createCluster({ rootNodes: nodes.map((socket) => ({ socket })), defaults: user })
  onTestFinished(() => {
    for (const client of [ioredis, ...admins]) client.disconnect()
    nodeRedis.destroy()
  })
  await nodeRedis.connect()
  const [one, other] = await Promise.all(
    [ioredis, nodeRedis].map(async (client) => {
      const tier = redisTier(client, { prefix: 'users:', timeout: 30_000 })
      const cache = (await openSmall({ threads: 0 })).cache('users', { ttl: 600_000, tier })
      await sharedClientOf(client).verify()
      return cache
    }),
  )
  expect(ioredis.status).toBe('wait')

  const slot = await admins[0].cluster('KEYSLOT', 'users:moving')
  const [source, target] = slot < 8192 ? admins : admins.toReversed()
  await target.cluster('SETSLOT', slot, 'IMPORTING', await source.cluster('MYID'))
  await source.cluster('SETSLOT', slot, 'MIGRATING', await target.cluster('MYID'))
  for (const [writer, reader] of [
    [one, other],
    [other, one],
  ]) {
    for (const key of ['ann', 'moving']) {
      for (const remove of [() => writer.delete(key), () => writer.clear()]) {
        await writer.set(key, 'Oslo')
        await expect.poll(() => reader.get(key)).toBe('Oslo')
        await remove()
        await expect.poll(() => reader.get(key)).toBeUndefined()
      }
    }
  }
  for (const client of [ioredis, nodeRedis]) await sharedClientOf(client).verify()
  for (const admin of admins) expect(await admin.call('ACL', 'LOG')).toEqual([])
})
