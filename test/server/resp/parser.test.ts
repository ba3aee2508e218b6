// Tests the request parser. Its requests and errors do not depend on how the bytes are split into chunks. The
// npm package redis-parser is the oracle for valid arrays, and a table of Redis 7.0 replies covers the rest.
// Mutated captures from real clients yield requests or a protocol error, and never any other exception.

import fc from 'fast-check'
import RedisParser from 'redis-parser'
import { describe, expect, test } from 'vitest'
import { ProtocolError, RequestParser } from '../../../dist/server/resp/parser.js'
import { runs } from '../../support/runs.js'
import { request } from '../harness.js'

const options = { bulkBytesMax: 1024 * 1024 }

/** Returns all requests as binary strings, and the error that ended the stream. */
function parse(chunks: readonly Buffer[], settings = options): { requests: string[][]; error: string } {
  const parser = new RequestParser(settings)
  const requests: string[][] = []
  try {
    for (const chunk of chunks) {
      parser.feed(chunk)
      for (let next = parser.next(); next !== undefined; next = parser.next()) {
        requests.push(next.map((part) => part.toString('latin1')))
      }
    }
  } catch (failure) {
    if (!(failure instanceof ProtocolError)) throw failure
    return { requests, error: failure.message }
  }
  return { requests, error: '' }
}

function cut(bytes: Buffer, places: readonly number[]): Buffer[] {
  const chunks: Buffer[] = []
  let from = 0
  for (const place of [...places].map((p) => p % (bytes.length + 1)).sort((a, b) => a - b)) {
    if (place > from) chunks.push(bytes.subarray(from, place))
    from = Math.max(from, place)
  }
  chunks.push(bytes.subarray(from))
  return chunks
}

const binary = (text: string): Buffer => Buffer.from(text, 'latin1')

describe('well-formed requests', () => {
  const arguments_ = fc.array(fc.uint8Array({ maxLength: 300 }), { minLength: 1, maxLength: 8 })

  test('match redis-parser, however the bytes are split', () => {
    fc.assert(
      fc.property(
        fc.array(arguments_, { maxLength: 12 }),
        fc.array(fc.nat(), { maxLength: 40 }),
        (requests, places) => {
          const bytes = Buffer.concat(requests.map((parts) => request(...parts)))
          const expected: string[][] = []
          const oracle = new RedisParser({
            returnBuffers: true,
            returnReply: (reply: Buffer[]) => expected.push(reply.map((part) => part.toString('latin1'))),
            returnError: (failure: Error) => expect.unreachable(failure.message),
          })
          oracle.execute(Buffer.from(bytes))
          expect(parse(cut(bytes, places))).toEqual({ requests: expected, error: '' })
        },
      ),
      { numRuns: runs(300) },
    )
  })

  test('are parsed when they arrive one byte at a time', () => {
    const bytes = Buffer.concat([request('SET', 'key', ''), binary('PING\r\n'), request('GET', 'k\r\n$3')])
    const single = [...bytes].map((byte) => Buffer.from([byte]))
    expect(parse(single).requests).toEqual([['SET', 'key', ''], ['PING'], ['GET', 'k\r\n$3']])
  })

  test('have arguments that are views of their chunk, not copies', () => {
    const chunk = Buffer.from(new Uint8Array(request('GET', 'key')).buffer)
    const parser = new RequestParser(options)
    parser.feed(chunk)
    const [name, ...rest] = parser.next() as Buffer[]
    expect(rest.every((part) => part.buffer === chunk.buffer)).toBe(true)
    // The command name is cached for the next request, so it must not retain the chunk.
    expect(name?.buffer).not.toBe(chunk.buffer)
  })

  test('in a pipeline are all passed to onPipeline before the first is returned', () => {
    const seen: string[][] = []
    const onPipeline = (requests: readonly (readonly Buffer[])[]) =>
      seen.push(requests.map((parts) => parts.join(' ')))
    const parser = new RequestParser({ ...options, onPipeline })
    parser.feed(Buffer.concat([request('GET', 'a'), request('GET', 'b'), binary('*2\r\n$3\r\nGET')]))
    expect(parser.next()?.join(' ')).toBe('GET a')
    expect(seen).toEqual([['GET a', 'GET b']])
    parser.feed(binary('\r\n$1\r\nc\r\n'))
    expect([parser.next()?.join(' '), parser.next()?.join(' '), parser.next()]).toEqual([
      'GET b',
      'GET c',
      undefined,
    ])
    expect(seen.length).toBe(1)
  })

  test('may be separated by empty arrays, negative counts and blank lines, as in Redis', () => {
    expect(parse([binary('*0\r\n*-1\r\n\r\n \r\n\nPING\r\n')])).toEqual({ requests: [['PING']], error: '' })
  })
})

describe('inline requests', () => {
  test.each<[string, string[] | string]>([
    ['PING', ['PING']],
    ['  set  a\tb ', ['set', 'a', 'b']],
    ['echo "\\x41\\n\\"\\\\" x', ['echo', 'A\n"\\', 'x']],
    ['echo "\\xzz\\q"', ['echo', 'xzzq']],
    ["echo 'a\\'b\\n'", ['echo', "a'b\\n"]],
    ['set a ""', ['set', 'a', '']],
    ['a"b"', ['ab']],
    ['set a "b', 'unbalanced quotes in request'],
    ['set a "b"c', 'unbalanced quotes in request'],
    ["set a 'b", 'unbalanced quotes in request'],
    ['set a "b\\', 'unbalanced quotes in request'],
  ])('%s', (line, expected) => {
    const result = parse([binary(`${line}\r\n`)])
    if (typeof expected === 'string') expect(result).toEqual({ requests: [], error: expected })
    else expect(result).toEqual({ requests: [expected], error: '' })
  })
})

describe('malformed requests', () => {
  const many = '1'.repeat(70_000)
  test.each<[string, string]>([
    ['*1\r\n+x\r\n', "expected '$', got '+'"],
    ['*1\r\n*1\r\n', "expected '$', got '*'"],
    ['*1\r\n'.repeat(10_000), "expected '$', got '*'"],
    ['*x\r\n', 'invalid multibulk length'],
    ['*+1\r\n', 'invalid multibulk length'],
    ['*01\r\n', 'invalid multibulk length'],
    ['*1\n', 'invalid multibulk length'],
    ['*\r\n', 'invalid multibulk length'],
    ['*1048577\r\n', 'invalid multibulk length'],
    ['*99999999999999999999\r\n', 'invalid multibulk length'],
    ['*1\r\n$x\r\n', 'invalid bulk length'],
    ['*1\r\n$-1\r\n', 'invalid bulk length'],
    ['*1\r\n$1048577\r\n', 'invalid bulk length'],
    ['*1\r\n$2147483648\r\n', 'invalid bulk length'],
    ['*1\r\n$9007199254740992\r\n', 'invalid bulk length'],
    ['*1\r\n$3\r\nabcd\r\n', 'expected CRLF after the bytes of a bulk string'],
    [`*${many}`, 'too big mbulk count string'],
    [`*1\r\n$${many}`, 'too big bulk count string'],
    [many, 'too big inline request'],
    [`${many}\r\n`, 'too big inline request'],
    ['\x16\x03\x01\x02\x00\x01\x00', 'this port speaks plain RESP, not TLS'],
  ])('%j', (text, expected) => {
    const bytes = binary(text)
    expect(parse([bytes]).error).toBe(expected)
    expect(parse(cut(bytes, [1, 2, 3, 5, 8, 1000, 65_000])).error).toBe(expected)
  })

  test('a request may not declare more bytes in total than the limit', () => {
    const settings = { bulkBytesMax: 100, requestBytesMax: 250 }
    const declared = binary(`*3\r\n$100\r\n${'a'.repeat(100)}\r\n$100\r\n${'a'.repeat(100)}\r\n$51\r\n`)
    expect(parse([declared], settings).error).toBe('too big request')
  })

  test('a request may not declare more arguments than the limit', () => {
    expect(parse([binary('*5\r\n')], { ...options, argumentsMax: 4 } as typeof options).error).toBe(
      'invalid multibulk length',
    )
  })
})

describe('memory and time', () => {
  test('a declared length of 1 GiB allocates nothing until its bytes arrive', () => {
    const before = process.memoryUsage().arrayBuffers
    const parsers = Array.from({ length: 50 }, () => {
      const parser = new RequestParser({ bulkBytesMax: 2 ** 30, requestBytesMax: 2 ** 31 })
      parser.feed(binary('*1\r\n$1073741824\r\nabc'))
      expect(parser.next()).toBeUndefined()
      return parser
    })
    expect(parsers.length).toBe(50)
    expect(process.memoryUsage().arrayBuffers - before).toBeLessThan(16 * 1024 * 1024)
  })

  test('a large value is reassembled from small chunks', () => {
    const value = Buffer.alloc(900_000, 'abcdefg')
    const bytes = request('SET', 'k', value)
    const chunks: Buffer[] = []
    for (let at = 0; at < bytes.length; at += 100) chunks.push(bytes.subarray(at, at + 100))
    expect(parse(chunks).requests).toEqual([['SET', 'k', value.toString('latin1')]])
  })
})

describe('fuzz', () => {
  // Captured from redis-cli, redis-benchmark, ioredis and node-redis, on connecting and in pipelines.
  const captures = [
    request('COMMAND', 'DOCS'),
    Buffer.concat([request('CONFIG', 'GET', 'save'), request('CONFIG', 'GET', 'appendonly')]),
    Buffer.concat([request('INFO'), request('CLIENT', 'SETINFO', 'LIB-NAME', 'ioredis')]),
    request('HELLO', '3', 'SETNAME', 'x'),
    Buffer.concat(Array.from({ length: 16 }, () => request('SET', 'key:__rand_int__', 'xxx'))),
    binary('PING\r\nSET a "b c"\r\nGET a\r\n'),
    binary('GET / HTTP/1.1\r\nHost: localhost:6379\r\nConnection: close\r\n\r\n'),
  ]

  test('mutated captures yield the same requests or protocol error, however they are split', () => {
    const mutation = fc.record({
      at: fc.nat(),
      byte: fc.nat(255),
      kind: fc.constantFrom('set', 'cut', 'add'),
    })
    fc.assert(
      fc.property(
        fc.constantFrom(...captures),
        fc.array(mutation, { maxLength: 6 }),
        fc.array(fc.nat(), { maxLength: 10 }),
        (capture, mutations, places) => {
          let bytes = Buffer.from(capture)
          for (const { at, byte, kind } of mutations) {
            const place = at % (bytes.length + 1)
            const head = bytes.subarray(0, place)
            const tail = bytes.subarray(kind === 'add' ? place : place + 1)
            bytes = Buffer.concat(kind === 'cut' ? [head, tail] : [head, Buffer.from([byte]), tail])
          }
          expect(parse(cut(bytes, places))).toEqual(parse([bytes]))
        },
      ),
      { numRuns: runs(2000) },
    )
  })

  test('random bytes yield the same result, however they are split', () => {
    const bytes = fc.array(fc.constantFrom(...binary('*$0123 "\'\\\r\n\n\0a-')), { maxLength: 60 })
    fc.assert(
      fc.property(bytes, fc.array(fc.nat(), { maxLength: 8 }), (list, places) => {
        const whole = Buffer.from(list)
        expect(parse(cut(whole, places))).toEqual(parse([whole]))
      }),
      { numRuns: runs(2000) },
    )
  })
})

test('the parser holds the arguments of a request only until the request is complete', () => {
  const parser = new RequestParser(options)
  const bytes = request('MGET', ...Array.from({ length: 1000 }, () => 'k'))
  parser.feed(bytes.subarray(0, -3))
  expect(parser.next()).toBeUndefined()
  expect(parser.overheadBytes).toBe(1000 * 112)
  parser.feed(bytes.subarray(-3))
  expect(parser.next()).toHaveLength(1001)
  expect(parser.overheadBytes).toBe(0)
})
