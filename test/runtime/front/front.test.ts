// Tests the limits of the cache front: its logs, the slices of a drain, and what outlives a holder or a node.
// test/models/cache-front.ts searches its interleavings.

import { expect, test } from 'vitest'
import { limits } from '../../../dist/base/limits.js'
import { KeyWords } from '../../../dist/core/ring/key-words.js'
import { preferenceList } from '../../../dist/core/ring/preference.js'
import { createRing, hashOf, partitionOf } from '../../../dist/core/ring/ring.js'
import { bypassed, FrontClient, inFront } from '../../../dist/runtime/front/client.js'
import { FrontDrain } from '../../../dist/runtime/front/drain.js'
import { beginTerm, voidAllRecords } from '../../../dist/runtime/front/handover.js'
import { FrontLogs, unlockLogsOf } from '../../../dist/runtime/front/logs.js'
import { createFront, FrontMemory } from '../../../dist/runtime/front/memory.js'
import { ServingTable } from '../../../dist/runtime/shared/serving-table.js'
import { createSharedState, replaceObjectBuffer } from '../../../dist/runtime/threads/shared-state.js'
import { createObjectBuffer } from '../../../dist/storage/buffer/layout.js'
import { absent, ObjectReader } from '../../../dist/storage/buffer/reader.js'

const ring = createRing({ epoch: 1, partitions: 8, nodes: [1, 2], copies: 1, hash: 'halfsip', seed: [1, 2] })
const allKeys = Array.from({ length: 1_500 }, (_, at) => {
  const key = new KeyWords('@cache:a\0')
  key.pack(String(at))
  return Object.assign(key, { hash: hashOf(ring, key.text) })
})
const keysOf = (node: number) =>
  allKeys.filter(({ hash }) => preferenceList(ring, partitionOf(ring, hash))[0] === node)
const [keys, otherKeys] = [keysOf(1), keysOf(2)]

/** Each node has room for 400 small records. */
function open() {
  const memory = new FrontMemory(createFront({ partitions: 8, slots: 2 ** 16, logs: 8, logUnits: 100 }))
  const [stored, woken, listed] = [[], [], []]
  const sink = { store: (record, _ring, uses) => stored.push({ ...record, uses }), discard: () => {} }
  const start = (node: number) => {
    const drain = new FrontDrain(memory, {
      node,
      sink,
      wake: () => {},
      dispatch: (listing) => drain.holds(listing) || listed.push(stored.length),
    })
    drain.ringChanged(ring)
    return drain
  }
  const [drain] = [1, 2].map(start)
  const view = {
    settledRing: () => ring,
    isCut: () => false,
    hasCurrentBuffer: () => true,
    readBuffer: () => absent,
  }
  const client = new FrontClient(view, { memory, thread: 70, wake: (node) => woken.push(node) })
  const write = (key: KeyWords, mayWrite = () => true) =>
    client.write(key, Buffer.from('value'), 1_800_000_000_123, mayWrite)
  return { memory, view, drain, start, client, write, stored, woken, listed }
}

test('a node that does not drain fills only its own share of the logs, and is woken once per log', () => {
  const { drain, write, woken } = open()
  expect(keys.filter((key) => write(key) === 'stored')).toHaveLength(400)
  expect(woken).toEqual([1, 1, 1, 1])
  expect(write(otherKeys[0])).toBe('stored')
  for (let turn = 0; turn < 4; turn++) drain.pump(0)
  expect(write(keys[0])).toBe('stored')
})

test('a drain takes the oldest records first, a turn at a time, and a listing waits for all of them', () => {
  const { drain, client, write, stored, listed } = open()
  for (const key of keys.slice(0, 300)) write(key)
  for (let read = 0; read < 8; read++) client.read(keys[0])
  drain.pump(0)
  expect(stored).toHaveLength(limits.turnMessagesMax)
  expect(stored.slice(0, 3)).toMatchObject(
    [2, 0, 0].map((uses, at) => ({ key: keys[at].text, uses, expires: 1_800_000_000_123 })),
  )
  write(keys[300])
  const holds = (prefix: string) => drain.holds({ message: { type: 'fetch-page', prefix } })
  expect([holds('orders\0'), holds('@cache:a\0')]).toEqual([false, true])
  for (let turn = 0; turn < 3; turn++) drain.pump(0)
  expect(listed).toEqual([301])
})

test('writers take the lowest free log, and a locked one is freed only in the term of its thread', () => {
  const { memory, client } = open()
  const lockAs = (thread: number) => new FrontLogs(client.slots, thread).lock(1, 1, 2)
  expect([lockAs(71), lockAs(72)]).toEqual([0, 1])
  unlockLogsOf(memory, 71)
  beginTerm(memory)
  unlockLogsOf(memory, 72)
  expect([lockAs(73), lockAs(74)]).toEqual([0, 2])
})

test('the next holder keeps the records unless it voids them, and shuts out a write in progress', () => {
  const { memory, view, start, write } = open()
  write(keys[0])
  const duringHandover = () => {
    beginTerm(memory)
    return true
  }
  expect(write(keys[1], duringHandover)).toBe('declined')
  const client = new FrontClient(view, { memory, thread: 70, wake: () => {} })
  expect(client.read(keys[0])).toBe(bypassed)
  start(1)
  expect([client.read(keys[0]), client.read(keys[1])]).toEqual([inFront, absent])
  voidAllRecords(memory)
  expect(client.read(keys[0])).toBe(absent)
})

test('a detached thread writes nothing, and reads on while successors start and fail', () => {
  const { memory, view, client, write } = open()
  write(keys[0])
  Object.assign(view, { isDetached: true })
  expect(write(keys[1])).toBe('declined')
  beginTerm(memory)
  const withoutNodes = new FrontClient(view, { memory, thread: 71, wake: () => {} })
  beginTerm(memory)
  expect([client.read(keys[0]), client.read(keys[1])]).toEqual([inFront, absent])
  expect(withoutNodes.read(keys[0])).toBe(bypassed)
})

test('an object buffer that is replaced is retired, and readers are told to check their view', () => {
  const shared = createSharedState(ring, 1 << 20)
  const [reader, serving] = [new ObjectReader(shared.memories[1]), new ServingTable(shared.serving, 8)]
  const before = [reader.isRetired, serving.changes()]
  replaceObjectBuffer(shared, 1, createObjectBuffer(1 << 20))
  expect([before[0], reader.isRetired, serving.changes() - before[1]]).toEqual([false, true, 1])
})
