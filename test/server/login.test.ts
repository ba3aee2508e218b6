// Tests a server with a password: what a client may do before AUTH, and how it authenticates. If redis-server
// is installed, it must send the same replies.

import { describe, expect, test } from 'vitest'
import { Passwords } from '../../dist/server/passwords.js'
import { Client, request, startServer, words } from './harness.js'
import { startRedis } from './real-redis.js'

const noAuth = '-NOAUTH Authentication required.\r\n'
const wrongPass = '-WRONGPASS invalid username-password pair or user is disabled.\r\n'

/** Command lines and the expected start of each reply. Each list runs on its own connection. */
const stories: readonly (readonly (readonly [line: string, reply: string])[])[] = [
  [
    ['GET k', noAuth],
    ['MULTI', noAuth],
    ['PING', noAuth],
    ['CLIENT ID', noAuth],
    ['NOSUCH', '-ERR unknown command'],
    ['GET', '-ERR wrong number of arguments'],
    ['HELLO', '-NOAUTH HELLO must be called'],
    ['HELLO 3', '-NOAUTH HELLO must be called'],
    ['AUTH secret', '+OK\r\n'],
    ['SET k v', '+OK\r\n'],
    ['AUTH default secret', '+OK\r\n'],
    ['RESET', '+RESET\r\n'],
    ['GET k', noAuth],
    ['AUTH a b c', '-ERR syntax error'],
    ['QUIT', '+OK\r\n'],
  ],
  [['AUTH other secret', wrongPass]],
  [['AUTH wrong', wrongPass]],
  [
    ['HELLO 2 AUTH default secret SETNAME me', '*14\r\n'],
    ['CLIENT GETNAME', '$2\r\nme\r\n'],
  ],
  [
    ['HELLO 2 AUTH default wrong', wrongPass],
    ['HELLO 2 AUTH default secret', '*14\r\n'],
  ],
]

async function expectScenarios(server: { host: string; port: number }): Promise<void> {
  for (const story of stories) {
    const client = await Client.open(server)
    for (const [line, reply] of story) {
      client.send(request(...words(line)))
      const answer = await client.receive(reply.length)
      expect(`${line}: ${answer.slice(0, reply.length)}`).toBe(`${line}: ${reply}`)
    }
  }
}

const redis = await startRedis('--requirepass', 'secret')
const start = () => startServer({ passwords: new Passwords(['secret']) })

describe('before AUTH', () => {
  test('a client may send only AUTH, HELLO with credentials, RESET and QUIT', async () => {
    const { server } = await start()
    await expectScenarios(server)
  })

  test.skipIf(redis === undefined)('Redis allows the same commands', () =>
    expectScenarios(redis as { host: string; port: number }),
  )

  test.each([
    ['*11\r\n', 'unauthenticated multibulk length'],
    ['*2\r\n$16385\r\n', 'unauthenticated bulk length'],
  ])('the request %j is too long', async (bytes, reason) => {
    const { server } = await start()
    const client = await Client.open(server)
    client.send(bytes)
    expect(await client.receiveAll()).toBe(`-ERR Protocol error: ${reason}\r\n`)
  })

  test('a client that does not authenticate in time is disconnected', async () => {
    const { server } = await startServer({
      passwords: new Passwords(['secret']),
      limits: { loginMsMax: 500 },
    })
    const [stranger, known] = [await Client.open(server), await Client.open(server)]
    known.send(request('AUTH', 'secret'))
    expect(await known.receive(5)).toBe('+OK\r\n')
    expect(await stranger.receiveAll()).toBe('')
    expect(await known.command('PING')).toBe('+PONG\r\n')
  })
})

test('commands pipelined after AUTH run as authenticated, however long they are', async () => {
  const { server } = await start()
  const client = await Client.open(server)
  const value = 'v'.repeat(100_000)
  const many = Array.from({ length: 20 }, (_, at) => `key${at}`)
  client.send(
    Buffer.concat([
      request('GET', 'k'),
      request('AUTH', 'wrong'),
      request('AUTH', 'secret'),
      request('SET', 'k', value),
      request('EXISTS', 'k', ...many),
    ]),
  )
  expect(await client.receive(noAuth.length + wrongPass.length + 14)).toBe(
    `${noAuth}${wrongPass}+OK\r\n+OK\r\n:1\r\n`,
  )
})

test('a wrong password is logged, without the password', async () => {
  const { server, lines } = await start()
  const client = await Client.open(server)
  client.send(request('AUTH', 'guess'))
  expect(await client.receive(wrongPass.length)).toBe(wrongPass)
  expect(lines.join()).toMatch(/warn: redis: wrong password from 127\.0\.0\.1:\d+$/)
  expect(lines.join()).not.toContain('guess')
})
