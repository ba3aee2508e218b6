// Tests the load generator against real Redis servers: one that evicts, a failover, and a Redis Cluster.

import { once } from 'node:events'
import { type AddressInfo, connect, createServer } from 'node:net'
import { pipeline } from 'node:stream'
import { Redis, type RedisOptions } from 'ioredis'
import { describe, expect, onTestFinished, test, vi } from 'vitest'
import { type LoadOptions, type LoadReport, runLoad } from '../../../dist/lab/load/index.js'
import { slotOf } from '../../../dist/redis-client/router.js'
import { hasRedis, startRedis, startRedisCluster } from '../../adapters/redis-servers.js'

const host = '127.0.0.1'
const patiently = { timeout: 60_000 }

function clientOf(options: RedisOptions): Redis {
  const client = new Redis(options).on('error', () => {})
  onTestFinished(() => client.disconnect())
  return client
}

/** Forwards a loopback port to the Unix socket that `path` returns, like the endpoint of a managed Redis. */
async function endpoint(path: () => string): Promise<number> {
  const server = createServer({ noDelay: true }, (socket) =>
    pipeline(socket, connect(path()), socket, () => {}),
  )
  await once(server.listen(0, host), 'listening')
  onTestFinished(() => void server.close())
  return (server.address() as AddressInfo).port
}

/** Runs a load until `script` ends. The script can wait for a further number of successful operations. */
async function runDuring(
  options: Pick<LoadOptions, 'target'>,
  keyOf: (index: number) => string,
  script: (progress: () => Promise<void>) => Promise<void>,
): Promise<LoadReport> {
  const stop = new AbortController()
  const value = Buffer.alloc(32)
  let [drawn, reads] = [0, 0]
  const workload = {
    marks: true,
    initial: (index: number) => ({ key: keyOf(index), value }),
    draw: () => ({ type: ++drawn % 3 === 0 ? 'put' : 'get', key: keyOf(drawn % 100), value }),
    check: () => void reads++,
  }
  const progress = () => {
    const before = reads
    return vi.waitFor(() => expect(reads).toBeGreaterThan(before + 2000), patiently)
  }
  const run = runLoad({
    ...options,
    workload,
    keys: 100,
    inFlight: 8,
    seconds: 600,
    warmUpSeconds: 0,
    signal: stop.signal,
  })
  const [report] = await Promise.all([
    run,
    progress()
      .then(() => script(progress))
      .finally(() => stop.abort()),
  ])
  return report
}

describe.runIf(hasRedis)('a real Redis', () => {
  test('passes while it evicts under two client threads', async () => {
    const { path } = await startRedis('--maxmemory', '4mb', '--maxmemory-policy', 'allkeys-lru')
    const target = `redis://${host}:${await endpoint(() => path)}`
    const report = await runLoad({ target, threads: 2, keys: 6000, requests: 30_001 })
    expect(report).toMatchObject({ verdict: 'passed', operations: 30_001 })
    expect(report.check.disappearances).toBeGreaterThan(1000)
  })

  test('is refused before any write if the run would evict its keys', async () => {
    const { path } = await startRedis('--maxmemory', '4mb', '--maxmemory-policy', 'allkeys-lru')
    const client = clientOf({ path })
    await client.set('session', 'ann')
    const target = `redis://${host}:${await endpoint(() => path)}`
    await expect(runLoad({ target, keys: 6000, requests: 10 })).rejects.toThrow('--allow-evictions')
    expect(await client.keys('*')).toEqual(['session'])
    expect(await runLoad({ target, keys: 20, requests: 10 })).toMatchObject({ verdict: 'passed' })
  })

  test('loses writes in a failover to a lagging replica, although every key is written again', async () => {
    const primary = await startRedis('--repl-diskless-sync-delay', '0')
    let link = primary.path
    const replica = await startRedis('--replicaof', host, String(await endpoint(() => link)))
    const client = clientOf({ path: replica.path })
    let current = primary
    await vi.waitFor(async () => expect(await client.info()).toContain('master_link_status:up'), patiently)
    const target = `redis://${host}:${await endpoint(() => current.path)}`
    const report = await runDuring({ target }, String, async (progress) => {
      await vi.waitFor(async () => expect(await client.dbsize()).toBe(100), patiently)
      link = `${primary.path}-cut`
      await client.call('CLIENT', 'KILL', 'TYPE', 'master')
      await progress()
      await primary.kill()
      await client.call('REPLICAOF', 'NO', 'ONE')
      current = replica
      await progress()
    })
    expect(report.verdict).toBe('failed')
    expect(report.problems[0]).toMatch(/missing an acknowledged write: \d+ has a value older/)
    expect(report.check.lost).toBeGreaterThan(20)
  })

  test('works as a cluster, also while a slot migrates, and keeps no key of the run', async () => {
    const ports = await startRedisCluster()
    const [from, to] = ports.map((port) => clientOf({ host, port }))
    const target = `redis://${host}:${ports[1]}`
    for (const key of ['a', 'größe', '{b}c', 'a{}{b}', '{{a}}', 'a{b', '}{a}', ''])
      expect(slotOf(key), key).toBe(await from.call('CLUSTER', 'KEYSLOT', key))

    const slot = slotOf('b')
    const [fromId, toId] = await Promise.all([from, to].map((each) => each.call('CLUSTER', 'MYID')))
    const migrated = await runDuring(
      { target },
      (index) => (index < 10 ? `{b}${index}` : `{${index}}`),
      async (progress) => {
        await to.call('CLUSTER', 'SETSLOT', slot, 'IMPORTING', fromId)
        await from.call('CLUSTER', 'SETSLOT', slot, 'MIGRATING', toId)
        const keys = await from.call('CLUSTER', 'GETKEYSINSLOT', slot, 100)
        await from.call('MIGRATE', host, ports[1], '', 0, 60_000, 'KEYS', ...keys)
        await progress()
        for (const each of [to, from]) await each.call('CLUSTER', 'SETSLOT', slot, 'NODE', toId)
        await progress()
      },
    )
    expect(migrated).toMatchObject({ verdict: 'passed', failed: 0 })
    expect(await from.info('errorstats')).toMatch(/errorstat_ASK.*errorstat_MOVED/s)

    const scans = await runLoad({ target, workload: 'ycsb-e', keys: 200, requests: 200 })
    expect(scans).toMatchObject({ verdict: 'passed', failed: 0 })
    const commands = ['MSET a:{__key__} __data__ b:{__key__} 1', 'EVAL "return #KEYS" 1 __key__', 'PING']
    expect(await runLoad({ target, commands, requests: 500 })).toMatchObject({ operations: 500, failed: 0 })
    expect([await from.dbsize(), await to.dbsize()]).toEqual([0, 0])
  })
})

test.skipIf(!hasRedis)('a run with more connections than the server allows says to use fewer', async () => {
  const target = `unix://${(await startRedis('--maxclients', '4')).path}`
  await expect(runLoad({ target, connections: 8, requests: 10, keys: 10 })).rejects.toMatchObject({
    code: 'server-unreachable',
    remedy: expect.stringContaining('lower --connections or --threads'),
  })
})
