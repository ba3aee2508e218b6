// Fuzzes the decoder of the redo log. It must return the changes that were written, or throw `Malformed`
// before it visits any of them.

import { crc32 } from 'node:zlib'
import fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { Malformed } from '../../dist/base/bytes.js'
import type { Key } from '../../dist/base/units.js'
import { RecordEncoder } from '../../dist/runtime/commit/record-encoder.js'
import { readRedo } from '../../dist/storage/redo-log/redo-record.js'
import { runs } from '../support/runs.js'
import { mutated } from './mutations.js'

type Record = readonly [kind: 'object' | 'settled', key: string, hash: number, value: string]

/** Returns undefined for a Malformed row, and checks that none of its changes was visited. */
function read(row: Uint8Array): Record[] | undefined {
  const records: Record[] = []
  try {
    readRedo(row, {
      object: (key, hash, value) =>
        void records.unshift(['object', key, hash, Buffer.from(value).toString('latin1')]),
      settled: (key) => void records.unshift(['settled', key, 0, '']),
    })
  } catch (error) {
    expect(error).toBeInstanceOf(Malformed)
    expect(records).toEqual([])
    return undefined
  }
  return records
}

const bytes = (maxLength: number) =>
  fc.uint8Array({ maxLength }).map((each) => Buffer.from(each).toString('latin1'))
const record: fc.Arbitrary<Record> = fc.oneof(
  fc.tuple(fc.constant('object' as const), bytes(60), fc.nat(0xffff_ffff), bytes(300)),
  fc.tuple(fc.constant('settled' as const), bytes(60), fc.constant(0), fc.constant('')),
)
const records = fc.array(record, { minLength: 1, maxLength: 30 })

function rowOf(of: readonly Record[]): Buffer {
  const log = new RecordEncoder()
  for (const [kind, key, hash, value] of of) {
    if (kind === 'object') log.object(key as Key, hash, Buffer.from(value, 'latin1'))
    else log.deleted(key as Key)
  }
  return Buffer.from(log.take() as Uint8Array)
}

function sealed(body: Uint8Array): Buffer {
  const seal = Buffer.alloc(4)
  seal.writeUInt32LE(crc32(body))
  return Buffer.concat([body, seal])
}

describe('a row of the redo log', () => {
  it('survives a round trip', () => {
    fc.assert(
      fc.property(records, (of) => void expect(read(rowOf(of))).toEqual(of)),
      { numRuns: runs(300) },
    )
  })

  it('is Malformed when mutated', () => {
    const rows = fc.sample(records, { numRuns: 20, seed: 3 }).map(rowOf)
    fc.assert(
      fc.property(mutated(rows), (row) => {
        fc.pre(!rows.some((each) => each.equals(row)))
        // The only other valid result of a truncation is the empty row, which has no records.
        fc.pre(row.some((byte) => byte !== 0))
        expect(read(row)).toBeUndefined()
      }),
      { numRuns: runs(3_000) },
    )
  })

  it('that is mutated but has a valid checksum decodes completely or not at all', () => {
    const bodies = fc
      .sample(records, { numRuns: 20, seed: 4 })
      .map(rowOf)
      .map((row) => row.subarray(0, -4))
    let malformed = 0
    fc.assert(
      fc.property(mutated(bodies), (body) => {
        if (read(sealed(body)) === undefined) malformed++
      }),
      { numRuns: runs(3_000) },
    )
    expect(malformed).toBeGreaterThan(runs(500))
  })

  it('of random bytes with a valid checksum decodes or is Malformed', () => {
    fc.assert(
      fc.property(fc.uint8Array({ maxLength: 200 }), (body) => void read(sealed(body))),
      { numRuns: runs(3_000) },
    )
  })
})
