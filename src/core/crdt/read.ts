// Reads parts of a CRDT value: a counter's number, a single field, or all names. A field is found without
// decoding the others.

import { Reader } from '../../base/bytes.js'
import { numberIn } from './counter.js'
import { type Field, fieldIn } from './map.js'
import { countItems, decodeTyped, type Item, readHead, readItem, skipRest } from './typed-value.js'

export function numberOfCounter(bytes: Uint8Array): bigint {
  return numberIn(decodeTyped(bytes).items) ?? 0n
}

/** Returns a field, or undefined if the map does not have it. `name` has one character per byte. */
export function fieldOf(bytes: Uint8Array, name: string): Field | undefined {
  const items = itemsNamed(bytes, name)
  return items.length === 0 ? undefined : fieldIn(items)
}

export function hasName(bytes: Uint8Array, name: string): boolean {
  return itemsNamed(bytes, name).length > 0
}

function itemsNamed(bytes: Uint8Array, name: string): Item[] {
  const reader = new Reader(bytes)
  readHead(reader)
  const items: Item[] = []
  for (let left = countItems(reader); left > 0; left--) {
    const { at } = reader
    if (isNext(reader, name)) {
      reader.at = at
      items.push(readItem(reader))
    } else if (items.length > 0) return items
    else skipRest(reader)
  }
  return items
}

/** Consumes the next item's name, and returns whether it equals `name`. */
function isNext(reader: Reader, name: string): boolean {
  const length = reader.varint()
  const { at, bytes } = reader
  reader.skip(length)
  if (length !== name.length) return false
  for (let i = 0; i < length; i++) if (bytes[at + i] !== name.charCodeAt(i)) return false
  return true
}

/** Returns all fields of a map, sorted bytewise by name. */
export function fieldsOf(bytes: Uint8Array): [name: string, field: Field][] {
  const fields: [string, Field][] = []
  const { items } = decodeTyped(bytes)
  let begin = 0
  for (let at = 1; at <= items.length; at++) {
    const { name } = items[begin] as Item
    if (items[at]?.name === name) continue
    fields.push([name, fieldIn(at === begin + 1 ? [items[begin] as Item] : items.slice(begin, at))])
    begin = at
  }
  return fields
}

/** Returns the field names of a map or the members of a set, sorted bytewise. */
export function namesOf(bytes: Uint8Array): string[] {
  const reader = new Reader(bytes)
  readHead(reader)
  const names: string[] = []
  for (let left = countItems(reader); left > 0; left--) {
    const name = reader.latin1(reader.varint())
    if (names.at(-1) !== name) names.push(name)
    skipRest(reader)
  }
  return names
}
