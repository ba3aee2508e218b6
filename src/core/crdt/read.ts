// Reads parts of a CRDT value: a counter's number, a single field, or all names. A field is found without
// decoding the others.

import { copyBytes, float64At, Reader } from '../../base/bytes.js'
import { numberIn, resultBase } from './counter.js'
import { type Field, fieldIn } from './map.js'
import { readNamed, skipBefore, skipItems } from './seek.js'
import {
  countItems,
  type DataType,
  dataTypes,
  decodeTyped,
  type Item,
  kinds,
  readHead,
  skipRest,
} from './typed-value.js'

export function numberOfCounter(bytes: Uint8Array): bigint {
  return numberIn(decodeTyped(bytes).items) ?? 0n
}

/** Returns a copy of a field, or undefined if the map does not have it. `name` has one character per byte. */
export function fieldOf(bytes: Uint8Array, name: string): Field | undefined {
  const items = itemsNamed(bytes, name)
  const field = items.length === 0 ? undefined : fieldIn(items)
  return field?.type === 'value' ? { ...field, bytes: copyBytes(field.bytes) } : field
}

export function hasName(bytes: Uint8Array, name: string): boolean {
  return itemsNamed(bytes, name).length > 0
}

function itemsNamed(bytes: Uint8Array, name: string): Item[] {
  const reader = new Reader(bytes)
  readHead(reader)
  const count = countItems(reader)
  return readNamed(reader, count - skipBefore(reader, count, name), name)
}

/** Returns the number of fields of a map, or of members of a set. */
export function countNames(type: DataType, bytes: Uint8Array): number {
  const reader = new Reader(bytes)
  const { seen } = readHead(reader)
  const count = countItems(reader)
  // A member has one item for each node that has added it.
  if (type === dataTypes.set && seen.length === 1) return count
  let names = 0
  for (let left = count, previous = -1; left > 0; left--) {
    const { at } = reader
    const end = reader.varint() + reader.at
    // Neighbors tend to differ in their last byte. The length is compared along with the name.
    let last = end - 1
    while (previous >= 0 && last >= at && bytes[last] === bytes[previous + last - at]) last--
    if (last >= at) names++
    previous = at
    reader.at = at
    skipItems(reader, 1)
  }
  return names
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

/** Returns the size of the stored results of a map's additions, which do not count toward its limit. */
export function resultBytes(bytes: Uint8Array): number {
  const reader = new Reader(bytes)
  readHead(reader)
  let size = 0
  for (let left = countItems(reader); left > 0; left--) {
    const { at } = reader
    reader.skip(reader.varint())
    const kind = bytes[reader.at]
    skipRest(reader)
    // The base is an item's last field. Decoding the items of a full map would take several times longer.
    if (kind === kinds.once && float64At(bytes, reader.at - 8) === resultBase) size += reader.at - at
  }
  return size
}
