// The encoding of the keys in a page of a listing. Each key is written as its length followed by its bytes,
// without the bucket prefix.

import { latin1Slice, Malformed, viewOf, Writer } from '../../base/bytes.js'

/** For keys shorter than this, a loop copies faster than a native call. */
const shortKey = 24

/** Appends the key that lies in `bytes` from `start` to `end`. */
export function appendKey(writer: Writer, bytes: Buffer, start: number, end: number): void {
  const length = end - start
  writer.varint(length)
  writer.reserve(length)
  const { bytes: target, length: at } = writer
  if (length < shortKey) for (let i = 0; i < length; i++) target[at + i] = bytes[start + i] as number
  else bytes.copy(target, at, start, end)
  writer.length = at + length
}

/** Encodes a list of keys given as binary strings. */
export function listOf(keys: readonly string[]): Buffer {
  const writer = new Writer()
  for (const key of keys) {
    writer.varint(key.length)
    writer.latin1(key)
  }
  return writer.copy()
}

/**
 * The maximum size of an ArrayBuffer shared by several keys. An application that holds on to one key retains
 * no more than this.
 */
const sharedBytesMax = 4096

/** Decodes the keys into Buffers that do not refer to `list`. */
export function keysIn(list: Uint8Array): Buffer[] {
  const keys: Buffer[] = []
  for (let start = 0; start < list.length;) {
    const end = endOfGroup(list, start)
    const group = new Uint8Array(list.subarray(start, end))
    for (let at = 0; at < group.length;) {
      const key = findKey(group, at)
      keys.push(viewOf(group, key.start, key.end))
      at = key.end
    }
    start = end
  }
  return keys
}

/** Decodes the keys as binary strings. */
export function textsIn(list: Uint8Array): string[] {
  const bytes = viewOf(list, 0, list.length)
  const texts: string[] = []
  for (let at = 0; at < list.length;) {
    const { start, end } = findKey(list, at)
    texts.push(latin1Slice(bytes, start, end))
    at = end
  }
  return texts
}

/** Returns the end of a group of whole keys that fit in `sharedBytesMax`, or of a single longer key. */
function endOfGroup(list: Uint8Array, start: number): number {
  let end = findKey(list, start).end
  while (end < list.length) {
    const next = findKey(list, end).end
    if (next - start > sharedBytesMax) break
    end = next
  }
  return end
}

const found = { start: 0, end: 0 }

/** Returns the start and end of the key at `at`. The result is valid until the next call. */
function findKey(list: Uint8Array, at: number): { readonly start: number; readonly end: number } {
  let length = 0
  let start = at
  for (let shift = 0; ; shift += 7) {
    const byte = list[start++]
    if (byte === undefined || shift > 21) throw new Malformed('incomplete key list')
    length |= (byte & 0x7f) << shift
    if (byte < 0x80) break
  }
  found.start = start
  found.end = start + length
  if (found.end > list.length) throw new Malformed('incomplete key list')
  return found
}
