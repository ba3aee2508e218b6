// Requests that meet slow nodes wait for them, or find out their outcome, instead of failing early.

import { describe, expect, it } from 'vitest'
import { nodeIn } from '../../../dist/actors/deciders.js'
import { limits } from '../../../dist/base/limits.js'
import { decodeResult, encodeOperation, operation } from '../../../dist/core/crdt/operation.js'
import type { SimRequest, SimWrite } from '../../../dist/lab/sim/client.js'
import {
  answerOf,
  hintsOf,
  mustPut,
  partitionOfKey,
  preference,
  put,
  startWorld,
  values,
} from '../../lab/sim/helpers.js'

const plain = { conflicts: 'last-write-wins', dw: 1, timeoutMs: 300_000 } as const
const exact = { ...plain, exact: true, dw: 2, pw: 2 } as const
const buckets = [
  ['an exact', exact],
  ['a last-write-wins', plain],
  ['a siblings', { ...plain, conflicts: 'siblings' }],
] as const
const increment = encodeOperation(operation('add', [], { amount: 1n }))

/** Starts a cluster in which the counter `k` is 1. */
function scenario(options: SimWrite) {
  const world = startWorld({ seed: 3, nodes: 3, partitions: 4 })
  const partition = partitionOfKey(world, 'k')
  const add = () => world.client.put('k', increment, { ...options, change: 'operation' })
  const resultOf = (request: SimRequest) => {
    const response = answerOf(world, request)
    return 'code' in response ? response.code : Number(decodeResult(response.result).count)
  }
  const decider = () => nodeIn(world.deciders.read(partition))
  const others = () => [1, 2, 3].filter((node) => node !== decider())
  /** Stalls the decider right after it has created its next version. */
  const stallAfterWrite = (ms: number) => {
    const word = world.deciders.read(partition)
    world.runUntil(() => world.deciders.read(partition) !== word)
    world.pause(decider(), ms)
    world.pass(350)
  }
  const holdCopies = (ms: number) => {
    for (const node of others()) world.network.clog(decider(), node, ms)
  }
  const neighbor = Array.from({ length: 100 }, (_, at) => `k${at}`).find(
    (key) => partitionOfKey(world, key) === partition,
  ) as string
  expect(resultOf(add())).toBe(1)
  return { world, add, resultOf, decider, others, stallAfterWrite, holdCopies, neighbor }
}

describe.each(buckets)('in %s bucket', (_name, options) => {
  it('a write that a hung decider never started moves to its successor, and counts once', () => {
    const { world, add, resultOf, decider } = scenario(options)
    const hungAt = world.now()
    world.pause(decider(), 10_000)
    const first = add()
    world.pass(350)
    expect([add(), first].map(resultOf)).toEqual([2, 3])
    expect(world.now() - hungAt).toBeLessThan(500)
    world.pass(11_000)
    expect(resultOf(add())).toBe(4)
  })

  it('a conditional put succeeds if the next decider has built on it', () => {
    const { world, stallAfterWrite, neighbor } = scenario(options)
    const first = world.client.put(neighbor, 'first', { ...options, condition: 'absent' })
    stallAfterWrite(2_000)
    for (const value of ['second', 'third'])
      mustPut(world, neighbor, value, { ...options, condition: 'present' })
    expect(answerOf(world, first)).toMatchObject({ type: 'put-answered', existed: false })
  })

  it('an increment counts once if the next decider has missed it', () => {
    const { add, resultOf, stallAfterWrite, holdCopies } = scenario(options)
    holdCopies(2_000)
    const first = add()
    stallAfterWrite(2_000)
    expect([add(), first].map(resultOf)).toEqual([2, options === exact ? 3 : 2])
    expect(resultOf(add())).toBe(4)
  })

  it.each(['decider', 'replicas'])(
    'an increment outlasts a stall of its %s beyond the transit limit',
    (who) => {
      const { world, add, resultOf, decider, holdCopies } = scenario(options)
      if (who === 'decider') world.pause(decider(), limits.transitMsMax + 1_000)
      else holdCopies(limits.transitMsMax + 1_000)
      expect([resultOf(add()), resultOf(add())]).toEqual([2, 3])
    },
  )
})

it('a conditional put that lost outside an exact bucket is indeterminate, because gets may have seen it', () => {
  const { world, stallAfterWrite, holdCopies, neighbor } = scenario(plain)
  holdCopies(2_000)
  const first = world.client.put(neighbor, 'first', { ...plain, condition: 'absent' })
  stallAfterWrite(2_000)
  mustPut(world, neighbor, 'second', { ...plain, condition: 'absent' })
  expect(answerOf(world, first)).toMatchObject({ code: 'coordinator-lost' })
})

it('a write stays indeterminate, and counts once, if a term in between has hidden its outcome', () => {
  const { world, add, resultOf, decider, stallAfterWrite } = scenario(exact)
  const first = add()
  stallAfterWrite(2_000)
  expect(resultOf(add())).toBe(3)
  world.pause(decider(), 5_000)
  expect([resultOf(first), resultOf(add())]).toEqual(['coordinator-lost', 4])
})

it('a plain put outlasts a stall of its replicas beyond the transit limit', () => {
  const world = startWorld({ seed: 3, nodes: 3 })
  for (const node of preference(world, 'k').slice(1)) world.pause(node, limits.transitMsMax + 1_000)
  mustPut(world, 'k', 'v', { timeoutMs: 100_000 })
  expect(values(world, 'k', { r: 3 })).toEqual(['v'])
})

it("a put like a cache's waits for its only primary, and leaves no hint", () => {
  const world = startWorld({ seed: 3, nodes: 3 })
  const options = { conflicts: 'last-write-wins', n: 1, w: 1, pw: 1, level: 'memory' } as const
  world.pause(preference(world, 'k')[0], 2_000)
  world.pass(350)
  expect(put(world, 'k', 'early', { ...options, timeoutMs: 500 })).toMatchObject({ code: 'deadline' })
  expect(hintsOf(world)).toEqual({})
  mustPut(world, 'k', 'v', options)
})

it('a get waits for suspected primaries that it needs for its quorum', () => {
  const world = startWorld({ seed: 3, nodes: 4 })
  mustPut(world, 'k', 'v', { w: 3 })
  const late = preference(world, 'k').slice(0, 2)
  for (const node of late) world.network.clog(node, 0, 2_000)
  world.client.get('k')
  world.pass(600)
  expect(late.map((node) => world.dispatcher.gateway.nodes[node]?.state)).toEqual(['suspected', 'suspected'])
  expect(values(world, 'k')).toEqual(['v'])
})
