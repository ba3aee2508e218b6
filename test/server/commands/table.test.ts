// Checks the raw reply to every command in RESP2 and RESP3, and the errors for invalid calls (scenarios.ts).
// If redis-server is installed, it must send the same replies for the scenarios in `sameAsRedis`.

import { describe, expect, test } from 'vitest'
import { commandTable } from '../../../dist/server/commands/table.js'
import { Client, request, startServer, words } from '../harness.js'
import { startRedis } from '../real-redis.js'
import { arity, type Line } from './replies.js'
import { ours, sameAsRedis } from './scenarios.js'

async function play(client: Client, lines: readonly Line[], protocol: 2 | 3): Promise<void> {
  let isQueueing = false
  for (const [line, resp2, resp3] of lines) {
    const parts = words(line)
    const bytes = request(...parts)
    if (resp2 === '') {
      client.send(bytes)
      continue
    }
    if (parts[0] === 'MULTI') isQueueing = true
    else if (['EXEC', 'DISCARD', 'RESET'].includes(parts[0] as string)) isQueueing = false
    const reply = await (isQueueing ? client.askQueued(bytes) : client.ask(bytes))
    expect(`${line} -> ${reply}`).toBe(`${line} -> ${protocol === 3 ? (resp3 ?? resp2) : resp2}`)
  }
}

describe.each(Object.entries({ ...sameAsRedis, ...ours }))('%s', (name, lines) => {
  test('has the expected replies in RESP2', async () => {
    const { server } = await startServer()
    await play(await Client.open(server), lines, 2)
  })

  // This scenario switches the protocol itself.
  if (name === 'hello') return
  test('has the expected replies in RESP3', async () => {
    const { server } = await startServer()
    const client = await Client.open(server)
    expect(await client.command('HELLO', '3')).toMatch(/^%7\r\n/)
    await play(client, lines, 3)
  })
})

const redis = await startRedis()
describe.skipIf(redis === undefined)(
  'redis-server sends the same replies (skipped if it is not installed)',
  () => {
    test.each(Object.entries(sameAsRedis))('%s', async (_name, lines) => {
      const client = await Client.open(redis as { host: string; port: number })
      await client.command('FLUSHALL')
      await play(client, lines, 2)
    })
  },
)

describe('the command table', () => {
  test('unsupported Redis commands are refused with a reason', async () => {
    const { server } = await startServer()
    const client = await Client.open(server)
    for (const [name, command] of commandTable()) {
      if (!command.flags.includes('refused') || name !== command.name) continue
      const reply = await client.command(name, 'a', 'b')
      expect(reply).toMatch(new RegExp(`^-ERR NOTSUPPORTED '${name}' [^\r\n]{20,}\r\n$`))
    }
  })

  test('COMMAND lists every command, except refused ones', async () => {
    const { server } = await startServer()
    const client = await Client.open(server)
    const names = [...commandTable().values()].filter(({ flags }) => !flags.includes('refused'))
    expect(await client.command('COMMAND', 'COUNT')).toBe(`:${new Set(names).size}\r\n`)
    const list = await client.command('COMMAND', 'LIST')
    expect(list).toContain('\r\nrs.put\r\n')
    expect(list).not.toContain('\r\nlpush\r\n')
    expect(await client.command('COMMAND', 'LIST', 'FILTERBY', 'PATTERN', 'rs.s*')).toBe(
      '*1\r\n$9\r\nrs.status\r\n',
    )
    expect(await client.command('COMMAND')).toMatch(new RegExp(`^\\*${new Set(names).size}\r\n`))
  })

  test('every command refuses too few arguments with the same message as Redis', async () => {
    const { server } = await startServer()
    const client = await Client.open(server)
    for (const [name, command] of commandTable()) {
      if (name !== command.name || Math.abs(command.arity) < 2) continue
      expect(await client.command(name)).toBe(arity(name))
    }
  })

  test('INFO has the sections and lines that monitoring tools expect', async () => {
    const { server } = await startServer()
    const client = await Client.open(server)
    await client.command('SET', 'a', 'b')
    const all = await client.command('INFO', 'all')
    for (const line of [
      '# Server',
      'redis_version:7',
      '# Clients',
      'connected_clients:1',
      '# Stats',
      '# Replication',
      'role:master',
      '# Ringspun',
      'cluster_id:fake',
      'loading:0',
      'db0:keys=1,',
    ]) {
      expect(all).toContain(line)
    }
    const usual = await client.command('INFO')
    expect(usual).toContain('# Replication')
    expect(usual).not.toContain('# Keyspace')
    expect(await client.command('INFO', 'clients')).toMatch(/^\$\d+\r\n# Clients\r\n/)
  })

  test('CLIENT LIST and CLIENT INFO describe the connection, and RS.STATUS returns JSON', async () => {
    const { server } = await startServer()
    const client = await Client.open(server)
    await client.command('CLIENT', 'SETINFO', 'LIB-NAME', 'mine')
    expect(await client.command('CLIENT', 'LIST')).toMatch(
      /id=1 addr=127\.0\.0\.1:\d+ .* lib-name=mine lib-ver= resp=2\n\r\n$/,
    )
    expect(await client.command('CLIENT', 'INFO')).toContain('cmd=client')
    expect(await client.command('CLIENT', 'LIST', 'ID', '1', '7')).toContain('id=1 ')
    expect(await client.command('CLIENT', 'LIST', 'TYPE', 'pubsub')).toBe('$0\r\n\r\n')
    const status = await client.command('RS.STATUS')
    expect(JSON.parse(status.split('\r\n')[1] as string)).toMatchObject({ id: 'fake', n: 3 })
  })

  test('CLIENT REPLY SKIP suppresses one reply', async () => {
    const { server } = await startServer()
    const client = await Client.open(server)
    client.send(
      Buffer.concat([
        request('CLIENT', 'REPLY', 'SKIP'),
        request('PING', 'unheard'),
        request('PING', 'heard'),
      ]),
    )
    expect(await client.command('PING')).toBe('$5\r\nheard\r\n+PONG\r\n')
  })

  test('TIME returns seconds and microseconds', async () => {
    const { server } = await startServer()
    expect(await (await Client.open(server)).command('TIME')).toMatch(
      /^\*2\r\n\$10\r\n\d{10}\r\n\$\d\r\n\d+\r\n$/,
    )
  })
})

test('a command that is ordered by its keys declares them, so that it cannot overtake an earlier write', () => {
  const ordered = [...commandTable().values()].filter(({ order }) => order === 'read' || order === 'write')
  expect(ordered.length).toBeGreaterThan(20)
  expect(ordered.filter(({ keys }) => keys === undefined).map(({ name }) => name)).toEqual([])
})

test.each([
  'KEYS',
  'SCAN 0 MATCH',
  'HSCAN h 0 MATCH',
  'SSCAN s 0 MATCH',
  'PUBSUB CHANNELS',
  'PSUBSCRIBE news',
  'CONFIG GET',
  'COMMAND LIST FILTERBY PATTERN',
])('%s accepts a pattern of at most 4,096 bytes', async (line) => {
  const client = await Client.open((await startServer()).server)
  await client.command('HELLO', '3')
  const ask = (bytes: number) => client.ask(request(...words(line), 'a'.repeat(bytes)))
  expect(await ask(4_097)).toBe('-ERR pattern is longer than 4096 bytes\r\n')
  expect(await client.command('PUBSUB', 'NUMPAT')).toBe(':0\r\n')
  expect(await ask(4_096)).toMatch(/^[*%>]/)
})
