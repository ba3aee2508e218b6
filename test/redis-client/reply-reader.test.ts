// Tests reading the replies of a Redis server, however the network splits them.

import { describe, expect, it } from 'vitest'
import { ReplyError, ReplyReader } from '../../dist/redis-client/reply-reader.js'

const bytes = Buffer.from(
  '+OK\r\n:-12\r\n$5\r\na\r\nbc\r\n$-1\r\n$0\r\n\r\n*3\r\n$1\r\n0\r\n*2\r\n$2\r\nk1\r\n$2\r\nk2\r\n:7\r\n*0\r\n*-1\r\n' +
    '-INDETERMINATE deadline: no answer\r\n-OOM command not allowed\r\n-UNAVAILABLE deadline: a read\r\n+end\r\n',
)

function read(chunks) {
  const replies = []
  const reader = new ReplyReader((reply) => replies.push(reply))
  for (const chunk of chunks) reader.push(chunk)
  return replies
}

const whole = read([bytes])

describe('replies', () => {
  it('of every type are parsed', () => {
    const text = (value) => Buffer.from(value)
    const [errors, others] = [
      whole.filter((reply) => reply instanceof ReplyError),
      whole.filter((reply) => !(reply instanceof ReplyError)),
    ]
    expect(others).toEqual([
      'OK',
      -12,
      text('a\r\nbc'),
      null,
      text(''),
      [text('0'), [text('k1'), text('k2')], 7],
      [],
      null,
      'end',
    ])
    expect(errors.map(({ code, outcome }) => [code, outcome])).toEqual([
      ['deadline', 'indeterminate'],
      ['OOM', 'refused'],
      ['deadline', 'refused'],
    ])
  })

  it('are the same for every chunk size', () => {
    for (let length = 1; length < bytes.length; length++) {
      const chunks = []
      for (let at = 0; at < bytes.length; at += length) chunks.push(bytes.subarray(at, at + length))
      expect(read(chunks), `pieces of ${length}`).toEqual(whole)
    }
  })

  it('in another protocol are refused', () => {
    expect(() => read([Buffer.from('HTTP/1.1 400 Bad Request\r\n')])).toThrow(
      /does not speak the Redis protocol/,
    )
  })

  it.each([
    '$x\r\n',
    ':\r\n',
    '+a\n',
    '$1\r\nabc',
    '$9999999999\r\n',
    '*1\r\n'.repeat(33),
    `+${'a'.repeat(2 ** 20)}`,
  ])('are refused if they are malformed or exceed a limit (%#)', (text) =>
    expect(() => read([Buffer.from(text)])).toThrow(ReplyError),
  )

  it('with too many items become an error, and later replies are not affected', () => {
    const replies: unknown[] = []
    const reader = new ReplyReader((reply) => replies.push(reply), 3)
    reader.push(Buffer.from('*2\r\n*2\r\n:1\r\n:2\r\n:3\r\n*3\r\n:1\r\n:2\r\n:3\r\n'))
    expect(replies).toEqual([expect.objectContaining({ code: 'TOOLARGE' }), [1, 2, 3]])
  })

  it('are parsed only once if a long array arrives in many chunks', () => {
    const items = Array.from({ length: 1000 }, () => Buffer.from('$1\r\na\r\n'))
    const [reply] = read([Buffer.from('*1000\r\n'), ...items])
    // A parser that starts over would have to join the chunks first.
    expect(reply.map((item) => item.byteOffset)).toEqual(items.map((item) => item.byteOffset + 4))
  })
})
