// Reads a text file or stream as chunks of UTF-8, whether it is plain or compressed, and whether it is
// encoded as its byte order mark says, as the user says, or as UTF-8. The encoding is never guessed.
//
// Invariant: no byte is replaced. Invalid UTF-8 is passed on, so that the parser can report its line; invalid
// bytes in any other encoding fail the read.

import { createReadStream } from 'node:fs'
import { pipeline } from 'node:stream'
import { TextDecoder } from 'node:util'
import * as zlib from 'node:zlib'
import { RingspunError } from '../base/errors.js'

/** The path of a file, or a stream of its bytes. */
export type Source = string | AsyncIterable<Uint8Array>

/** Creates the error for a problem in a file. `line` is undefined if the problem concerns the whole file. */
export type Fault = (line: number | undefined, reason: string) => RingspunError

/** Formats that cannot be read, by their magic numbers in hexadecimal. */
const unreadable: readonly (readonly [magic: string, reason: string])[] = [
  ['504b0304', 'is a spreadsheet or a zip archive: save it as CSV, or unpack it'],
  ['d0cf11e0', 'is a spreadsheet: save it as CSV'],
  ['425a68', 'is compressed with bzip2: unpack it, or use gzip'],
  ['fd377a58', 'is compressed with xz: unpack it, or use gzip'],
]

const byteOrderMarks = Object.entries({ efbbbf: 'utf-8', fffe: 'utf-16le', feff: 'utf-16be' })
const notUtf8 =
  'is not UTF-8 text, because it contains a zero byte: save it as UTF-8, or name its encoding, such as utf-16le'

const magicBytes = 4
const chunkBytes = 256 * 1024

/** `encoding` is a label of the Encoding standard, such as windows-1252. A byte order mark overrides it. */
export async function* readText(
  source: Source,
  encoding: string | undefined,
  fault: Fault,
): AsyncGenerator<Buffer> {
  const given = encoding === undefined ? 'utf-8' : canonicalEncoding(encoding)
  try {
    const { head, all } = await peek(await decompressed(source, fault), magicBytes)
    const label = markedEncoding(head) ?? given
    if (label === 'utf-8') {
      if (head.subarray(0, 2).includes(0)) throw fault(undefined, notUtf8)
      let skipped = markedEncoding(head) === undefined ? 0 : 3
      for await (const bytes of all) {
        yield bytes.subarray(skipped)
        skipped = 0
      }
      return
    }
    const decoder = new TextDecoder(label, { fatal: true })
    for await (const bytes of all) yield Buffer.from(decoder.decode(bytes, { stream: true }))
    decoder.decode()
  } catch (error) {
    if (error instanceof RingspunError) throw error
    throw fault(undefined, `cannot be read: ${(error as Error).message}`)
  }
}

export interface Peeked {
  /** The first bytes: at least as many as were requested, unless the stream ended or failed before. */
  readonly head: Buffer
  /** True if `head` is the entire stream. */
  readonly isComplete: boolean
  /** The whole stream, with `head` as its first chunk. */
  readonly all: AsyncIterable<Buffer>
}

/** Reads ahead. If the stream fails after its first byte, `all` delivers those bytes and then the error. */
export async function peek(chunks: AsyncIterable<Uint8Array>, bytes: number): Promise<Peeked> {
  const iterator = chunks[Symbol.asyncIterator]()
  const first: Uint8Array[] = []
  let length = 0
  let isComplete = false
  let failure: { readonly error: unknown } | undefined
  try {
    while (length < bytes && !isComplete) {
      const { done, value } = await iterator.next()
      if (done === true) isComplete = true
      else {
        first.push(value)
        length += value.length
      }
    }
  } catch (error) {
    if (length === 0) throw error
    failure = { error }
  }
  const head = Buffer.concat(first)
  async function* all(): AsyncGenerator<Buffer> {
    try {
      yield head
      if (failure !== undefined) throw failure.error
      for (let next = await iterator.next(); next.done !== true; next = await iterator.next())
        yield Buffer.from(next.value.buffer, next.value.byteOffset, next.value.length)
    } finally {
      await iterator.return?.()
    }
  }
  return { head, isComplete, all: all() }
}

async function decompressed(source: Source, fault: Fault): Promise<AsyncIterable<Uint8Array>> {
  const stream = typeof source === 'string' ? createReadStream(source, { highWaterMark: chunkBytes }) : source
  const { head, all } = await peek(stream, magicBytes)
  const magic = head.toString('hex', 0, magicBytes)
  const reason = unreadable.find(([prefix]) => magic.startsWith(prefix))?.[1]
  if (reason !== undefined) throw fault(undefined, reason)
  // `pipeline` reports an error of either stream to the consumer of the last one.
  if (magic.startsWith('1f8b')) return pipeline(all, zlib.createGunzip({ chunkSize: chunkBytes }), () => {})
  return magic === '28b52ffd' ? pipeline(all, zlib.createZstdDecompress(), () => {}) : all
}

/** The preferred name of an encoding, such as utf-8 for utf8. */
function canonicalEncoding(encoding: string): string {
  try {
    return new TextDecoder(encoding).encoding
  } catch {
    const reason = `encoding must be a name such as utf-8, utf-16le or windows-1252, got ${JSON.stringify(encoding)}`
    throw new RingspunError('option-invalid', reason, { option: 'encoding' })
  }
}

function markedEncoding(bytes: Buffer): string | undefined {
  return byteOrderMarks.find(([mark]) => bytes.toString('hex', 0, 3).startsWith(mark))?.[1]
}

/** Decodes a whole file by its byte order mark, and otherwise as UTF-8. Invalid bytes become U+FFFD. */
export function decodeText(bytes: Buffer): string {
  return new TextDecoder(markedEncoding(bytes)).decode(bytes)
}
