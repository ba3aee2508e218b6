// Finds names in an encoded map or set (typed-value.ts) without decoding the other items. Items have no
// index, so a search steps over each one, but it reads only their lengths.

import { Reader } from '../../base/bytes.js'
import type { Draft } from './draft.js'
import { countItems, type Item, type ItemChunk, kinds, readHead, readItem, skipRest } from './typed-value.js'

/** A search compares one name in this many, and then each name of the last stride. */
const stride = 32
/** The kind, the node and the timestamp of an item. */
const eventBytes = 10

/** Moves the reader past `count` items. */
export function skipItems(reader: Reader, count: number): void {
  const { bytes } = reader
  let { at } = reader
  for (let left = count; left > 0; left--) {
    const nameBytes = bytes[at] as number
    const kindAt = at + 1 + nameBytes
    const restBytes = bytes[kindAt + eventBytes] as number
    // Most items are a member or a value, with two lengths of one byte each.
    if (nameBytes < 0x80 && restBytes < 0x80 && (bytes[kindAt] as number) <= kinds.value) {
      at = kindAt + eventBytes + 1 + restBytes
      continue
    }
    reader.skip(at - reader.at)
    reader.skip(reader.varint())
    skipRest(reader)
    at = reader.at
  }
  reader.skip(at - reader.at)
}

/** Skips those of the reader's `left` items whose names sort before `name`, and returns their number. */
export function skipBefore(reader: Reader, left: number, name: string): number {
  let skipped = 0
  for (; skipped + stride < left && compareNext(reader, name) < 0; skipped += stride) {
    const { at } = reader
    skipItems(reader, stride)
    if (compareNext(reader, name) < 0) continue
    reader.at = at
    break
  }
  for (; skipped < left && compareNext(reader, name) < 0; skipped++) skipItems(reader, 1)
  return skipped
}

/** Reads those of the reader's next `left` items that have this name. */
export function readNamed(reader: Reader, left: number, name: string): Item[] {
  const items: Item[] = []
  while (items.length < left && compareNext(reader, name) === 0) items.push(readItem(reader))
  return items
}

/** Compares the next item's name with `name`, without advancing the reader. */
function compareNext(reader: Reader, name: string): number {
  const { at } = reader
  const length = reader.varint()
  const begin = reader.at
  reader.at = at
  const { bytes } = reader
  const shorter = Math.min(length, name.length)
  for (let i = 0; i < shorter; i++) {
    const difference = (bytes[begin + i] as number) - name.charCodeAt(i)
    if (difference !== 0) return difference
  }
  return length - name.length
}

/** A value from which the items of a few names were extracted. The other items are still encoded. */
export interface Splice {
  /** The extracted names, in item order. */
  readonly names: readonly string[]
  /** The untouched bytes before each name, and after the last one. */
  readonly chunks: readonly ItemChunk[]
  /** The items of the extracted names. */
  readonly draft: Draft
}

const emptyChunk: ItemChunk = { bytes: new Uint8Array(0), count: 0 }

/** Extracts the items of the wanted names. `bytes` is undefined for a value without items. */
export function extractItems(bytes: Uint8Array | undefined, wanted: readonly string[]): Splice {
  const names = [...new Set(wanted)].sort()
  const draft: Draft = new Map()
  if (bytes === undefined) return { names, chunks: [emptyChunk, ...names.map(() => emptyChunk)], draft }
  const reader = new Reader(bytes)
  readHead(reader)
  const chunks: ItemChunk[] = []
  let left = countItems(reader)
  for (const name of names) {
    const begin = reader.at
    const count = skipBefore(reader, left, name)
    chunks.push({ bytes: bytes.subarray(begin, reader.at), count })
    const items = readNamed(reader, left - count, name)
    if (items.length > 0) draft.set(name, items)
    left -= count + items.length
  }
  chunks.push({ bytes: bytes.subarray(reader.at), count: left })
  return { names, chunks, draft }
}
