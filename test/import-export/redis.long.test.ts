// Tests imports from real Redis servers. Everything that ringspun can represent is imported, and the rest is
// reported.

import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, expect, test, vi } from 'vitest'
import { Connection, ringspunWithin, serve, temporary } from '../cli/helpers.js'
import { freePort, startRedis } from '../server/real-redis.js'

const redis = await startRedis()
const restricted = await startRedis()
const clusterNodes: { readonly port: number; readonly bus: number }[] = []
const folder = mkdtempSync(join(tmpdir(), 'ringspun-redis-'))
afterAll(() => rmSync(folder, { recursive: true, force: true, maxRetries: 3 }))
for (let at = 0; at < 3 && redis !== undefined; at++) {
  const bus = await freePort()
  const config = ['--cluster-config-file', join(folder, `nodes-${at}.conf`)]
  const node = await startRedis('--cluster-enabled', 'yes', '--cluster-port', String(bus), ...config)
  if (node !== undefined) clusterNodes.push({ port: node.port, bus })
}
const keys = 100_000
/** Enough for a heavily loaded machine. */
const msMax = 300_000

test.skipIf(redis === undefined)(
  '100,000 keys are imported from Redis, and unsupported keys are counted',
  async () => {
    const { port } = redis as { readonly port: number }
    const from = await Connection.open(port)
    const fill = `for i = 1, ${keys - 4} do redis.call('SET', 'k' .. i, 'value ' .. i) end`
    await from.say('EVAL', fill, '0')
    await from.say('SET', 'soon', 'ü', 'EX', '5000')
    await from.say('EVAL', String.raw`redis.call('SET', 'bytes', '\255\0\n')`, '0')
    await from.say('HSET', 'ann', 'age', '33', 'city', 'Oslo')
    await from.say('SADD', 'tags', 'red', 'green')
    await from.say('RPUSH', 'queue', 'job')
    await from.say('ZADD', 'scores', '1', 'ann')
    await from.say('ZADD', 'ranks', '1', 'ann')
    await from.say('SELECT', '3')
    await from.say('SET', 'other', '1')
    await from.say('SELECT', '0')

    const serving = await serve('--dir', temporary(), '--nodes', '3', '--partitions', '16', '--memory', '64')
    const address = `redis://127.0.0.1:${port}`
    const target = ['--bucket', 'default', '--port', String(serving.port)]
    const { status, stdout, stderr } = ringspunWithin(msMax, 'import', address, ...target)
    expect(stdout).toMatch(/^100,000 keys imported into bucket default, \d+ /)
    expect(status).toBe(1)
    expect(stderr.trimEnd().split('\n').sort()).toEqual([
      'not imported: 1 key in database 3: add /3 to the URL',
      'not imported: 1 key of type list, for instance "queue"',
      expect.stringMatching(/^not imported: 2 keys of type zset, for instance "(scores|ranks)"$/),
    ])

    const to = await Connection.open(serving.port)
    expect(await to.say('DBSIZE')).toBe(keys)
    for (let at = 1; at <= keys - 4; at += 1000) {
      const names = Array.from({ length: Math.min(1000, keys - 3 - at) }, (_, i) => `k${at + i}`)
      expect(await to.say('MGET', ...names)).toEqual(await from.say('MGET', ...names))
    }
    for (const command of [
      ['GET', 'soon'],
      ['STRLEN', 'bytes'],
      ['HGETALL', 'ann'],
    ])
      expect(await to.say(...command)).toEqual(await from.say(...command))
    expect(((await to.say('SMEMBERS', 'tags')) as string[]).sort()).toEqual(['green', 'red'])
    const seconds = (await to.say('TTL', 'soon')) as number
    expect(seconds).toBeGreaterThan(4000)
    expect(seconds).toBeLessThanOrEqual(5000)
  },
  2 * msMax,
)

async function startTarget() {
  const { port } = await serve('--dir', temporary(), '--nodes', '1', '--partitions', '4', '--memory', '32')
  const importFrom = (url: string, ...more: readonly string[]) =>
    ringspunWithin(msMax, 'import', url, '--bucket', 'default', '--port', String(port), ...more)
  return { to: await Connection.open(port), importFrom }
}

test.skipIf(restricted === undefined)(
  'a restricted user imports what it may read, and each key that cannot be imported is skipped',
  async () => {
    const { port } = restricted as { readonly port: number }
    const from = await Connection.open(port)
    await from.say('SET', 'app:plain', '1')
    await from.say('SET', 'secret', '1')
    await from.say('SET', 'app:forever', '1', 'PX', String(Number.MAX_SAFE_INTEGER))
    await from.say('SETRANGE', 'app:long', String(2 ** 20), 'x')
    await from.say('EVAL', "for at = 1, 140000 do redis.call('HSET', 'app:wide', at, 1) end", '0')
    await from.say('ACL', 'SETUSER', 'reader', 'on', '>50%off/#', '~app:*', '+@read', '-@dangerous')
    await from.say('CONFIG', 'RESETSTAT')
    const { to, importFrom } = await startTarget()
    const { status, stdout, stderr } = importFrom(`valkey://reader:50%off/#@127.0.0.1:${port}`)
    expect(stderr.trimEnd().split('\n').sort()).toEqual([
      'not imported: key "app:forever": the key expires after the year 9999',
      expect.stringMatching(/^not imported: key "app:long": the value is too large/),
      expect.stringMatching(/^not imported: key "app:wide": the value is too large/),
      'not imported: key "secret": this user is not allowed to read the key',
    ])
    expect([status, await to.say('KEYS', '*')]).toEqual([1, ['app:plain']])
    expect(stdout).toContain('INFO is not available')
    // The oversized values were never fetched.
    const fetches = String(await from.say('INFO', 'commandstats')).match(/cmdstat_(get|hgetall):calls=\d+/g)
    expect(fetches).toEqual(['cmdstat_get:calls=1'])
    const url = `redis://reader:hunter2@127.0.0.1:${port}`
    for (const ended of [
      importFrom(url),
      importFrom(url.replace('redis', 'reids')),
      importFrom(url, 'extra'),
    ]) {
      expect(ended.status).toBeGreaterThan(1)
      expect(ended.stdout + ended.stderr).not.toContain('hunter2')
    }
  },
  msMax,
)

test.skipIf(clusterNodes.length < 3)(
  'a Redis Cluster is imported from all its primaries, or the import says why it is incomplete',
  async () => {
    const nodes = await Promise.all(clusterNodes.map(({ port }) => Connection.open(port)))
    const [first, second] = nodes as [Connection, Connection]
    for (const [at, { port, bus }] of clusterNodes.entries()) {
      await nodes[at]?.say(
        'CLUSTER',
        'ADDSLOTSRANGE',
        String(at * 6000),
        String(Math.min(at * 6000 + 5999, 16_383)),
      )
      await first.say('CLUSTER', 'MEET', '127.0.0.1', String(port), String(bus))
    }
    for (const node of nodes)
      await vi.waitFor(
        async () => expect(await node.say('CLUSTER', 'INFO')).toContain('cluster_state:ok'),
        60_000,
      )
    const names = Array.from({ length: 1000 }, (_, at) => `user:${at}`)
    await Promise.all(names.map((name) => Promise.any(nodes.map((node) => node.say('SET', name, name)))))
    const { to, importFrom } = await startTarget()
    const seed = `127.0.0.1:${clusterNodes[1]?.port}`
    const whole = importFrom(`redis://${seed}`)
    expect(whole).toMatchObject({
      status: 0,
      stderr: '',
      stdout: expect.stringMatching(/^1,000 keys imported/),
    })
    expect(await to.say('MGET', ...names)).toEqual(names)

    await second.say('ACL', 'SETUSER', 'reader', 'on', '>pw', '~*', '+@read', '+ping')
    const blind = importFrom(`redis://reader:pw@${seed}`)
    expect(blind).toMatchObject({ status: 69, stderr: expect.stringContaining('CLUSTER SLOTS') })

    await first.say('CLUSTER', 'SETSLOT', '0', 'MIGRATING', String(await second.say('CLUSTER', 'MYID')))
    const moving = importFrom(`redis://${seed}`, '--dry-run')
    expect(moving).toMatchObject({ status: 1, stderr: expect.stringContaining('resharding') })
  },
  msMax,
)
