// Acknowledgements that are packed into one frame arrive individually and in order. Other messages are sent
// unpacked, as are acknowledgements between partitions or from hinted handoff. A new incarnation never gets
// the acknowledgements meant for the old one, even when both are sent in one turn.

import fc from 'fast-check'
import { expect, test } from 'vitest'
import { Malformed, Writer } from '../../../dist/base/bytes.js'
import { singleAddress, vnodeAddress } from '../../../dist/core/protocol/address.js'
import { Acknowledgements, decodeMessage, encodeEnvelope } from '../../../dist/core/protocol/codec.js'
import type { Envelope } from '../../../dist/core/protocol/envelope.js'
import { replicatedMessage } from '../../../dist/core/protocol/replicated-codec.js'
import type { Level } from '../../../dist/core/protocol/write.js'
import { createRing } from '../../../dist/core/ring/ring.js'
import { StatusTable } from '../../../dist/runtime/shared/status-table.js'
import { createSharedState } from '../../../dist/runtime/threads/shared-state.js'
import { Transport } from '../../../dist/runtime/threads/transport.js'
import { anyEnvelope } from './arbitrary.js'

const requests = fc.integer({ min: 1, max: 0xffff_ffff })
const level = fc.constantFrom<Level>('memory', 'os', 'disk')
const partitions = fc.integer({ min: 0, max: 255 })
const acknowledgement = fc.oneof(
  fc
    .record({ partition: partitions, request: requests, level })
    .map(({ partition, request, level }) => acknowledged(partition, request, level)),
  fc
    .record({
      partition: partitions,
      request: requests,
      level,
      existed: fc.boolean(),
      overtaken: fc.boolean(),
      mayBeDisplaced: fc.boolean(),
    })
    .map(({ partition, request, level, existed, overtaken, mayBeDisplaced }) => {
      const [to, from] = [singleAddress('gateway', 2), vnodeAddress(1, partition)]
      return {
        to,
        from,
        request,
        deadline: 0,
        message: replicatedMessage(level, existed, overtaken, mayBeDisplaced),
      }
    }),
)

function acknowledged(partition: number, request: number, level: Level): Envelope {
  const [to, from] = [vnodeAddress(2, partition), vnodeAddress(1, partition)]
  return { to, from, request, deadline: 0, message: { type: 'replicated', level } }
}

function decoded(bytes: Uint8Array): Envelope[] {
  const found: Envelope[] = []
  decodeMessage(Buffer.from(bytes), 0, bytes.length, (envelope) => found.push(envelope))
  return found
}

test('acknowledgements are unpacked as they were packed, in order', () => {
  const all = new Acknowledgements()
  fc.assert(
    fc.property(fc.array(acknowledgement, { minLength: 1, maxLength: 300 }), (envelopes) => {
      for (const envelope of envelopes) {
        expect(Acknowledgements.accepts(envelope)).toBe(true)
        all.add(envelope)
      }
      expect(all.count).toBe(envelopes.length)
      expect(decoded(all.drain())).toEqual(envelopes)
      expect(all.count).toBe(0)
    }),
  )
})

test('only plain acknowledgements are packed, and any envelope can be decoded on its own', () => {
  fc.assert(
    fc.property(anyEnvelope, (envelope) => {
      const { message, to, from, deadline } = envelope
      const isOne = message.type === 'replicated' && from.kind === 'vnode' && deadline === 0
      const isNamed = to.kind === 'gateway' || (to.kind === 'vnode' && to.partition === from.partition)
      const taken = isOne && isNamed
      expect(Acknowledgements.accepts(envelope)).toBe(taken)
      const writer = new Writer(16)
      encodeEnvelope(writer, envelope)
      const [read, ...more] = decoded(writer.copy())
      expect(more).toEqual([])
      expect(read?.message.type).toBe(message.type)
      expect(read?.request).toBe(envelope.request)
    }),
  )
})

test('an acknowledgement between partitions, or to or from hinted handoff, is not packed', () => {
  const message = { type: 'replicated', level: 'memory' } as const
  const rest = { request: 1, deadline: 0, message }
  expect(Acknowledgements.accepts({ to: vnodeAddress(2, 1), from: vnodeAddress(1, 2), ...rest })).toBe(false)
  expect(
    Acknowledgements.accepts({ to: vnodeAddress(2, 1), from: singleAddress('hinted-handoff', 1), ...rest }),
  ).toBe(false)
  expect(
    Acknowledgements.accepts({ to: singleAddress('hinted-handoff', 2), from: vnodeAddress(1, 1), ...rest }),
  ).toBe(false)
})

test('corrupt bytes either decode or throw Malformed', () => {
  fc.assert(
    fc.property(fc.uint8Array({ maxLength: 60 }), (bytes) => {
      try {
        decoded(Uint8Array.from([7, ...bytes]))
      } catch (error) {
        expect(error).toBeInstanceOf(Malformed)
      }
    }),
  )
})

test('when a node restarts between two acknowledgements of a turn, each incarnation gets only its own', () => {
  const ring = createRing({
    epoch: 1,
    partitions: 4,
    copies: 2,
    nodes: [1, 2],
    hash: 'halfsip',
    seed: [1, 2],
  })
  const shared = createSharedState(ring, 4 * 1024 * 1024)
  const status = new StatusTable(shared.status, shared.counters)
  const one = new Transport(shared, 1, status.startIncarnation(1), 1024 * 1024)
  const early = new Transport(shared, 2, status.startIncarnation(2), 1024 * 1024)
  const heard = (transport: Transport) => {
    const found: number[] = []
    transport.gather(({ request }) => found.push(request))
    return found
  }
  expect(one.post(acknowledged(0, 1, 'disk'))).toBe('sent')
  expect(one.post(acknowledged(3, 2, 'os'))).toBe('sent')
  one.publish()
  expect(heard(early)).toEqual([1, 2])
  one.post(acknowledged(0, 3, 'disk'))
  status.fence(2, status.startCount(2))
  expect(one.post(acknowledged(0, 4, 'disk'))).toBe('dead')
  const late = new Transport(shared, 2, status.startIncarnation(2), 1024 * 1024)
  one.post(acknowledged(1, 5, 'memory'))
  one.publish()
  expect(heard(late)).toEqual([5])
  expect(late.malformed).toBe(0)
})
