// Checks the exact bytes of pub/sub and key tracking, within one connection and between connections. The fake
// cluster implements both in one process.

import { expect, test } from 'vitest'
import { RingspunError } from '../../dist/base/errors.js'
import { Client, request, startServer } from './harness.js'

const bulk = (text: string) => `$${text.length}\r\n${text}\r\n`
const push = (mark: '*' | '>', ...parts: (string | number)[]) =>
  `${mark}${parts.length}\r\n${parts.map((part) => (typeof part === 'number' ? `:${part}\r\n` : bulk(part))).join('')}`

test('a RESP2 subscriber receives messages, and may send only subscription commands and PING', async () => {
  const { server } = await startServer()
  const [subscriber, publisher] = [await Client.open(server), await Client.open(server)]
  subscriber.send(request('SUBSCRIBE', 'a', 'b'))
  const begun = push('*', 'subscribe', 'a', 1) + push('*', 'subscribe', 'b', 2)
  expect(await subscriber.receive(begun.length)).toBe(begun)
  subscriber.send(request('PSUBSCRIBE', 'a*'))
  const more = push('*', 'psubscribe', 'a*', 3)
  expect(await subscriber.receive(more.length)).toBe(more)
  expect(await publisher.command('PUBLISH', 'a', 'hi')).toBe(':2\r\n')
  const heard = push('*', 'message', 'a', 'hi') + push('*', 'pmessage', 'a*', 'a', 'hi')
  expect(await subscriber.receive(heard.length)).toBe(heard)
  expect(await publisher.command('PUBSUB', 'NUMSUB', 'a', 'c')).toBe(
    `*4\r\n${bulk('a')}:1\r\n${bulk('c')}:0\r\n`,
  )
  expect(await publisher.command('PUBSUB', 'CHANNELS', 'b*')).toBe(`*1\r\n${bulk('b')}`)
  expect(await publisher.command('PUBSUB', 'NUMPAT')).toBe(':1\r\n')
  subscriber.send(request('GET', 'k'))
  expect(await subscriber.receive(10)).toMatch(/^-ERR Can't execute 'get': only \(P\|S\)SUBSCRIBE/)
  subscriber.send(request('PING'))
  expect(await subscriber.receive(10)).toBe(`*2\r\n${bulk('pong')}${bulk('')}`)
  subscriber.send(request('UNSUBSCRIBE'))
  const ended = push('*', 'unsubscribe', 'a', 2) + push('*', 'unsubscribe', 'b', 1)
  expect(await subscriber.receive(ended.length)).toBe(ended)
  subscriber.send(request('PUNSUBSCRIBE', 'a*'))
  const last = push('*', 'punsubscribe', 'a*', 0)
  expect(await subscriber.receive(last.length)).toBe(last)
  expect(await subscriber.command('GET', 'k')).toBe('$-1\r\n')
})

test('a RESP3 subscriber can continue to send other commands', async () => {
  const { server } = await startServer()
  const client = await Client.open(server)
  await client.command('HELLO', '3')
  expect(await client.command('PUBSUB', 'NUMSUB')).toBe('*0\r\n')
  expect(await client.command('SUBSCRIBE', 'a')).toBe(push('>', 'subscribe', 'a', 1))
  expect(await client.command('SET', 'k', 'v')).toBe('+OK\r\n')
  // The message arrives after the replies to the earlier commands.
  const replies = await client.ask(
    Buffer.concat([request('GET', 'k'), request('PUBLISH', 'a', 'x'), request('PING')]),
  )
  expect(replies.startsWith(bulk('v'))).toBe(true)
  expect(replies).toContain(push('>', 'message', 'a', 'x'))
})

test('a subscriber that does not read is disconnected, and its subscriptions are removed', async () => {
  const { server } = await startServer({ limits: { pushBytesMax: 1024 * 1024 } })
  const [subscriber, publisher] = [await Client.open(server), await Client.open(server)]
  subscriber.send(request('SUBSCRIBE', 'a'))
  await subscriber.receive(1)
  subscriber.socket.pause()
  const message = Buffer.alloc(256 * 1024)
  let receivers = ':1\r\n'
  for (let i = 0; i < 200 && receivers === ':1\r\n'; i++)
    receivers = await publisher.command('PUBLISH', 'a', message)
  expect(receivers).toBe(':0\r\n')
})

test('a tracking client is notified when a key that it has read is written', async () => {
  const { server } = await startServer()
  const [reader, writer] = [await Client.open(server), await Client.open(server)]
  await reader.command('HELLO', '3')
  expect(await reader.command('CLIENT', 'TRACKING', 'ON')).toBe('+OK\r\n')
  await reader.command('GET', 'k')
  await writer.command('SET', 'other', '1')
  await writer.command('SET', 'k', '1')
  const invalidated = `>2\r\n${bulk('invalidate')}*1\r\n${bulk('k')}`
  expect(await reader.receive(invalidated.length)).toBe(invalidated)
  // There is no further notification until the client reads the key again.
  await writer.command('SET', 'k', '2')
  expect(await reader.command('MGET', 'k', 'j')).toBe(`*2\r\n${bulk('2')}_\r\n`)
  await writer.command('DEL', 'j')
  expect(await reader.command('PING')).toBe(`>2\r\n${bulk('invalidate')}*1\r\n${bulk('j')}+PONG\r\n`)
  expect(await reader.command('CLIENT', 'TRACKING', 'OFF')).toBe('+OK\r\n')
  await writer.command('SET', 'k', '3')
  expect(await reader.command('PING')).toBe('+PONG\r\n')
})

test('CLIENT CACHING applies to the next command, or to a whole transaction', async () => {
  const { server } = await startServer()
  const [reader, writer] = [await Client.open(server), await Client.open(server)]
  await reader.command('HELLO', '3')
  const commands = [
    ['CLIENT TRACKING ON OPTIN'],
    ['CLIENT CACHING YES', 'MULTI', 'GET a', 'MGET b c', 'EXEC', 'GET d'],
    ['CLIENT CACHING YES', 'GET e', 'GET f'],
    ['CLIENT CACHING YES', 'MULTI', 'GET g', 'DISCARD', 'GET g'],
  ].flat()
  await reader.ask(Buffer.concat(commands.map((line) => request(...line.split(' ')))))
  for (const key of 'abcdefg') await writer.command('SET', key, '1')
  const told = [...(await reader.command('PING')).matchAll(/invalidate\r\n\*1\r\n\$1\r\n(.)/g)]
  expect(told.map(([, key]) => key)).toEqual(['a', 'b', 'c', 'e'])
})

test('subscription messages are sent even with CLIENT REPLY OFF', async () => {
  const { server } = await startServer()
  const client = await Client.open(server)
  client.send(
    Buffer.concat([request('CLIENT', 'REPLY', 'OFF'), request('SUBSCRIBE', 'a'), request('UNSUBSCRIBE')]),
  )
  const heard = push('*', 'subscribe', 'a', 1) + push('*', 'unsubscribe', 'a', 0)
  expect(await client.receive(heard.length)).toBe(heard)
})

test('with NOLOOP, a client is notified of writes by others and of expiry', async () => {
  const { server, cluster } = await startServer()
  const [client, writer] = [await Client.open(server), await Client.open(server)]
  await client.command('HELLO', '3')
  await client.command('CLIENT', 'TRACKING', 'ON', 'BCAST', 'NOLOOP')
  await writer.command('SET', 'b', '1')
  const invalidated = (key: string) => `>2\r\n${bulk('invalidate')}*1\r\n${bulk(key)}`
  expect(await client.receive(1)).toBe(invalidated('b'))
  cluster.core.current.events.wrote({ type: 'expire', bucket: 'default', key: 'c', stamp: 1 })
  expect(await client.receive(1)).toBe(invalidated('c'))
})

test('the Redis flags select which keyspace notifications are sent', async () => {
  const { server } = await startServer()
  const [client, writer] = [await Client.open(server), await Client.open(server)]
  expect(await writer.command('CONFIG', 'SET', 'notify-keyspace-events', 'KEA')).toBe('+OK\r\n')
  expect(await writer.command('CONFIG', 'GET', 'notify-keyspace-events')).toContain('AKE')
  client.send(request('PSUBSCRIBE', '__key*'))
  await client.receive(1)
  await writer.command('SET', 'k', '1')
  const heard =
    push('*', 'pmessage', '__key*', '__keyspace@0__:k', 'set') +
    push('*', 'pmessage', '__key*', '__keyevent@0__:set', 'k')
  expect(await client.receive(heard.length)).toBe(heard)
  await writer.command('CONFIG', 'SET', 'notify-keyspace-events', 'Ex')
  await writer.command('DEL', 'k')
  expect(await writer.command('CONFIG', 'SET', 'notify-keyspace-events', 'Q')).toMatch(
    /^-ERR CONFIG SET failed/,
  )
  client.send(request('PING'))
  expect(await client.receive(1)).toBe(`*2\r\n${bulk('pong')}${bulk('')}`)
})

test('BCAST reports all keys with a prefix, and REDIRECT notifies a RESP2 subscriber', async () => {
  const { server } = await startServer()
  const [owner, told, writer] = [
    await Client.open(server),
    await Client.open(server),
    await Client.open(server),
  ]
  const id = (await told.command('CLIENT', 'ID')).slice(1).trim()
  told.send(request('SUBSCRIBE', '__redis__:invalidate'))
  await told.receive(1)
  const options = ['BCAST', 'PREFIX', 'user:', 'PREFIX', 'cart:', 'REDIRECT', id]
  expect(await owner.command('CLIENT', 'TRACKING', 'ON', ...options)).toBe('+OK\r\n')
  expect(await owner.command('CLIENT', 'GETREDIR')).toBe(`:${id}\r\n`)
  await writer.command('SET', 'page:1', 'x')
  await writer.command('SET', 'cart:1', 'x')
  const heard = `*3\r\n${bulk('message')}${bulk('__redis__:invalidate')}*1\r\n${bulk('cart:1')}`
  expect(await told.receive(heard.length)).toBe(heard)
})

test('PUBLISH waits for all earlier writes of its connection, even failed ones, and delays no later write', async () => {
  const { server, cluster } = await startServer()
  const [subscriber, publisher] = [await Client.open(server), await Client.open(server)]
  subscriber.send(request('SUBSCRIBE', 'news'))
  await subscriber.receive(push('*', 'subscribe', 'news', 1).length)
  const held = new Map<string, () => void>()
  cluster.before = async (_operation, key) => {
    await new Promise<void>((resolve) => held.set(key, resolve))
    if (key === 'c') throw new RingspunError('unavailable', 'the replicas are down')
  }
  const expectMessages = async (...texts: string[]) => {
    const wanted = texts.map((text) => push('*', 'message', 'news', text)).join('')
    expect(await subscriber.receive(wanted.length)).toBe(wanted)
  }
  publisher.send(
    Buffer.concat(
      ['a', 'b', 'c'].flatMap((key) => [request('SET', key, '1'), request('PUBLISH', 'news', key)]),
    ),
  )
  await expect.poll(() => held.size, { timeout: 30_000 }).toBe(3)
  held.get('b')?.()
  await (await Client.open(server)).command('PUBLISH', 'news', 'other')
  await expectMessages('other')
  held.get('a')?.()
  await expectMessages('a', 'b')
  held.get('c')?.()
  await expectMessages('c')
})

test('CLIENT TRACKINGINFO reports a pending CACHING, the empty prefix and a broken redirection', async () => {
  const { server } = await startServer()
  const [client, target] = [await Client.open(server), await Client.open(server)]
  const after = (...calls: string[]) =>
    client.ask(Buffer.concat([...calls, 'TRACKINGINFO'].map((call) => request('CLIENT', ...call.split(' ')))))
  expect(await after('TRACKING ON OPTIN', 'CACHING YES')).toContain(bulk('caching-yes'))
  expect(await after('TRACKING OFF', 'TRACKING ON OPTOUT', 'CACHING NO')).toContain(bulk('caching-no'))
  const id = (await target.command('CLIENT', 'ID')).slice(1).trim()
  expect(await after('TRACKING OFF', `TRACKING ON BCAST REDIRECT ${id}`)).toContain(
    bulk('prefixes') + push('*', ''),
  )
  await client.command('CLIENT', 'KILL', 'ID', id)
  const afterWrite = () => client.command('SET', 'k', 'v').then(() => after())
  await expect.poll(afterWrite, { timeout: 30_000 }).toContain(bulk('broken_redirect'))
})
