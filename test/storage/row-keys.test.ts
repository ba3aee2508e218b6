// Row keys: each partition is one range, and so is each bucket within it.

import fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import type { Key } from '../../dist/base/units.js'
import { metaRow } from '../../dist/storage/meta.js'
import {
  isObjectRow,
  keyOfRow,
  objectRow,
  partitionBounds,
  partitionOfRow,
} from '../../dist/storage/row-keys.js'
import type { RowKey } from '../../dist/storage/store.js'

const partitions = fc.oneof(fc.constantFrom(0, 1, 255, 256, 0xfffe, 0xffff), fc.nat(0xffff))
const buckets = fc.constantFrom('a', 'ab', 'a.b', 'a-b', 'b', 'Z', 'a:')
const bytes = fc.string({
  unit: fc.integer({ min: 0, max: 255 }).map((code) => String.fromCharCode(code)),
  minLength: 1,
})
const keys = fc.tuple(buckets, bytes).map(([bucket, key]) => `${bucket}\0${key}` as Key)

function isWithin(
  row: RowKey,
  { after, before }: { readonly after: RowKey; readonly before: RowKey },
): boolean {
  return after < row && row < before
}

describe('the row of an object', () => {
  it('encodes its partition and key', () => {
    fc.assert(
      fc.property(partitions, keys, (partition, key) => {
        const row = objectRow(partition, key)
        expect(isObjectRow(row)).toBe(true)
        expect(partitionOfRow(row)).toBe(partition)
        expect(keyOfRow(row)).toBe(key)
      }),
    )
  })

  it('lies within its partition, and within no other', () => {
    fc.assert(
      fc.property(partitions, keys, partitions, (partition, key, otherPartition) => {
        const row = objectRow(partition, key)
        expect(isWithin(row, partitionBounds(otherPartition))).toBe(partition === otherPartition)
      }),
    )
  })
})

describe('the meta row', () => {
  it('sorts before every object, and does not count as one', () => {
    expect(isObjectRow(metaRow)).toBe(false)
    expect(metaRow < partitionBounds(0).after).toBe(true)
  })
})
