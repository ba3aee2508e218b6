// The encoding of envelopes. Decoding returns the envelope that was encoded, for every message that travels
// between threads. Corrupt bytes yield `Malformed` or another envelope, never another exception, and allocate
// no more memory than their length justifies.

import fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { Malformed, Writer } from '../../../dist/base/bytes.js'
import { decodeEnvelope, encodeEnvelope } from '../../../dist/core/protocol/codec.js'
import type { Envelope } from '../../../dist/core/protocol/envelope.js'
import { crossThreadTypes } from '../../../dist/core/protocol/roles.js'
import { runs } from '../../support/runs.js'
import { anyEnvelope, envelopeOf, messageTypes } from './arbitrary.js'

function encoded(envelope: Envelope): Buffer {
  const writer = new Writer(16)
  encodeEnvelope(writer, envelope)
  return writer.copy()
}

function decodedOrMalformed(bytes: Buffer): Envelope | Malformed {
  try {
    return decodeEnvelope(bytes, 0, bytes.length)
  } catch (error) {
    if (error instanceof Malformed) return error
    throw error
  }
}

/**
 * Normalizes a value for comparison. fast-check records and MessagePack maps have different prototypes, and
 * typed arrays are decoded as Buffers.
 */
function comparable(value: unknown): unknown {
  if (value instanceof Uint8Array) return `bytes ${Buffer.from(value).toString('hex')}`
  if (value instanceof Uint16Array) return `words ${[...value].join(' ')}`
  if (Array.isArray(value)) return value.map(comparable)
  if (typeof value !== 'object' || value === null) return value
  const fields = Object.entries(value).filter(([, field]) => field !== undefined)
  return Object.fromEntries(fields.map(([name, field]) => [name, comparable(field)]))
}

it('every message that travels between threads has a generator in arbitrary.ts', () => {
  expect([...messageTypes].sort()).toEqual([...crossThreadTypes].sort())
})

describe('a message survives an encoding round trip', () => {
  it.each(messageTypes)('%s', (type) => {
    fc.assert(
      fc.property(envelopeOf(type), (envelope) => {
        expect(comparable(decodedOrMalformed(encoded(envelope)))).toEqual(comparable(envelope))
      }),
      { numRuns: 60 },
    )
  })

  it('from the middle of a buffer, and its addresses are the interned objects', () => {
    fc.assert(
      fc.property(anyEnvelope, fc.nat(40), (envelope, before) => {
        const bytes = encoded(envelope)
        const around = Buffer.concat([Buffer.alloc(before, 0xaa), bytes, Buffer.alloc(9, 0xbb)])
        const back = decodeEnvelope(around, before, before + bytes.length)
        expect(comparable(back)).toEqual(comparable(envelope))
        expect(back.to).toBe(envelope.to)
        expect(back.from).toBe(envelope.from)
      }),
    )
  })
})

describe('corrupt bytes', () => {
  const known = new Set<string>(messageTypes)

  function expectHarmless(bytes: Buffer): void {
    const result = decodedOrMalformed(bytes)
    if (result instanceof Malformed) return
    expect(known.has(result.message.type), `a message of type ${result.message.type}`).toBe(true)
  }

  it('that are truncated anywhere are malformed or decode to a known message type', () => {
    fc.assert(
      fc.property(
        anyEnvelope,
        fc.double({ min: 0, max: 1, maxExcluded: true, noNaN: true }),
        (envelope, part) => {
          const bytes = encoded(envelope)
          expectHarmless(bytes.subarray(0, Math.floor(bytes.length * part)))
        },
      ),
      { numRuns: runs(1_000) },
    )
  })

  it('with a few changes are malformed or decode to a known message type', () => {
    const change = fc.tuple(fc.double({ min: 0, max: 1, maxExcluded: true, noNaN: true }), fc.nat(255))
    fc.assert(
      fc.property(anyEnvelope, fc.array(change, { minLength: 1, maxLength: 4 }), (envelope, changes) => {
        const bytes = encoded(envelope)
        for (const [where, what] of changes) bytes[Math.floor(where * bytes.length)] = what
        expectHarmless(bytes)
      }),
      { numRuns: runs(3_000) },
    )
  })

  it('that are random noise are malformed or decode to a known message type', () => {
    fc.assert(
      fc.property(fc.uint8Array({ maxLength: 120 }), fc.nat(7), (noise, code) => {
        const bytes = Buffer.from(noise)
        if (bytes.length > 0) bytes[0] = code
        expectHarmless(bytes)
      }),
      { numRuns: runs(3_000) },
    )
  })

  it('that declare a huge length allocate no memory for it', () => {
    const header = encoded({ ...sample, message: { type: 'probe' } }).subarray(0, 20)
    // MessagePack's arrays, maps, strings, binaries and extensions with a 32-bit length, and no data after
    // it.
    for (const tag of [0xdd, 0xdf, 0xdb, 0xc6, 0xc9]) {
      for (const length of [
        [0x01, 0xc9, 0xc3, 0x80],
        [0x7f, 0xff, 0xff, 0xff],
        [0xff, 0xff, 0xff, 0xff],
      ]) {
        const before = process.memoryUsage()
        expect(decodedOrMalformed(Buffer.from([...header, tag, ...length]))).toBeInstanceOf(Malformed)
        const after = process.memoryUsage()
        const grown = after.heapTotal + after.external - before.heapTotal - before.external
        expect(grown, `tag ${tag.toString(16)}`).toBeLessThan(32 * 1024 * 1024)
      }
    }
  })
})

const sample = fc.sample(envelopeOf('probe'), { numRuns: 1, seed: 1 })[0] as Envelope
