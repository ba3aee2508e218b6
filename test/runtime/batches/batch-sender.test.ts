// A run must mean the same as the envelopes from which it was made.

import fc from 'fast-check'
import { expect, test } from 'vitest'
import { singleAddress, vnodeAddress } from '../../../dist/core/protocol/address.js'
import { refusalOfBatch } from '../../../dist/core/protocol/replication-batch.js'
import { BatchSender, batchCopiesMax } from '../../../dist/runtime/batches/batch-sender.js'
import { splitBatch } from '../../../dist/runtime/batches/split-batch.js'
import { runs } from '../../support/runs.js'

const objects = [10, 11, 3_000].map((bytes) => Buffer.alloc(bytes, bytes))

function envelopeOf({
  node = 2,
  partition = 0,
  request = 1,
  deadline = 0,
  object = 0,
  level = 'disk',
  isGateway = true,
  type = 'replicate',
}) {
  const from = isGateway ? singleAddress('gateway', 1) : vnodeAddress(1, partition)
  const message = { type, key: `b\0k${partition}`, hash: partition, object: objects[object], level }
  return { to: vnodeAddress(node, partition), from, request, deadline, message }
}

function send(envelopes) {
  const sent = []
  new BatchSender(
    (envelope) => sent.push(envelope),
    () => false,
  ).sendAll(envelopes)
  return sent
}

function split(envelopes) {
  const parts = []
  for (const envelope of envelopes) splitBatch(envelope, (part) => parts.push(part))
  return parts
}

const textOf = ({ to, from, request, deadline, message: { type, key, hash, level, object } }) =>
  JSON.stringify([to, from, request, deadline, type, key, hash, level, Buffer.from(object).toString('hex')])

test('each node receives the same messages in the same order', () => {
  const envelope = fc.record({
    node: fc.integer({ min: 1, max: 3 }),
    partition: fc.nat(1),
    request: fc.nat(3),
    deadline: fc.constantFrom(0, 0, 0, 5),
    object: fc.nat(2),
    level: fc.constantFrom('memory', 'os', 'disk'),
    isGateway: fc.boolean(),
    type: fc.constantFrom('replicate', 'replicate', 'replicate', 'fetch'),
  })
  const turn = fc.array(envelope.map(envelopeOf), { minLength: 60 })
  const byNode = (envelopes) => envelopes.toSorted((a, b) => a.to.node - b.to.node).map(textOf)
  fc.assert(
    fc.property(turn, (envelopes) => void expect(byNode(split(send(envelopes)))).toEqual(byNode(envelopes))),
    { seed: 1, numRuns: runs(400) },
  )
})

test('runs are bounded, and replicas share their encoded copies', () => {
  const envelopes = Array.from({ length: batchCopiesMax + 2 }, (_, at) =>
    [2, 3].map((node) => envelopeOf({ node, request: at + 1 })),
  )
  const sent = send(envelopes.flat()).map(({ message }) => message)
  expect(sent.map(({ levels }) => levels.length)).toEqual([batchCopiesMax, batchCopiesMax, 2, 2])
  expect(sent[0].copies).toBe(sent[1].copies)
})

test('a refused run fails each copy at its own coordinator', () => {
  const copies = [4, 9].map((partition) => envelopeOf({ partition, request: partition, isGateway: false }))
  const [{ from, to, message }] = send(copies)
  const refusal = {
    to: from,
    from: to,
    request: 0,
    deadline: 0,
    message: refusalOfBatch('overloaded', message),
  }
  const failed = { type: 'replicate-failed', code: 'overloaded' }
  expect(split([refusal])).toMatchObject(
    copies.map((copy) => ({ to: copy.from, from: copy.to, request: copy.request, message: failed })),
  )
})
