// Tests Redis sources against a mock server: URLs, passwords, and features that the installed Redis may not
// have.

import { type AddressInfo, createServer } from 'node:net'
import { expect, onTestFinished, test } from 'vitest'
import { importCommand } from '../../dist/cli/data/import.js'
import { RedisSource } from '../../dist/cli/data/import-redis.js'
import { parseRedisUrl, withoutCredentials } from '../../dist/redis-client/address.js'
import { ReplyReader } from '../../dist/redis-client/reply-reader.js'
import { rules } from './helpers.js'

const replies: Readonly<Record<string, string>> = {
  PING: '+PONG\r\n',
  INFO: '$0\r\n\r\n',
  SCAN: '*2\r\n$1\r\n0\r\n*2\r\n$4\r\nsoon\r\n$4\r\nstay\r\n',
  TYPE: '+hash\r\n',
  PTTL: ':-1\r\n',
  HGETALL: '*2\r\n$1\r\na\r\n$1\r\n1\r\n',
  'HPTTL soon': '*1\r\n:5000\r\n',
  'HPTTL stay': '*1\r\n:-1\r\n',
}

async function startMock(refusal?: string): Promise<number> {
  const server = createServer((socket) => {
    // A request has the same form as a reply.
    const reader = new ReplyReader((request) => {
      const [name = '', key] = (request as readonly Buffer[]).map(String)
      const unknown = `-ERR unknown command '${name}', with args beginning with: '${key?.slice(0, 6)}'\r\n`
      socket.write(refusal ?? replies[name] ?? replies[`${name} ${key}`] ?? unknown)
    })
    socket.on('data', (chunk) => reader.push(chunk))
    socket.on('error', () => {})
  })
  await new Promise<void>((resolve) => {
    server.listen(0, '127.0.0.1', resolve)
  })
  onTestFinished(() => void server.close())
  return (server.address() as AddressInfo).port
}

test('a hash with expiring fields (Redis 7.4) is reported and left out, and other hashes are imported', async () => {
  const source = new RedisSource(`valkey://127.0.0.1:${await startMock()}`)
  const lines = []
  for await (const line of source.lines(rules)) lines.push(line)
  const entry = Buffer.from('{"key":"stay","value":{"a":"1"},"type":"hash"}')
  expect(lines).toEqual([{ place: 'key "stay"', entry }])
  expect(source.leftOut).toEqual(['1 key of type hash with expiring fields, for instance "soon"'])
})

test('a password that the server echoes is not included in the error', async () => {
  const source = new RedisSource(`redis://:hunter2@127.0.0.1:${await startMock()}`)
  await expect(source.lines(rules).next()).rejects.toThrow(/unknown command 'AUTH'$/)
})

test.each([
  ['NOAUTH Authentication required.', 'user and password'],
  ['WRONGPASS invalid username-password pair', 'user and password'],
  ['NOPERM no permissions', '+@read'],
  ['ERR DB index is out of range', 'database in the URL'],
])('the remedy for %s concerns the source', async (reply, remedy) => {
  const source = new RedisSource(`redis://127.0.0.1:${await startMock(`-${reply}\r\n`)}`)
  await expect(source.lines(rules).next()).rejects.toMatchObject({ remedy: expect.stringContaining(remedy) })
})

test('a URL given as the bucket name is quoted without its password', async () => {
  const url = `redis://me:hunter2@127.0.0.1:${await startMock()}`
  await expect(importCommand.run(['--bucket', url])).rejects.toThrow('got "redis://***@127.0.0.1:')
})

test.each(['50%off', '100%', 'a/b', '123/b', 'a#b', 'a?b=c', 'a@b', 'a:b', '%zz^'])(
  'the password %s needs no encoding, and is hidden in messages',
  (password) => {
    const url = `valkeys://me:${password}@db:7000/2`
    const address = { host: 'db', port: 7000, database: 2, username: 'me', password, tls: {} }
    expect(parseRedisUrl(url)).toMatchObject(address)
    expect(withoutCredentials(url)).toBe('valkeys://***@db:7000/2')
  },
)
