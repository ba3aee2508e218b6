// Reads parts of a value of a data type: its number, a field, its names. A field is found without decoding the others.

import { Reader } from '../../base/bytes.js'
import { numberIn } from './counter.js'
import { type Field, fieldIn } from './map.js'
import { countItems, decodeTyped, type Item, readHead, readItem, skipRest } from './typed-value.js'

export function numberOfCounter(bytes: Uint8Array): bigint {
  return numberIn(decodeTyped(bytes).items) ?? 0n
}

/** Undefined for a field that the map does not have. `name`: one character a byte. */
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

/** Reads a name. True when it is this one. */
function isNext(reader: Reader, name: string): boolean {
  const length = reader.varint()
  const { at, bytes } = reader
  reader.skip(length)
  if (length !== name.length) return false
  for (let i = 0; i < length; i++) if (bytes[at + i] !== name.charCodeAt(i)) return false
  return true
}

/** All fields of a map, by name, in the order of their bytes. */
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

/** The names of all fields, or all members of a set, in the order of their bytes. */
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
