// Tests the server with common clients: ioredis, redis (node-redis), redis-cli and redis-benchmark. Tools
// that are not installed are skipped. The scenarios run on the fake cluster (clients.slow.test.ts) and on
// real threads (test/scenarios/application/redis-clients.long.test.ts).

import { execFile, spawnSync } from 'node:child_process'
import { promisify } from 'node:util'
import { Redis } from 'ioredis'
import { createClient } from 'redis'
import { describe, expect, onTestFinished, test } from 'vitest'

/** Starts an empty server, which is stopped when the test finishes. */
export type StartServer = () => Promise<{ readonly server: { readonly host: string; readonly port: number } }>

/** Seconds may pass between two commands on a busy machine. */
const isNearly100 = (seconds: number) => seconds > 90 && seconds <= 100
const bytes = Buffer.from([0, 255, 13, 10, 36, 42, 0])
const run = promisify(execFile)
const installed = (tool: string): boolean => spawnSync(tool, ['--version']).error === undefined

export function clientScenarios(startServer: StartServer): void {
  ioredisScenarios(startServer)
  transactionScenarios(startServer)
  nodeRedisScenarios(startServer)
  toolScenarios(startServer)
}

async function openRedis(startServer: StartServer): Promise<Redis> {
  const { server } = await startServer()
  const redis = new Redis({ host: server.host, port: server.port, lazyConnect: true })
  onTestFinished(() => redis.disconnect())
  await redis.connect()
  return redis
}

function ioredisScenarios(startServer: StartServer): void {
  describe('ioredis', () => {
    const open = () => openRedis(startServer)

    test('handles binary and empty values, conditions and expiry', async () => {
      const redis = await open()
      expect(await redis.set('k', 'v')).toBe('OK')
      expect(await redis.get('k')).toBe('v')
      expect(await redis.set('k', 'w', 'NX')).toBeNull()
      expect(await redis.set('k', 'w', 'EX', 100, 'XX')).toBe('OK')
      expect(await redis.ttl('k')).toSatisfy(isNearly100)
      expect(await redis.persist('k')).toBe(1)
      await redis.set(bytes, bytes)
      expect(await redis.getBuffer(bytes)).toEqual(bytes)
      await redis.set('empty', '')
      expect(await redis.mget('k', 'empty', 'nosuch')).toEqual(['w', '', null])
      await redis.mset({ a: '1', b: '2' })
      expect(await redis.exists('a', 'b', 'c')).toBe(2)
      expect(await redis.del('a', 'b', 'c')).toBe(2)
      expect(await redis.incr('n')).toBe(1)
      await expect(redis.lpush('l', 'x')).rejects.toThrow(/NOTSUPPORTED 'lpush'/)
    })

    test('runs a pipeline of ten thousand commands', async () => {
      const redis = await open()
      const pipeline = redis.pipeline()
      for (let i = 0; i < 10_000; i++) pipeline.set(`k${i}`, i)
      expect((await pipeline.exec())?.every(([error, reply]) => error === null && reply === 'OK')).toBe(true)
      expect(await redis.dbsize()).toBe(10_000)
      const values = await Promise.all(Array.from({ length: 10_000 }, (_, i) => redis.get(`k${i}`)))
      expect(values).toEqual(Array.from({ length: 10_000 }, (_, i) => String(i)))
    })

    test('scans every key once, including with patterns', async () => {
      const redis = await open()
      await redis.mset(new Map(Array.from({ length: 1_000 }, (_, i) => [`user:${i}`, 'x'])))
      await redis.set('other', 'x')
      const seen: string[] = []
      for await (const keys of redis.scanStream({ match: 'user:*', count: 37 })) seen.push(...keys)
      expect(seen.length).toBe(1_000)
      expect(new Set(seen).size).toBe(1_000)
      expect((await redis.keys('user:99?')).length).toBe(10)
    })

    test('calls the RS commands', async () => {
      const redis = await open()
      await redis.call('RS.BUCKET', 'carts', 'CONFLICTS', 'siblings')
      const context = await redis.call('RS.PUT', 'carts', 'k', 'v1')
      await redis.call('RS.PUT', 'carts', 'k', 'v2')
      const [seen, ...values] = (await redis.call('RS.GET', 'carts', 'k')) as string[]
      expect(values).toEqual(['v1', 'v2'])
      expect(seen).not.toBe(context)
      await redis.call('RS.PUT', 'carts', 'k', 'v3', 'CONTEXT', seen as string)
      expect(((await redis.call('RS.GET', 'carts', 'k')) as string[]).slice(1)).toEqual(['v3'])
    })
  })
}

function transactionScenarios(startServer: StartServer): void {
  test('ioredis runs transactions and selects a separate database', async () => {
    const redis = await openRedis(startServer)
    await redis.set('balance', '100')
    const replies = await redis.multi().set('balance', '50').get('balance').del('nosuch').exec()
    expect(replies).toEqual([
      [null, 'OK'],
      [null, '50'],
      [null, 0],
    ])
    await expect(redis.multi().set('balance', '0').lpush('balance', 'x').exec()).rejects.toThrow(/EXECABORT/)
    await expect(redis.watch('balance')).rejects.toThrow(/NOTSUPPORTED 'watch'/)
    await expect(redis.multi().set('balance', '0').exec()).rejects.toThrow(/EXECABORT/)
    expect(await redis.get('balance')).toBe('50')

    const third = new Redis({ ...redis.options, db: 3 })
    onTestFinished(() => third.disconnect())
    expect(await third.get('balance')).toBeNull()
    await third.set('balance', '3')
    expect(await redis.get('balance')).toBe('50')
    expect(await third.dbsize()).toBe(1)
    expect(await redis.info('keyspace')).toContain('db3:keys=1,')
    await redis.flushall()
    expect(await third.dbsize()).toBe(0)
  })
}

function nodeRedisScenarios(startServer: StartServer): void {
  describe.each([2, 3] as const)('node-redis with RESP%i', (RESP) => {
    test('handles values, expiry, multi-key commands, scans and pipelines', async () => {
      const { server } = await startServer()
      const client = createClient({ RESP, socket: { host: server.host, port: server.port } })
      onTestFinished(() => client.destroy())
      await client.connect()
      expect(await client.set('k', 'v', { expiration: { type: 'EX', value: 100 }, condition: 'NX' })).toBe(
        'OK',
      )
      expect(await client.set('k', 'v', { condition: 'NX' })).toBeNull()
      expect(await client.get('k')).toBe('v')
      expect(await client.ttl('k')).toSatisfy(isNearly100)
      expect(await client.getDel('k')).toBe('v')
      expect(await client.get('k')).toBeNull()
      await client.mSet(Array.from({ length: 300 }, (_, i) => [`k${i}`, String(i)] as [string, string]))
      expect(await client.mGet(['k0', 'k299', 'nosuch'])).toEqual(['0', '299', null])
      const seen: string[] = []
      for await (const keys of client.scanIterator({ COUNT: 50 })) seen.push(...keys)
      expect(new Set(seen).size).toBe(300)
      expect(await client.multi().set('k', 'v').get('k').exec()).toEqual(['OK', 'v'])
      const replies = await Promise.all(Array.from({ length: 10_000 }, (_, i) => client.get(`k${i % 300}`)))
      expect(replies[9_999]).toBe(String(9_999 % 300))
      expect(await client.configGet('save')).toMatchObject({ save: '' })
    })
  })
}

function toolScenarios(startServer: StartServer): void {
  test.skipIf(!installed('redis-cli'))('redis-cli works (skipped if it is not installed)', async () => {
    const { server } = await startServer()
    const cli = async (...args: string[]): Promise<string> =>
      (await run('redis-cli', ['-p', String(server.port), ...args])).stdout.trim()
    expect(await cli('SET', 'k', 'v')).toBe('OK')
    expect(await cli('-3', 'GET', 'k')).toBe('v')
    expect(await cli('--scan')).toBe('k')
    expect(await cli('INFO', 'server')).toContain('ringspun_version')
  })

  test.skipIf(!installed('redis-benchmark'))(
    'redis-benchmark works (skipped if it is not installed)',
    async () => {
      const { server } = await startServer()
      const args = [
        '-p',
        String(server.port),
        '-t',
        'ping,set,get,mset',
        '-n',
        '2000',
        '-P',
        '16',
        '-r',
        '500',
        '--csv',
      ]
      const { stdout } = await run('redis-benchmark', args, { timeout: 120_000 })
      expect(
        stdout
          .trim()
          .split('\n')
          .filter((line) => /^"(PING|SET|GET|MSET)/.test(line)).length,
      ).toBe(5)
    },
  )
}
