// The client adds a checksum to each value (CRC-32, seeded with the hash of the key). The coordinator refuses
// a value that changed in transit before it stores anything, so no replica has a trace of it.

import { describe, expect, it } from 'vitest'
import type { Put } from '../../../dist/core/protocol/write.js'
import {
  answerOf,
  askVnode,
  expectNoTrace,
  keyLedBy,
  startLedWorld,
  startWorld,
  valuesAtEach,
} from '../../lab/sim/helpers.js'

describe('a put that is corrupted in transit', () => {
  const damages: readonly (readonly [string, (put: Put) => Put])[] = [
    ['in one bit of its value', (put) => ({ ...put, value: flipped(put.value) })],
    ['by losing its last byte', (put) => ({ ...put, value: put.value.subarray(1) })],
    ['in its checksum', (put) => ({ ...put, checksum: put.checksum ^ 1 })],
    ['in the hash of its key', (put) => ({ ...put, hash: put.hash ^ 1 })],
  ]

  it.each(damages)('%s is refused, and no replica stores any of it', (_how, damage) => {
    // Build the request in another world, so that this world never receives the original.
    const elsewhere = startWorld({ seed: 16, nodes: 3 })
    const key = keyLedBy(elsewhere, 1)
    const whole = elsewhere.client.put(key, 'a value', { w: 2, dw: 1 }).message as Put

    const world = startWorld({ seed: 16, nodes: 3 })
    const refusal = { type: 'put-failed', code: 'value-invalid' }
    expect(askVnode(world, 1, key, damage(whole))).toMatchObject(refusal)
    expectNoTrace(world, key)
    expect(askVnode(world, 1, key, whole)).toMatchObject({ type: 'put-answered' })
    expect(valuesAtEach(world, key, 1)).toEqual([['a value']])
  })

  it('is also refused if the caller changes the value before it is sent, with or without a coordinator', () => {
    for (const start of [startWorld, startLedWorld]) {
      const world = start({ seed: 17, nodes: 3 })
      const options = { w: 2, dw: 1, conflicts: 'last-write-wins' } as const
      const request = world.client.put('k', 'a value', options)
      const { value } = request.message as Put
      value[3] = (value[3] as number) ^ 0x10
      expect(answerOf(world, request)).toMatchObject({ type: 'put-failed', code: 'value-invalid' })
      expectNoTrace(world, 'k')
    }
  })
})

function flipped(value: Uint8Array): Uint8Array {
  const copy = Uint8Array.from(value)
  copy[3] = (copy[3] as number) ^ 0x10
  return copy
}
