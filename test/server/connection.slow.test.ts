// Tests a connection as a whole: replies arrive in request order, commands on different keys run
// concurrently, limits hold, and closing loses no reply. The fake cluster holds operations back, so each
// ordering is forced and does not depend on timing.

import { connect } from 'node:net'
import { describe, expect, test } from 'vitest'
import { RingspunError } from '../../dist/base/errors.js'
import { startRedisServer } from '../../dist/server/redis-server.js'
import { fakeCluster } from './fake-cluster.js'
import { Client, request, startServer } from './harness.js'

/** Holds operations back until the test releases them, and signals when they have arrived. */
function gate() {
  const held: (() => void)[] = []
  let arrived: (() => void) | undefined
  return {
    hold: (): Promise<void> =>
      new Promise((resolve) => {
        held.push(resolve)
        arrived?.()
      }),
    async holding(count: number): Promise<void> {
      while (held.length < count) {
        await new Promise<void>((resolve) => {
          arrived = resolve
        })
      }
    },
    release: (): void => {
      for (const go of held.splice(0)) go()
    },
  }
}

const MiB = 1024 * 1024

describe('ordering', () => {
  test('replies arrive in request order, even if the first request is the slowest', async () => {
    const { server, cluster } = await startServer()
    const { hold, holding, release } = gate()
    cluster.before = (_operation, key) => (key === 'slow' ? hold() : undefined)
    const client = await Client.open(server)
    client.send(
      Buffer.concat([request('GET', 'slow'), request('PING'), request('SET', 'b', '1'), request('GET', 'b')]),
    )
    await holding(1)
    const reply = client.receive(1)
    release()
    expect(await reply).toBe('$-1\r\n+PONG\r\n+OK\r\n$1\r\n1\r\n')
  })

  test('a GET waits for an earlier SET of the same key, but other keys do not', async () => {
    const { server, cluster } = await startServer()
    const { hold, holding, release } = gate()
    cluster.before = (operation, key) => (key === 'a' && operation === 'put' ? hold() : undefined)
    const client = await Client.open(server)
    const other = await Client.open(server)
    client.send(
      Buffer.concat([
        request('SET', 'a', '1'),
        request('GET', 'a'),
        request('MGET', 'b', 'a'),
        request('SET', 'c', '2'),
      ]),
    )
    await holding(1)
    while ((await other.command('EXISTS', 'c')) === ':0\r\n');
    expect(cluster.history.filter((line) => line.endsWith(' a'))).toEqual([])
    release()
    expect(await client.receive(33)).toBe('+OK\r\n$1\r\n1\r\n*2\r\n$-1\r\n$1\r\n1\r\n+OK\r\n')
  })

  test('reads of one key run concurrently, and a write waits for all of them', async () => {
    const { server, cluster } = await startServer()
    const { hold, holding, release } = gate()
    cluster.before = (operation) => (operation === 'get' ? hold() : undefined)
    const client = await Client.open(server)
    client.send(
      Buffer.concat([
        request('GET', 'a'),
        request('GET', 'a'),
        request('SET', 'a', 'x'),
        request('GET', 'a'),
      ]),
    )
    await holding(2)
    expect(cluster.history).toEqual([])
    cluster.before = undefined
    release()
    expect(await client.receive(20)).toBe('$-1\r\n$-1\r\n+OK\r\n$1\r\nx\r\n')
    expect(cluster.history).toEqual(['get a', 'get a', 'put a', 'get a'])
  })

  test('DBSIZE and FLUSHALL see all earlier commands and no later ones', async () => {
    const { server } = await startServer()
    const client = await Client.open(server)
    const parts = [
      request('SET', 'a', '1'),
      request('DBSIZE'),
      request('SET', 'b', '1'),
      request('FLUSHALL'),
      request('DBSIZE'),
      request('SET', 'c', '1'),
      request('DBSIZE'),
    ]
    expect(await client.ask(Buffer.concat(parts))).toBe('+OK\r\n:1\r\n+OK\r\n+OK\r\n:0\r\n+OK\r\n:1\r\n')
  })

  test('HELLO changes the protocol of later replies, but not of earlier ones', async () => {
    const { server, cluster } = await startServer()
    const { hold, holding, release } = gate()
    cluster.before = () => hold()
    const client = await Client.open(server)
    client.send(Buffer.concat([request('GET', 'a'), request('HELLO', '3'), request('GET', 'a')]))
    await holding(1)
    cluster.before = undefined
    release()
    const mark = await client.command('PING')
    expect(mark).toMatch(/^\$-1\r\n%7\r\n[^_]*_\r\n\+PONG\r\n$/)
  })

  test('a pipeline of ten thousand commands, split at arbitrary bytes, is answered in order', async () => {
    const { server } = await startServer()
    const client = await Client.open(server)
    const requests: Buffer[] = []
    let expected = ''
    for (let i = 0; i < 5_000; i++) {
      requests.push(request('SET', `k${i % 700}`, String(i)), request('GET', `k${i % 700}`))
      expected += `+OK\r\n$${String(i).length}\r\n${i}\r\n`
    }
    const bytes = Buffer.concat(requests)
    for (let at = 0; at < bytes.length; at += 7_919) client.send(bytes.subarray(at, at + 7_919))
    expect(await client.ask('')).toBe(expected)
  })
})

describe('limits', () => {
  test('at most 1,024 requests of one connection run at once', async () => {
    const { server, cluster } = await startServer({ limits: { inFlightBytesMax: 2 ** 40 } })
    const { hold, holding, release } = gate()
    let most = 0
    let open = 0
    cluster.before = async () => {
      most = Math.max(most, ++open)
      await hold()
      open--
    }
    const client = await Client.open(server)
    client.send(Buffer.concat(Array.from({ length: 3_000 }, (_, i) => request('GET', `k${i}`))))
    await holding(1_024)
    cluster.before = async () => {
      most = Math.max(most, ++open)
      open--
    }
    release()
    expect(await client.ask('')).toBe('$-1\r\n'.repeat(3_000))
    expect(most).toBe(1_024)
  })

  test('large replies reduce concurrency, so that pending replies stay near the limit', async () => {
    const { server, cluster } = await startServer()
    const client = await Client.open(server)
    await client.command('SET', 'big', Buffer.alloc(1024 * 1024, 'x'))
    await client.command('GET', 'big')
    let open = 0
    let most = 0
    cluster.before = async () => {
      most = Math.max(most, ++open)
      await new Promise((resolve) => setImmediate(resolve))
      open--
    }
    const reply = await client.ask(Buffer.concat(Array.from({ length: 60 }, () => request('GET', 'big'))))
    expect(reply.length).toBe(60 * (1024 * 1024 + 12))
    expect(most).toBeLessThanOrEqual(8)
  })

  test('a client that never reads is disconnected, while another client is still served', async () => {
    const started = await startServer({ limits: { outputStallMsMax: 0, outputBytesMax: 4 * 1024 * 1024 } })
    const other = await Client.open(started.server)
    await other.command('SET', 'big', Buffer.alloc(1024 * 1024, 'x'))
    const deaf = connect(started.server)
    deaf.on('error', () => {})
    deaf.pause()
    const closed = new Promise<void>((resolve) => deaf.on('close', () => resolve()))
    deaf.write(Buffer.concat(Array.from({ length: 200 }, () => request('GET', 'big'))))
    while (!started.lines.some((line) => /has not read \d+ bytes of replies/.test(line))) {
      expect(await other.command('PING')).toBe('+PONG\r\n')
      await new Promise((resolve) => setImmediate(resolve))
    }
    deaf.resume()
    await closed
    expect(await other.command('STRLEN', 'big')).toBe(':1048576\r\n')
  })

  test('a value far beyond the limit is refused before it is sent', async () => {
    const { server, lines } = await startServer({ cluster: fakeCluster({ valueBytesMax: 100_000 }) })
    const client = await Client.open(server)
    client.send('*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$5000000\r\nabc')
    expect(await client.receiveAll()).toBe('-ERR Protocol error: invalid bulk length\r\n')
    expect(lines.join()).toContain('protocol error')
    const next = await Client.open(server)
    expect(await next.command('SET', 'k', Buffer.alloc(100_000))).toBe('+OK\r\n')
  })

  test('a value slightly beyond the limit is refused by its command, and the connection stays open', async () => {
    const { server } = await startServer({ cluster: fakeCluster({ valueBytesMax: 100_000 }) })
    const client = await Client.open(server)
    const tooLarge = /^-ERR value-too-large: /
    expect(await client.command('SET', 'k', Buffer.alloc(100_001))).toMatch(tooLarge)
    expect(await client.command('SET', 'k', Buffer.alloc(100_000))).toBe('+OK\r\n')
    expect(await client.command('APPEND', 'k', 'x')).toMatch(tooLarge)
    expect(await client.command('SETRANGE', 'k', '100000', 'x')).toMatch(tooLarge)
    expect(await client.command('HSET', 'h', 'f', Buffer.alloc(90_000))).toBe(':1\r\n')
    expect(await client.command('HSET', 'h', 'g', Buffer.alloc(90_000))).toMatch(tooLarge)
    expect(await client.command('PING')).toBe('+PONG\r\n')
  })

  test('large incomplete requests share one limit, and other clients are still served', async () => {
    const { server } = await startServer({
      limits: { unfinishedBytesMax: 4 * MiB, quietSecondsMaxWanted: 0 },
    })
    const [head, tail] = [request('SET', 'half', Buffer.alloc(MiB)).subarray(0, -9), Buffer.alloc(7)]
    const halves = await Promise.all(Array.from({ length: 10 }, () => Client.open(server)))
    for (const half of halves) half.send(head)
    const other = await Client.open(server)
    while (server.statistics.bytesIn < 3 * MiB) expect(await other.command('SET', 'k', 'v')).toBe('+OK\r\n')
    expect(server.statistics.bytesIn).toBeLessThan(4 * MiB + 11 * 128 * 1024)
    // A large request waits until the stalled ones have been disconnected.
    expect(await other.command('SET', 'k', Buffer.alloc(MiB))).toBe('+OK\r\n')
    const last = halves.at(-1) as Client
    last.send(Buffer.concat([tail, Buffer.from('\r\n')]))
    expect(await last.receive(5)).toBe('+OK\r\n')
    expect(await (halves[0] as Client).receiveAll()).toMatch(/^-ERR Protocol error: timed out in the middle/)
  })

  test('incomplete requests with many short arguments are charged for their heap usage', async () => {
    const { server } = await startServer({ limits: { unfinishedBytesMax: MiB, quietSecondsMaxWanted: 0 } })
    // Each request is 56 KB, too small to be charged for its bytes alone, but its arguments take 900 KB of
    // heap.
    const head = request('MGET', ...Array.from({ length: 8000 }, () => 'k')).subarray(0, -3)
    const [silent, waiting] = await Promise.all([Client.open(server), Client.open(server)])
    silent.send(head)
    while (server.statistics.bytesIn < head.length) await new Promise(setImmediate)
    waiting.send(head)
    expect(await silent.receiveAll()).toMatch(/^-ERR Protocol error: timed out in the middle/)
    waiting.send('k\r\n')
    expect(await waiting.receive(7)).toMatch(/^\*8000\r\n/)
  })

  test('concurrent large requests from many clients all complete in turn', async () => {
    const { server } = await startServer({ limits: { unfinishedBytesMax: MiB } })
    const clients = await Promise.all(Array.from({ length: 20 }, () => Client.open(server)))
    const replies = clients.map(async (client, at) => {
      expect(await client.command('SET', `k${at}`, Buffer.alloc(MiB))).toBe('+OK\r\n')
      await client.askQueued(request('MULTI'))
      for (let i = 0; i < 4; i++) await client.askQueued(request('APPEND', `t${at}`, Buffer.alloc(200_000)))
      return client.command('EXEC')
    })
    for (const reply of await Promise.all(replies)) expect(reply).toMatch(/:800000\r\n$/)
  })

  test('a connection beyond the limit gets an error', async () => {
    const { server } = await startServer({ connectionsMax: 2 })
    const first = await Client.open(server)
    const second = await Client.open(server)
    await Promise.all([first.command('PING'), second.command('PING')])
    const third = await Client.open(server)
    expect(await third.receiveAll()).toBe('-ERR max number of clients reached\r\n')
    expect(await first.command('INFO', 'stats')).toContain('rejected_connections:1')
  })
})

describe('errors', () => {
  test.each([
    ['unavailable', 'GET', 'UNAVAILABLE'],
    ['overloaded', 'SET', 'OVERLOADED'],
    ['recovering', 'GET', 'LOADING'],
    ['deadline', 'SET', 'INDETERMINATE'],
    ['coordinator-lost', 'SET', 'INDETERMINATE'],
    ['deadline', 'GET', 'UNAVAILABLE'],
    ['too-many-siblings', 'SET', 'ERR'],
  ] as const)('%s in a %s is reported as -%s', async (code, name, prefix) => {
    const { server, cluster } = await startServer()
    cluster.before = () => {
      throw new RingspunError(code, 'this is\r\nwhy')
    }
    const client = await Client.open(server)
    const reply = await client.command(...(name === 'GET' ? ['GET', 'k'] : ['SET', 'k', 'v']))
    expect(reply).toMatch(new RegExp(`^-${prefix} ${code}: this is why \\([^\r\n]+\\)\r\n$`))
    expect(await client.command('INFO', 'stats')).toContain('total_error_replies:1')
  })

  test('a DEL that deleted some of its keys is -INDETERMINATE, and one that deleted none is refused', async () => {
    const { server, cluster } = await startServer()
    const client = await Client.open(server)
    cluster.before = (_operation, key) => {
      if (key !== 'b') throw new RingspunError('unavailable', 'all replicas are down')
    }
    const some = await client.command('DEL', 'a', 'b', 'c')
    expect(some).toMatch(
      /^-INDETERMINATE batch-incomplete: 1 of 3 entries were written; entry 0 was not: all replicas/,
    )
    expect(await client.command('DEL', 'a', 'c')).toMatch(/^-UNAVAILABLE unavailable: /)
  })

  test('an unexpected exception is logged, and its message is not sent to the client', async () => {
    const { server, cluster, lines } = await startServer()
    cluster.before = () => {
      throw new TypeError('secret')
    }
    const client = await Client.open(server)
    expect(await client.command('GET', 'k')).toBe('-ERR internal error: see the server log for the cause\r\n')
    expect(lines.join()).toContain('secret')
  })

  test('a protocol error is reported after the earlier replies, and closes the connection', async () => {
    const { server } = await startServer()
    const client = await Client.open(server)
    client.send(
      Buffer.concat([
        request('SET', 'a', '1'),
        request('GET', 'a'),
        Buffer.from('*1\r\n*1\r\n'),
        request('PING'),
      ]),
    )
    expect(await client.receiveAll()).toBe("+OK\r\n$1\r\n1\r\n-ERR Protocol error: expected '$', got '*'\r\n")
  })

  test.each([
    'GET / HTTP/1.1\r\nHost: localhost\r\n\r\nSET a 1\r\n',
    'PUT / HTTP/1.1\r\nHost: localhost\r\n\r\nSET a 1\r\n',
    'POST /x HTTP/1.1\r\n\r\nSET a 1\r\n',
    'POST\r\nSET a 1\r\n',
    'Host: localhost\r\nSET a 1\r\n',
  ])('an HTTP request closes the connection: %j', async (text) => {
    const { server, lines, cluster } = await startServer()
    const client = await Client.open(server)
    client.send(text)
    expect(await client.receiveAll()).toBe('')
    expect(lines.join()).toContain('HTTP sent to the Redis port')
    expect(cluster.history).toEqual([])
  })

  test('reading siblings from the default bucket returns an error with a remedy', async () => {
    const { server } = await startServer()
    const client = await Client.open(server)
    await client.ask(
      Buffer.concat([
        request('RS.BUCKET', 'default', 'CONFLICTS', 'siblings'),
        request('SET', 'k', '1'),
        request('SET', 'k', '2'),
      ]),
    )
    expect(await client.command('GET', 'k')).toMatch(/^-ERR too-many-siblings: .*RS\.GET/)
    expect(await client.command('MGET', 'k')).toMatch(/^\*1\r\n-ERR too-many-siblings/)
    // The key's type is still string.
    expect(await client.command('TYPE', 'k')).toBe('+string\r\n')
    expect(await client.command('SCAN', '0', 'TYPE', 'string')).toContain('$1\r\nk\r\n')
  })

  test('a reply that repeats members is limited in size', async () => {
    const { server } = await startServer()
    const client = await Client.open(server)
    await client.command('SADD', 's', 'x'.repeat(1_000))
    await client.command('HSET', 'h', 'a', 'x'.repeat(1_000))
    expect(await client.command('SRANDMEMBER', 's', '-1000000')).toMatch(/^-ERR OVERLOADED/)
    expect(await client.command('HRANDFIELD', 'h', '-1000000', 'WITHVALUES')).toMatch(/^-ERR OVERLOADED/)
  })
})

describe('closing', () => {
  test('QUIT replies OK and closes the connection without running later commands', async () => {
    const { server, cluster } = await startServer()
    const client = await Client.open(server)
    client.send(Buffer.concat([request('SET', 'a', '1'), request('QUIT'), request('SET', 'b', '1')]))
    expect(await client.receiveAll()).toBe('+OK\r\n+OK\r\n')
    expect(cluster.history).toEqual(['put a'])
  })

  test('a client that half-closes its connection still gets its replies', async () => {
    const { server } = await startServer()
    const client = await Client.open(server)
    client.socket.end(Buffer.concat([request('SET', 'a', '1'), request('GET', 'a')]))
    expect(await client.receiveAll()).toBe('+OK\r\n$1\r\n1\r\n')
  })

  test('closing the server completes the requests in flight and accepts no more', async () => {
    const { server, cluster } = await startServer()
    const { hold, holding, release } = gate()
    cluster.before = () => hold()
    const client = await Client.open(server)
    const idle = await Client.open(server)
    client.send(request('SET', 'a', '1'))
    await holding(1)
    const closed = server.close()
    expect(await idle.receiveAll()).toBe('')
    release()
    expect(await client.receiveAll()).toBe('+OK\r\n')
    await closed
    const late = connect(server)
    const failure = await new Promise<NodeJS.ErrnoException>((resolve) => late.on('error', resolve))
    expect(failure.code).toBe('ECONNREFUSED')
  })

  test('a port in use is a typed error', async () => {
    const { server } = await startServer()
    const again = startRedisServer({ cluster: fakeCluster(), host: '127.0.0.1', port: server.port })
    await expect(again).rejects.toMatchObject({ code: 'address-in-use' })
    const wrong = startRedisServer({ cluster: fakeCluster(), host: '127.0.0.1', port: 70_000 })
    await expect(wrong).rejects.toMatchObject({ code: 'option-invalid' })
  })
})
