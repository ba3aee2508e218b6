// Converts counters, maps and sets to the plain data that `get` returns for their keys.

import type { Millis } from '../../base/units.js'
import type { Field } from '../../core/crdt/map.js'
import { fieldsOf, namesOf, numberOfCounter } from '../../core/crdt/read.js'
import { type DataType, dataTypes } from '../../core/crdt/typed-value.js'
import { isLater } from '../../core/versions/merge.js'
import type { StoredObject } from '../../core/versions/object.js'
import { liveSiblings } from '../../core/versions/read.js'
import { wall } from '../../runtime/threads/clock.js'
import { pace } from '../requests/pace.js'
import { decodeValue, isRaw } from '../values/codec.js'
import type { DecodeMemo } from '../values/memo.js'

/** Returns the live values of an object, with the most recently written last. */
export function plainValues(
  object: StoredObject,
  codec: 'auto' | 'bytes',
  owned: boolean,
  memo: DecodeMemo,
  hash: number | undefined,
  asOf?: Millis,
): unknown[] {
  let live = liveSiblings(object, asOf ?? wall())
  if (live.length > 1) live = [...live].sort((a, b) => (isLater(a, b) ? 1 : -1))
  return live.map((sibling, at) => {
    const { type, value, encoding, stamp } = sibling
    pace.charge(value.length)
    if (type !== undefined) return plainValue(type, value, codec)
    if (hash === undefined || isRaw(encoding, codec)) return decodeValue(sibling, codec, owned)
    return memo.decode(value, 0, value.length, encoding, hash + at, stamp)
  })
}

/**
 * Converts a counter, map or set to plain data. With the codec 'bytes', numbers become the bytes of their
 * decimal form, and members stay bytes.
 */
export function plainValue(type: DataType, value: Uint8Array, codec: 'auto' | 'bytes'): unknown {
  if (type === dataTypes.counter) return givenNumber(numberOfCounter(value), codec)
  if (type === dataTypes.set) return plainMembers(namesOf(value), codec)
  // `fromEntries` defines a field named __proto__ like any other.
  return Object.fromEntries(fieldsOf(value).map(([name, field]) => [textOf(name), plainField(field, codec)]))
}

export function plainField(field: Field, codec: 'auto' | 'bytes'): unknown {
  if (field.type === 'number') return givenNumber(field.number, codec)
  if (field.type === 'set') return plainMembers(field.members, codec)
  return decodeValue({ value: field.bytes, encoding: field.codec }, codec)
}

function givenNumber(number: bigint, codec: 'auto' | 'bytes'): unknown {
  if (codec === 'bytes') return Buffer.from(number.toString())
  const rounded = Number(number)
  return Number.isSafeInteger(rounded) ? rounded : number
}

function plainMembers(members: readonly string[], codec: 'auto' | 'bytes'): unknown[] {
  return members.map((member) => (codec === 'bytes' ? Buffer.from(member, 'latin1') : textOf(member)))
}

/** Decodes a binary string (one character per byte) as UTF-8. */
export function textOf(name: string): string {
  return Buffer.from(name, 'latin1').toString()
}
