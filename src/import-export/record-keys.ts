// Builds the key of an imported record from one or several of its fields.
//
// Invariant: records whose key fields differ in their text get different keys.

import { describe } from '../client/arguments/keys.js'
import { isObject, type Json, markerOf, refuse } from './json-values.js'

export type Fields = Record<string, unknown>

/** Splits `--key a,b` into its fields, unless the record has a field with that whole name. */
export function keyFields(key: string, isFieldName: boolean): readonly string[] {
  return isFieldName || !key.includes(',') ? [key] : key.split(',').map((name) => name.trim())
}

/** Joins the parts with colons. The last part needs no escapes, since all keys have equally many parts. */
export function joinKey(parts: readonly string[]): string {
  if (parts.every((part) => part === '')) return ''
  return parts.map((part, at) => (at < parts.length - 1 ? part.replace(/[\\:]/g, '\\$&') : part)).join(':')
}

/** Finds a property by its name, or else by a path such as `user.id`. */
export function findField(
  record: unknown,
  path: string,
): { readonly parent: Fields; readonly name: string } | undefined {
  if (!isObject(record as Json)) return undefined
  const parent = record as Fields
  if (Object.hasOwn(parent, path)) return { parent, name: path }
  const dot = path.indexOf('.')
  const first = path.slice(0, dot)
  return dot >= 0 && Object.hasOwn(parent, first) ? findField(parent[first], path.slice(dot + 1)) : undefined
}

const mongoWrappers = [
  '$oid',
  '$uuid',
  '$date',
  '$numberInt',
  '$numberLong',
  '$numberDouble',
  '$numberDecimal',
]

/** Removes the wrappers that MongoDB's Extended JSON puts around scalars, such as `{"$oid":"..."}`. */
export function unwrapped(value: unknown): unknown {
  const marker = markerOf(value as Json) ?? ''
  if (!mongoWrappers.includes(marker)) return value
  const content = unwrapped((value as Fields)[marker])
  return marker === '$date' && typeof content === 'string' && /^-?\d+$/.test(content)
    ? Number(content)
    : content
}

/** Returns the parts of the key of a JSON record. Throws `import-invalid`. */
export function keyPartsIn(record: unknown, key: string): readonly string[] {
  if (!isObject(record as Json)) return refuse(`expected an object, got ${describe(record)}`)
  return keyFields(key, Object.hasOwn(record as Fields, key)).map((path) => keyPart(record, path))
}

function keyPart(record: unknown, path: string): string {
  const field = findField(record, path) ?? refuse(`the object has no property ${describe(path)}`)
  const part = unwrapped(field.parent[field.name])
  if (typeof part === 'string' || typeof part === 'bigint' || Number.isSafeInteger(part)) return String(part)
  const [inner] = isObject(part as Json) ? Object.keys(part as Fields) : []
  const remedy =
    inner === undefined ? '' : `: name a nested property, such as ${describe(`${path}.${inner}`)}`
  return refuse(`the key ${describe(path)} must be a string or an integer, got ${describe(part)}${remedy}`)
}

const examplesMax = 5

/** Finds composite keys with an empty part. They are valid, but usually come from the layout of a sheet. */
export class EmptyKeyParts {
  private count = 0
  private readonly examples: string[] = []

  add(parts: readonly string[], place: string): void {
    if (parts.length === 1 || parts.every((part) => part.trim() !== '')) return
    if (++this.count <= examplesMax) this.examples.push(`${describe(joinKey(parts))} on ${place}`)
  }

  get warnings(): string[] {
    const { count, examples } = this
    if (count === 0) return []
    const keys = count === 1 ? '1 key has' : `${count.toLocaleString('en-US')} keys have`
    const list = `${examples.join(', ')}${count > examplesMax ? ', ...' : ''}`
    return [`Warning: ${keys} an empty part, perhaps from merged cells or a row of totals: ${list}`]
  }
}
