// Tests how the bytes of a file become text: by the byte order mark or the named encoding, never by a guess.

import { Readable } from 'node:stream'
import { text as join } from 'node:stream/consumers'
import { expect, it } from 'vitest'
import { RingspunError } from '../../dist/base/errors.js'
import { decodeText, readText } from '../../dist/tables/text.js'

const text = 'key,city\r\n1,Zürich 東京 😀\r\n'
const utf16 = (text: string) => Buffer.from(text, 'utf16le')

function read(bytes: Buffer, encoding?: string): Promise<string> {
  const source = Readable.from([...bytes].map((byte) => Buffer.of(byte)))
  return join(readText(source, encoding, (_line, reason) => new RingspunError('import-invalid', reason)))
}

it.each([
  ['UTF-8', Buffer.from(`\ufeff${text}`)],
  ['UTF-16LE', utf16(`\ufeff${text}`)],
  ['UTF-16BE', utf16(`\ufeff${text}`).swap16()],
])('the byte order mark of %s selects the encoding, even if another one is named', async (_name, bytes) => {
  expect([decodeText(bytes), await read(bytes), await read(bytes, 'windows-1252')]).toEqual([
    text,
    text,
    text,
  ])
})

it.each([
  ['utf-16le', utf16(text)],
  ['utf-16be', utf16(text).swap16()],
])('%s without a byte order mark is refused until it is named', async (encoding, bytes) => {
  await expect(read(bytes)).rejects.toThrow('name its encoding')
  expect(await read(bytes, encoding)).toBe(text)
})
