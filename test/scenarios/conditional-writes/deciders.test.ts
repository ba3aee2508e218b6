// A result that an exact bucket has reported stays true, whichever node decides next. Each scenario tests one
// rule of conditional-puts.ts.

import { expect, it } from 'vitest'
import { inLogOrder } from '../../../dist/actors/active-preference.js'
import { FaultyDisk, noDiskFaults } from '../../../dist/lab/sim/disk.js'
import { World } from '../../../dist/lab/sim/world.js'
import type { MemoryStore } from '../../../dist/storage/memory-store.js'
import {
  answerOf,
  mustPut,
  preference,
  put,
  sendAway,
  separate,
  settle,
  startWorld,
  values,
  valuesAtEach,
} from '../../lab/sim/helpers.js'
import { seeds } from '../../support/runs.js'

const exact = { exact: true, conflicts: 'last-write-wins', w: 2, dw: 2, pw: 2, level: 'disk' } as const
const absent = { ...exact, condition: 'absent', timeoutMs: 250 } as const
const read = { conflicts: 'last-write-wins', w: 2 } as const

function begin(seed: number): { readonly world: World; readonly nodes: readonly [number, number, number] } {
  const world = startWorld({ seed, nodes: 3, n: 3, partitions: 8 })
  return {
    world,
    nodes: inLogOrder(world.dispatcher.gateway, preference(world, 'k')) as [number, number, number],
  }
}

it.each(seeds(1, 10))('a version that only one node has does not make a condition fail (%i)', (seed) => {
  const { world, nodes } = begin(seed)
  const [decider, ...others] = nodes
  mustPut(world, 'k', 'first', exact)
  mustPut(world, 'k', 'gone', { ...exact, change: 'delete' })
  for (const other of others) separate(world, decider, other)
  for (let tries = 0; tries < 3; tries++) {
    expect(put(world, 'k', `${tries}`, absent)).not.toMatchObject({ code: 'condition-failed' })
  }
})

it.each(seeds(11, 20))('a version is not read before it is on disk (%i)', (seed) => {
  const faults = noDiskFaults()
  const world: World = new World({
    seed,
    memoryBytes: 1024 * 1024,
    nodes: 3,
    wrapStore: (node, store) =>
      new FaultyDisk(store as MemoryStore, faults, {
        random: () => 0.5,
        now: () => world.now(),
        schedule: (delay, run) => world.scheduleFor(node, delay, run),
        isOver: () => false,
        commitMsMax: 1,
      }),
  })
  world.start()
  mustPut(world, 'k', 'first', exact)
  faults.stalledUntil = world.now() + 200
  const writing = world.client.put('k', 'second', exact)
  world.pass(20)
  const reading = world.client.get('k', read)
  answerOf(world, reading)
  expect(writing.respondedAt).toBeLessThanOrEqual(reading.respondedAt as number)
})

it.each(seeds(31, 35))('siblings from before the bucket was exact become one value (%i)', (seed) => {
  const { world, nodes } = begin(seed)
  mustPut(world, 'k', 'a', { conflicts: 'siblings', coordinator: nodes[0] })
  mustPut(world, 'k', 'b', { conflicts: 'siblings', coordinator: nodes[1] })
  settle(world, 1_000)
  expect(values(world, 'k', read)).toEqual(['b'])
  settle(world, 1_000)
  // A read that finds all three replicas equal has no need to write.
  expect(valuesAtEach(world, 'k')).toBeOneOf([Array(3).fill(['b']), Array(3).fill(['a', 'b'])])
  expect(values(world, 'k', read)).toEqual(['b'])
  mustPut(world, 'k', 'c', { ...exact, condition: 'present' })
  expect(values(world, 'k', read)).toEqual(['c'])
  settle(world, 1_000)
  expect(valuesAtEach(world, 'k')).toEqual([['c'], ['c'], ['c']])
})

it.each(seeds(21, 30))('a later version that no client has seen does not come back (%i)', (seed) => {
  const { world, nodes } = begin(seed)
  const [first, second] = nodes
  const cutOff = (node: number) => {
    for (const other of nodes) if (other !== node) separate(world, node, other)
  }
  mustPut(world, 'k', 'gone', { ...exact, change: 'delete' })
  // Two versions reach one node each.
  cutOff(first)
  expect(put(world, 'k', 'of the first', absent).type).toBe('put-failed')
  sendAway(world, [first])
  cutOff(second)
  expect(put(world, 'k', 'of the second', absent).type).toBe('put-failed')
  sendAway(world, [second])
  world.network.healAll()
  world.spawn(first)
  let answer = put(world, 'k', 'late', absent)
  for (let tries = 0; tries < 50 && !('code' in answer && answer.code === 'condition-failed'); tries++) {
    world.pass(50)
    answer = put(world, 'k', 'late', absent)
  }
  // The failed condition has revealed the first node's version to the client.
  expect(answer).toMatchObject({ code: 'condition-failed' })
  world.spawn(second)
  settle(world, 5_000)
  expect(values(world, 'k', read)).toEqual(['of the first'])
})
