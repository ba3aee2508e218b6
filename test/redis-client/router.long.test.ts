// Tests how the Redis client spreads requests over its connections, and which certificates it accepts from
// the nodes of a cluster.

import { describe, expect, onTestFinished, test } from 'vitest'
import { memberAddress, parseRedisUrl, type RedisAddress } from '../../dist/redis-client/address.js'
import { Pipe } from '../../dist/redis-client/pipe.js'
import { openRouter } from '../../dist/redis-client/router.js'
import { hasRedis, startRedis } from '../adapters/redis-servers.js'
import { freePort } from '../server/real-redis.js'
import { Authority, hasOpenssl } from '../support/certificates.js'

describe.runIf(hasRedis && hasOpenssl)('the Redis client', () => {
  test('passes over a connection whose pipeline is full', async () => {
    const { path } = await startRedis()
    const router = await openRouter({ ...parseRedisUrl(`unix://${path}?db=2&connections=3`), pipeline: 1 })
    onTestFinished(() => router.close())
    const send = (...words: string[]) =>
      new Promise((resolve, reject) => router.request('', words, { resolve, reject }))
    const blocked = send('BLPOP', 'list', '0')
    const used = new Set()
    for (let left = 6; left > 0; left--) used.add(await send('CLIENT', 'ID'))
    expect(used.size).toBe(2)
    await send('LPUSH', 'list', 'item')
    expect(String(await blocked)).toBe('list,item')
  })

  test("checks the certificate of an announced IP address against the cluster's name", async () => {
    const authority = new Authority()
    const { cert, key } = authority.sign('node', 'DNS:ringspun.test')
    const port = await freePort()
    await startRedis(
      ...`--bind 127.0.0.1 --tls-port ${port} --tls-auth-clients no`.split(' '),
      '--tls-cert-file',
      cert,
      '--tls-key-file',
      key,
    )
    const addressOf = (host: string, more = '') =>
      parseRedisUrl(`rediss://${host}:${port}?ca=${authority.path('ca.pem')}${more}`)
    const connect = async (address: RedisAddress) => (await Pipe.open(address)).close()
    await connect(memberAddress(addressOf('ringspun.test'), '127.0.0.1', port))
    await connect(addressOf('127.0.0.1', '&servername=ringspun.test'))
    for (const seed of ['other.test', '127.0.0.1'])
      await expect(connect(memberAddress(addressOf(seed), '127.0.0.1', port))).rejects.toThrow(
        /does not match/,
      )
  })
})
