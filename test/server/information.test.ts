// INFO and CONFIG GET report the actual eviction, expiry and durability settings. CLIENT KILL closes
// connections, and TCP keepalive detects clients that have vanished.

import { existsSync, readFileSync } from 'node:fs'
import type { AddressInfo } from 'node:net'
import { describe, expect, test } from 'vitest'
import type { BucketProperties } from '../../dist/client/api/api.js'
import { Client, startServer } from './harness.js'

const setting = async (client: Client, name: string): Promise<string> =>
  (await client.command('CONFIG', 'GET', name)).split('\r\n')[4] as string

describe('the eviction and fsync settings reflect the selected database', () => {
  const table: readonly [Partial<BucketProperties>, string, string, string][] = [
    [{ durability: 'disk', dw: 1 }, 'yes', 'always', 'noeviction'],
    [{ durability: 'disk', dw: 0 }, 'yes', 'everysec', 'noeviction'],
    [{ durability: 'os', dw: 1 }, 'yes', 'no', 'noeviction'],
    [{ durability: 'memory', dw: 0 }, 'no', 'no', 'allkeys-lru'],
  ]
  test('without a directory, a database that does not evict reports no log', async () => {
    const { server, cluster } = await startServer()
    await cluster.setBucket('default', { durability: 'os' })
    const client = await Client.open(server)
    expect(await setting(client, 'appendonly')).toBe('no')
    expect(await setting(client, 'maxmemory-policy')).toBe('noeviction')
  })

  test.each(table)('%j', async (properties, appendonly, appendfsync, policy) => {
    const { server, cluster } = await startServer()
    Object.assign(cluster.options, { dir: 'data' })
    await cluster.setBucket('default', properties)
    const client = await Client.open(server)
    expect(await setting(client, 'appendonly')).toBe(appendonly)
    expect(await setting(client, 'appendfsync')).toBe(appendfsync)
    expect(await setting(client, 'maxmemory-policy')).toBe(policy)
    const info = await client.command('INFO')
    expect(info).toContain(`\r\nmaxmemory_policy:${policy}\r\n`)
    expect(info).toContain(`\r\naof_enabled:${appendonly === 'yes' ? 1 : 0}\r\n`)
  })
})

test('RS.BUCKET configures a single database, but cannot enable siblings for it', async () => {
  const { server } = await startServer()
  const client = await Client.open(server)
  await client.command('RS.BUCKET', 'default', 'DURABILITY', 'disk', 'DW', '1')
  await client.command('RS.BUCKET', '@2', 'DURABILITY', 'os', 'DW', '1')
  expect(await client.command('RS.BUCKET', '@2', 'N', '2', 'R', '1', 'W', '1', 'DW', '0')).toMatch(
    /last-write-wins\r\n\$1\r\nn\r\n:2\r\n.*\r\nos\r\n$/s,
  )
  expect(await setting(client, 'appendfsync')).toBe('always')
  await client.command('SELECT', '2')
  expect(await setting(client, 'appendfsync')).toBe('no')
  expect(await client.command('RS.BUCKET', '@2', 'CONFLICTS', 'siblings')).toMatch(
    /^-ERR a database always uses last-write-wins: /,
  )
  expect(await client.command('RS.BUCKET', '@16')).toMatch(/^-ERR bucket-invalid: /)
  expect(await client.command('RS.PUT', '@2', 'k', 'v')).toMatch(/^-ERR bucket-invalid: /)
})

test('a database is not created, and so can still become exact, until a data command uses it', async () => {
  const { server, cluster } = await startServer()
  const client = await Client.open(server)
  await client.command('SELECT', '1')
  await client.command('INFO')
  await client.command('CONFIG', 'GET', '*')
  await client.command('CLIENT', 'TRACKING', 'ON')
  await client.command('CLIENT', 'TRACKING', 'OFF')
  expect(await client.command('RS.BUCKET', '@1')).toContain('last-write-wins')
  expect(await client.command('RS.BUCKET', 'stock')).toContain('$1\r\nn\r\n:3\r\n')
  expect(cluster.storedNames()).toEqual(['default'])
  await client.command('GET', 'k')
  expect(cluster.storedNames()).toEqual(['default', '@1'])
})

test('INFO commandstats counts the calls and errors of each command until CONFIG RESETSTAT', async () => {
  const { server } = await startServer()
  const client = await Client.open(server)
  await client.command('SET', 'k', 'text')
  for (let call = 0; call < 70; call++) await client.command('GET', 'k')
  await client.command('GET')
  await client.command('INCR', 'k')
  await client.command('SELECT', '99')
  await client.ask('MULTI\r\nSET k other\r\nINCR k\r\nEXEC\r\n')
  const line = (name: string, calls: number, rejected: number, failed: number) =>
    new RegExp(
      `\r\ncmdstat_${name}:calls=${calls},usec=\\d+,usec_per_call=\\d+\\.\\d\\d,rejected_calls=${rejected},failed_calls=${failed}\r\n`,
    )
  const stats = await client.command('INFO', 'commandstats')
  for (const expected of [
    line('get', 70, 1, 0),
    line('set', 2, 0, 0),
    line('incr', 2, 0, 2),
    line('select', 1, 0, 1),
  ])
    expect(stats).toMatch(expected)
  expect(await client.command('INFO', 'ALL')).toContain('# Commandstats\r\n')
  expect(await client.command('INFO')).not.toContain('cmdstat_')
  await client.command('CONFIG', 'RESETSTAT')
  expect(await client.command('INFO', 'commandstats')).not.toContain('cmdstat_get')
})

test('INFO keyspace reports the number of expiring keys and their mean TTL', async () => {
  const { server } = await startServer()
  const client = await Client.open(server)
  await client.command('MSET', 'a', '1', 'b', '2')
  await client.command('SET', 'c', '3', 'EX', '100')
  await client.command('SET', 'd', '4', 'EX', '300')
  const [, keys, expires, ttl] =
    /db0:keys=(\d+),expires=(\d+),avg_ttl=(\d+)/.exec(await client.command('INFO', 'keyspace')) ?? []
  expect([keys, expires]).toEqual(['4', '2'])
  expect(Number(ttl)).toBeGreaterThan(140_000)
  expect(Number(ttl)).toBeLessThanOrEqual(200_000)
})

test('HELLO and INFO report the same version', async () => {
  const { server } = await startServer()
  const client = await Client.open(server)
  const version = /redis_version:(\S+)/.exec(await client.command('INFO', 'server'))?.[1] as string
  expect(await client.command('HELLO')).toContain(`\r\nversion\r\n$${version.length}\r\n${version}\r\n`)
})

test('MEMORY USAGE grows with the value', async () => {
  const { server } = await startServer()
  const client = await Client.open(server)
  const usage = async (bytes: number): Promise<number> => {
    await client.command('SET', 'k', 'x'.repeat(bytes))
    return Number((await client.command('MEMORY', 'USAGE', 'k')).slice(1))
  }
  const small = await usage(1)
  expect(small).toBeGreaterThan(2)
  expect((await usage(1001)) - small).toBe(1000)
})

test('CLIENT KILL closes the matching connections, and its own only after the reply', async () => {
  const { server } = await startServer()
  const [client, byId, byAddress, other] = await Promise.all([1, 2, 3, 4].map(() => Client.open(server)))
  const id = (await (byId as Client).command('CLIENT', 'ID')).slice(1, -2)
  expect(await (client as Client).command('CLIENT', 'KILL', 'ID', id)).toBe(':1\r\n')
  await (byId as Client).receiveAll()
  const { port } = (byAddress as Client).socket.address() as AddressInfo
  expect(await (client as Client).command('CLIENT', 'KILL', `127.0.0.1:${port}`)).toBe('+OK\r\n')
  await (byAddress as Client).receiveAll()
  expect(await (other as Client).command('PING')).toBe('+PONG\r\n')
  expect(await (client as Client).command('CLIENT', 'KILL', 'TYPE', 'normal', 'SKIPME', 'no')).toBe(':2\r\n')
  await Promise.all([(client as Client).receiveAll(), (other as Client).receiveAll()])
})

test.skipIf(!existsSync('/proc/net/tcp'))(
  'an idle connection gets a TCP keepalive probe after 300 seconds',
  async () => {
    const { server } = await startServer()
    const client = await Client.open(server)
    await client.command('PING')
    const port = (client.socket.address() as AddressInfo).port
    const hex = (number: number) => number.toString(16).toUpperCase().padStart(4, '0')
    // The line for the server's socket lists both addresses, the state, the queues, the timer type (2 is
    // keepalive) and its expiry.
    const line = readFileSync('/proc/net/tcp', 'utf8')
      .split('\n')
      .find((each) => each.includes(`:${hex(server.port)} 0100007F:${hex(port)} 01 `))
    const [, timer, due] = / (\d\d):([0-9A-F]{8}) /.exec(line?.split(' 01 ')[1]?.slice(17) ?? '') ?? []
    expect(timer).toBe('02')
    // The expiry is in hundredths of a second.
    expect(Number.parseInt(due as string, 16)).toBeGreaterThan(29_000)
    expect(Number.parseInt(due as string, 16)).toBeLessThanOrEqual(30_100)
  },
)
