// A client reads the version that the first coordinator of a put created, and the gateway then retries the
// put on a second coordinator. Whatever replaces the version that was read also replaces the retry.

import { describe, expect, it } from 'vitest'
import type { NodeId } from '../../../dist/base/units.js'
import { encodeOperation, operation } from '../../../dist/core/crdt/operation.js'
import { numberOfCounter } from '../../../dist/core/crdt/read.js'
import type { Context, StoredObject } from '../../../dist/core/versions/object.js'
import { contextOf } from '../../../dist/core/versions/read.js'
import { type SimWrite, textsOf } from '../../../dist/lab/sim/client.js'
import type { World } from '../../../dist/lab/sim/world.js'
import {
  answerOf,
  copyAt,
  keyLedBy,
  mustGet,
  mustPut,
  sendAway,
  separate,
  settle,
  startLedWorld,
  valuesAtEach,
} from '../../lab/sim/helpers.js'

interface Scenario {
  readonly world: World
  readonly key: string
  /** The context of a client that has read the first attempt. */
  readonly context: Context
  /** Stops the first coordinator, and waits until the retry is acknowledged. */
  readonly retry: () => void
}

/** Node 1 stores the first attempt, and cannot replicate it. */
function readFirstAttempt(value: string, options: SimWrite = {}): Scenario {
  const world = startLedWorld({ seed: 1, nodes: 3 })
  const key = keyLedBy(world, 1)
  for (const other of [2, 3]) separate(world, 1, other)
  const request = world.client.put(key, value, { coordinator: 1, timeoutMs: 20_000, ...options })
  world.pass(5)
  const first = copyAt(world, 1, key) as StoredObject
  expect(textsOf(first)).toEqual([value])
  const retry = () => {
    world.pass(30)
    sendAway(world, [1])
    expect(answerOf(world, request)).toMatchObject({ type: 'put-answered' })
    expect(textsOf(copyAt(world, 2, key))).toContain(value)
  }
  return { world, key, context: contextOf(first), retry }
}

/** Restarts node 1, and lets a read of all replicas repair them. */
function heal(world: World, key: string): void {
  world.network.healAll()
  world.spawn(1)
  settle(world)
  mustGet(world, key, { r: 3 })
  settle(world)
}

const atFirstAlone = { coordinator: 1, w: 1, dw: 1 } as const

describe('a retry of a put whose first attempt was read', () => {
  it.each([
    ['put', 'value', ['new']],
    ['delete', 'delete', []],
  ] as const)('is replaced by a later %s with the context of that read', (_name, change, left) => {
    const { world, key, context, retry } = readFirstAttempt('old')
    retry()
    mustPut(world, key, 'new', { context, change })
    heal(world, key)
    expect(valuesAtEach(world, key)).toEqual([left, left, left])
  })

  it.each([
    ['put', 'value', ['new']],
    ['delete', 'delete', []],
  ] as const)('does not undo an earlier %s that its coordinator has missed', (_name, change, left) => {
    const { world, key, context, retry } = readFirstAttempt('old')
    mustPut(world, key, 'new', { context, change, ...atFirstAlone })
    retry()
    heal(world, key)
    expect(valuesAtEach(world, key)).toEqual([left, left, left])
  })

  it('writes nothing on a coordinator that has stored the replacement', () => {
    const world = startLedWorld({ seed: 1, nodes: 3 })
    const key = keyLedBy(world, 1)
    world.network.cutLink(1, 0)
    const request = world.client.put(key, 'old', { coordinator: 1 })
    world.pass(10)
    const context = contextOf(copyAt(world, 2, key) as StoredObject)
    mustPut(world, key, 'new', { context, coordinator: 2 })
    sendAway(world, [1])
    expect(answerOf(world, request)).toMatchObject({ type: 'put-answered' })
    expect([2, 3].map((node) => textsOf(copyAt(world, node, key)))).toEqual([['new'], ['new']])
  })

  it('does not undo an increment of the value', () => {
    const { world, key, retry } = readFirstAttempt('5')
    const add = encodeOperation(operation('add', [], { amount: 1n, id: '' }))
    mustPut(world, key, add, { change: 'operation', ...atFirstAlone })
    retry()
    heal(world, key)
    const { siblings } = mustGet(world, key, { r: 3 }).object as StoredObject
    expect(siblings.map(({ type, value }) => type && Number(numberOfCounter(value)))).toEqual([6])
  })

  it('stays when a client replaces a concurrent put of the same gateway', () => {
    const { world, key, retry } = readFirstAttempt('unread')
    mustPut(world, key, 'read', { coordinator: 2 })
    const context = contextOf(copyAt(world, 2, key) as StoredObject)
    mustPut(world, key, 'new', { context, coordinator: 2 })
    retry()
    heal(world, key)
    expect(valuesAtEach(world, key)).toEqual(Array(3).fill(['new', 'unread']))
  })
})

describe('the clock entries that cover retries', () => {
  it('add one entry to a clock, however many times one gateway updates the key', () => {
    const world = startLedWorld({ seed: 1, nodes: 3 })
    let object: StoredObject | undefined
    for (let round = 0; round < 200; round++) {
      const coordinator = (1 + (round % 3)) as NodeId
      mustPut(world, 'k', `v${round}`, { coordinator, w: 3, ...(object && { context: contextOf(object) }) })
      object = mustGet(world, 'k').object
    }
    expect(object?.clock).toHaveLength(3 + 1)
  })
})
