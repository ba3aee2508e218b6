// Samples of every message: its fields, and its bytes in a mailbox. The samples are derived from the declared
// types, so that no message, field or enumerated value can be forgotten.

import { hex, load, time, written } from './build.mjs'
import { describe, fieldsOf, literalsOf, shapeOf } from './shapes.mjs'

const { Acknowledgements, encodeEnvelope } = await load('core/protocol/codec')
const { crossThreadTypes } = await load('core/protocol/roles')
const { createRing } = await load('core/ring/ring')
const { emptyHistory } = await load('core/membership/history')
const batch = await load('core/protocol/replication-batch')

const messages = shapeOf('core/protocol/envelope', 'Message').anyOf.flatMap(({ fields }) =>
  (fields.type.anyOf ?? [fields.type]).map((type) => ({ type: type.literal, fields: { ...fields, type } })),
)
const sent = [...crossThreadTypes].sort().map((type) => messages.find((each) => each.type === type))

/** These fields have encoders that accept only consistent values. */
const fixed = {
  ring: createRing({ epoch: 2, partitions: 16, copies: 3, nodes: [1, 2, 3], hash: 'halfsip', seed: [5, 7] }),
  history: emptyHistory,
  line: 1,
}

/**
 * Returns values of a shape as [label, value]. The first has every optional part, and each of the others
 * differs from it in one place. A value depends on the name of its field, so swapped fields change the bytes.
 */
function valuesOf(shape, field) {
  if (field in fixed) return [['', fixed[field]]]
  if (shape.anyOf) {
    const members = shape.anyOf.toSorted((a, b) => (a.name === 'undefined') - (b.name === 'undefined'))
    return members.flatMap((member) => valuesOf(member, field))
  }
  if (shape.items) return [['', shape.items.map((item) => valuesOf(item, field)[0][1])]]
  if (shape.fields) {
    const choices = Object.entries(shape.fields).map(([name, each]) => [name, valuesOf(each, name)])
    const full = Object.fromEntries(choices.map(([name, values]) => [name, values[0][1]]))
    const variants = choices.flatMap(([name, values]) =>
      values.slice(1).map(([label, value]) => [`.${name}${label}`, { ...full, [name]: value }]),
    )
    return [['', full], ...variants]
  }
  const number = 2 + (Buffer.from(field).reduce((sum, byte) => (sum * 31 + byte) % 65_521, 0) % 251)
  const bytes = Buffer.from(field)
  const plain = { number, string: field, Uint8Array: bytes, Buffer: bytes, ErrorCode: 'deadline', undefined }
  if (shape.name !== undefined && !(shape.name in plain)) throw new Error(`add a sample of ${shape.name}`)
  return [[` = ${describe(shape)}`, shape.literal ?? plain[shape.name]]]
}

function encoded(message, kind = 'vnode') {
  const to = { kind, node: 2, partition: kind === 'vnode' ? 300 : 0 }
  const from = { kind: 'gateway', node: 1, partition: 0 }
  return written(encodeEnvelope, { to, from, request: 70_000, deadline: time, message })
}

export function messageBytes() {
  const samples = {}
  for (const shape of sent) {
    const values = valuesOf(shape, '')
    // MessagePack spells out the type and all enumerated values, so variants would show nothing new.
    const isPacked = encoded(values[0][1]).includes(hex(shape.type))
    for (const [label, message] of isPacked ? values.slice(0, 1) : values)
      samples[`message ${shape.type}${label}`] = encoded(message)
  }
  for (const kind of literalsOf('core/protocol/address', 'Kind'))
    samples[`address ${kind}`] = encoded({ type: 'probe' }, kind)
  const packed = new Acknowledgements()
  const [from, message] = [
    { node: 1, partition: 300 },
    { type: 'replicated', level: 'disk' },
  ]
  for (const kind of ['gateway', 'vnode'])
    packed.add({ to: { kind, node: 2 }, from, request: 70_000, message })
  return { ...samples, 'packed acknowledgements': hex(packed.drain()) }
}

/** The binary parts inside the fields of messages. They cross the portable relay as they are. */
export async function payloads() {
  const changes = await load('core/protocol/changes-codec')
  const { listOf } = await load('core/protocol/key-list')
  const samples = {
    'key list': hex(listOf(['a', 'b'.repeat(130)])),
    'change of a copy': written(changes.writeCopy, 'key', time),
    'copy in a run': written(batch.writeCopy, 300, 70_000, {
      key: 'key',
      hash: 9,
      object: Buffer.from('object'),
    }),
  }
  for (const [label, change] of valuesOf(shapeOf('core/protocol/changes-codec', 'ReportedChange'), ''))
    samples[`change${label}`] = written(changes.writeChange, { ...change, copies: 3 })
  for (const [label, message] of valuesOf(shapeOf('core/protocol/write', 'Replicated'), ''))
    samples[`acknowledgement in a run${label}`] = written(batch.writeAcknowledgement, 300, 70_000, message)
  return samples
}

export function messageFields() {
  const onSocket = (label, name) =>
    shapeOf('client/attach/handle', name).anyOf.map((shape) =>
      fieldsOf(`${label} ${describe(shape.fields.type)}`, shape),
    )
  const { message: _, ...envelope } = shapeOf('runtime/relay/messages', 'PortableEnvelope').fields
  return Object.assign(
    Object.fromEntries(sent.map((shape) => [shape.type, describe(shape)])),
    fieldsOf('portable envelope', { fields: envelope }),
    fieldsOf('greeting', shapeOf('processes/greeting', 'Greeting')),
    fieldsOf('greeting response', shapeOf('processes/greeting', 'GreetingResponse')),
    ...onSocket('to client', 'ToAttached'),
    ...onSocket('from client', 'FromAttached'),
  )
}
