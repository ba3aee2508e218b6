// Validates the `indexes` option of a bucket, which maps index names to the fields by which a range is
// sorted.

import { RingspunError } from '../../base/errors.js'
import { limits } from '../../base/limits.js'
import type { DeclaredIndexes } from '../../core/protocol/range.js'
import type { BucketProperties } from '../api/api.js'
import { isPlainObject } from './call-arguments.js'
import { describe } from './keys.js'

export type Indexes = NonNullable<BucketProperties['indexes']>

const nameForm = /^[A-Za-z0-9_.:-]{1,64}$/
/** The maximum length of a field's path, such as `address.city`, in bytes. */
const fieldBytesMax = 256

function refuse(reason: string): never {
  throw new RingspunError('option-invalid', reason, { option: 'indexes' })
}

/** Validates the indexes, and returns a frozen copy. */
export function checkIndexes(indexes: unknown): Indexes {
  if (!isPlainObject(indexes)) refuse(`indexes must be an object, got ${describe(indexes)}`)
  const names = Object.keys(indexes)
  if (names.length > limits.indexesMax)
    refuse(`a bucket can have at most ${limits.indexesMax} indexes, got ${names.length}`)
  const checked = Object.entries(indexes).map(([name, fields]) => {
    if (!nameForm.test(name))
      refuse(`the name of an index must be 1 to 64 characters of A-Z a-z 0-9 _ . : -, got ${describe(name)}`)
    return [name, checkFields(name, fields)] as const
  })
  return Object.freeze(Object.fromEntries(checked))
}

function checkFields(name: string, fields: unknown): readonly string[] {
  const max = limits.indexFieldsMax
  const isField = (field: unknown) =>
    typeof field === 'string' &&
    field.split('.').every((part) => part !== '') &&
    Buffer.byteLength(field) <= fieldBytesMax
  if (Array.isArray(fields) && fields.length >= 1 && fields.length <= max && fields.every(isField))
    return Object.freeze([...(fields as string[])])
  return refuse(
    `index ${name} must be a list of 1 to ${max} fields, such as ['customer', 'address.city'], got ${describe(fields)}`,
  )
}

/** Refuses indexes on a bucket with siblings. */
export function checkIndexed(
  indexes: Indexes,
  conflicts: BucketProperties['conflicts'],
): Pick<BucketProperties, 'indexes'> {
  if (conflicts === 'last-write-wins' || Object.keys(indexes).length === 0) return { indexes }
  return refuse(
    "indexes need one value per key, but the bucket keeps siblings: make it exact, pass conflicts: 'last-write-wins' along with indexes, or remove them with indexes: {}",
  )
}

/** Returns the fields of every index of these buckets, for the nodes. */
export function declaredIndexes(
  buckets: readonly (readonly [string, Partial<BucketProperties>])[],
): DeclaredIndexes {
  return buckets.flatMap(([name, { indexes = {} }]) =>
    Object.values(indexes).map((fields) => [name, fields] as const),
  )
}

export function areSameIndexes(a: Indexes | undefined, b: Indexes | undefined): boolean {
  return JSON.stringify(a ?? {}) === JSON.stringify(b ?? {})
}
