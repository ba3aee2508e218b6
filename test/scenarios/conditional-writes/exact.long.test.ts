// Locks and stock in exact buckets, on real threads under faults. `RINGSPUN_RUNS=100` races for 100,000
// locks, and `RINGSPUN_RUNS=3` sells 1,200 items.

import { setTimeout as sleep } from 'node:timers/promises'
import { Redis } from 'ioredis'
import { expect, it, onTestFinished } from 'vitest'
import { startRedisServer } from '../../../dist/server/redis-server.js'
import { openCluster, temporary } from '../../runtime/threads/cluster-helpers.js'
import { runs } from '../../support/runs.js'
import { raceForLocks, sellStock } from './exact-threads.js'

it('each lock has one winner, while nodes die, stall and are cut off', { timeout: 3_600_000 }, async () => {
  const seen = await raceForLocks(1, runs(1_000), 4)
  process.stdout.write(`locks: ${JSON.stringify(seen)}\n`)
  expect(seen.won).toBeGreaterThan(0)
})

it('eight threads sell each item of a stock once', { timeout: 600_000 }, async () => {
  const seen = await sellStock(2, runs(400), 8)
  process.stdout.write(`stock: ${JSON.stringify(seen)}\n`)
})

it('four Redis clients sell a stock of 1,000, and no more, while nodes die and stall', {
  timeout: 60_000,
}, async () => {
  const cluster = await openCluster({ dir: temporary() })
  const shop = cluster.bucket<number>('shop', { exact: true, durability: 'os' })
  await shop.put('stock', 1000)
  const server = await startRedisServer({ cluster, host: '127.0.0.1', port: 0 })
  onTestFinished(() => server.close())
  const open = () => {
    const redis = new Redis({ host: server.host, port: server.port })
    onTestFinished(() => redis.disconnect())
    return redis
  }
  let unknown = 0
  const sell = async (redis: Redis): Promise<number> => {
    let sold = 0
    for (let failures = 0; failures < 1_000;) {
      try {
        const left = await redis.call('RS.INCRBY', 'shop', 'stock', '-1', 'MIN', '0')
        if (left === null) return sold
        sold++
        if (left === 800) cluster.faults.kill(2)
        if (left === 500) void cluster.faults.stall(3, 600)
        if (left === 200) cluster.faults.kill(1)
      } catch (error) {
        if (String(error).includes('INDETERMINATE')) unknown++
        failures++
        // Without a pause, refusals could use up all attempts while two nodes are restarting.
        await sleep(20)
      }
    }
    throw new Error('the stock is never sold out')
  }
  const sold = await Promise.all([open(), open(), open(), open()].map(sell))
  const total = sold.reduce((sum, each) => sum + each, 0)
  expect(total).toBeLessThanOrEqual(1_000)
  expect(total + unknown).toBeGreaterThanOrEqual(1_000)
  expect(await shop.counter('stock').get()).toBe(0)
})
