// Counters while nodes fail. Increments by two separated nodes add up, a retried increment counts once, and a
// put that the decider missed is not lost.

import { describe, expect, it } from 'vitest'
import { decodeResult, encodeOperation, operation } from '../../../dist/core/crdt/operation.js'
import { numberOfCounter } from '../../../dist/core/crdt/read.js'
import type { ClientMessage } from '../../../dist/core/protocol/envelope.js'
import type { PutResponse } from '../../../dist/core/protocol/write.js'
import type { SimWrite } from '../../../dist/lab/sim/client.js'
import type { World } from '../../../dist/lab/sim/world.js'
import {
  answerOf,
  keyLedBy,
  mustGet,
  mustPut,
  sendAway,
  separate,
  settle,
  startWorld,
} from '../../lab/sim/helpers.js'

const latest = { conflicts: 'last-write-wins' } as const

function add(world: World, key: string, amount: number, id = '', options: SimWrite = {}): ClientMessage {
  const wanted = encodeOperation(operation('add', [], { amount: BigInt(amount), id }))
  const how = { ...latest, change: 'operation', dw: 1, timeoutMs: 2_000, ...options } as const
  return answerOf(world, world.client.put(key, wanted, how))
}

function numberOf(answer: ClientMessage): number {
  expect(answer).toMatchObject({ type: 'put-answered' })
  const { result } = answer as { readonly result: Uint8Array }
  return Number(decodeResult(result).count)
}

function countAt(world: World, key: string): number {
  const sibling = mustGet(world, key, { ...latest, r: 3 }).object?.siblings[0]
  return Number(numberOfCounter(sibling?.value as Uint8Array))
}

describe('a counter', () => {
  it('counts an increment once, although a dying decider and its successor both applied it', () => {
    const world = startWorld({ seed: 1, nodes: 3 })
    const key = keyLedBy(world, 1)
    expect(numberOf(add(world, key, 10))).toBe(10)
    // Node 1 applies the increment, but cannot replicate it.
    for (const other of [2, 3]) separate(world, 1, other)
    expect(add(world, key, 5, 'once')).toMatchObject({ type: 'put-failed' })
    sendAway(world, [1])
    expect(numberOf(add(world, key, 5, 'once'))).toBe(15)
    expect(numberOf(add(world, key, 5, 'once'))).toBe(15)
    expect(numberOf(add(world, key, 1))).toBe(16)
    world.network.healAll()
    world.spawn(1)
    settle(world, 30_000)
    expect(countAt(world, key)).toBe(16)
    expect(numberOf(add(world, key, 1))).toBe(17)
  })

  it('is replaced by a later put, even through a gateway whose clock is behind the timestamp of the counter', () => {
    const world = startWorld({ seed: 3, nodes: 3 })
    const { context } = add(world, 'k', 1) as PutResponse
    const ahead = { clock: [], stamp: context.stamp + 2_048_000 }
    const added = add(world, 'k', 1, '', { context: ahead }) as PutResponse
    expect(added.context.stamp).toBeGreaterThan(ahead.stamp)
    mustPut(world, 'k', 'put', { ...latest, via: 2 })
    settle(world)
    const sibling = mustGet(world, 'k', { ...latest, r: 3 }).object?.siblings[0]
    expect(String(sibling?.value)).toBe('put')
    expect(sibling?.stamp).toBeGreaterThan(added.context.stamp)
  })

  it('sums the increments of a dying decider and its successor', () => {
    const world = startWorld({ seed: 2, nodes: 3 })
    const key = keyLedBy(world, 1)
    for (const other of [2, 3]) separate(world, 1, other)
    expect(numberOf(add(world, key, 5, '', { w: 1 }))).toBe(5)
    sendAway(world, [1])
    expect(numberOf(add(world, key, 7))).toBe(7)
    world.network.healAll()
    world.spawn(1)
    settle(world, 30_000)
    expect(countAt(world, key)).toBe(12)
  })

  it('continues from a put that the decider missed', () => {
    const world = startWorld({ seed: 3, nodes: 3 })
    const key = keyLedBy(world, 1)
    expect(numberOf(add(world, key, 1))).toBe(1)
    world.network.cutLink(0, 1)
    mustPut(world, key, '100', { ...latest, w: 2 })
    world.network.healAll()
    expect(numberOf(add(world, key, 1))).toBe(101)
    settle(world)
    expect(countAt(world, key)).toBe(101)
  })
})
