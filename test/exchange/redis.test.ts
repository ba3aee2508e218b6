// What a Redis of version 7.4 has, and the one of the other tests may not: fields of a hash that expire on their own.

import { type AddressInfo, createServer } from 'node:net'
import { expect, onTestFinished, test } from 'vitest'
import { RedisSource } from '../../src/cli/import-redis.js'
import { ReplyReader } from '../../src/server/resp/reply-reader.js'

const replies: Readonly<Record<string, string>> = {
  PING: '+PONG\r\n',
  INFO: '$0\r\n\r\n',
  SCAN: '*2\r\n$1\r\n0\r\n*2\r\n$4\r\nsoon\r\n$4\r\nstay\r\n',
  TYPE: '+hash\r\n',
  PTTL: ':-1\r\n',
  HKEYS: '*1\r\n$1\r\na\r\n',
  HGETALL: '*2\r\n$1\r\na\r\n$1\r\n1\r\n',
  'HPTTL soon': '*1\r\n:5000\r\n',
  'HPTTL stay': '*1\r\n:-1\r\n',
}

test('a hash with such a field is named and left out, and others come over', async () => {
  const server = createServer((socket) => {
    // Requests have the form of replies.
    const reader = new ReplyReader((request) => {
      const [name = '', key] = (request as readonly Buffer[]).map(String)
      socket.write(replies[name] ?? replies[`${name} ${key}`] ?? '-ERR unknown command\r\n')
    })
    socket.on('data', (chunk) => reader.push(chunk))
  })
  await new Promise<void>((resolve) => {
    server.listen(0, '127.0.0.1', resolve)
  })
  onTestFinished(() => void server.close())
  const source = new RedisSource(`redis://127.0.0.1:${(server.address() as AddressInfo).port}`)
  const lines = []
  for await (const line of source.lines()) lines.push(line)
  expect(lines).toEqual([{ place: 'key "stay"', entry: '{"key":"stay","value":{"a":"1"},"type":"hash"}' }])
  expect(source.leftOut).toEqual(['1 key of type hash, with fields that expire, for instance "soon"'])
})
