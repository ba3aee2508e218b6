// A node takes a position over and dies before the ring says so. The old node serves again, and may lack what the dead one has
// acknowledged. Exact buckets must not decide on that, and nothing that either has acknowledged is lost.

import { describe, expect, it } from 'vitest'
import type { NodeId } from '../../../src/base/units.js'
import type { World } from '../../../src/lab/sim/world.js'
import {
  mustPut,
  partitionOfKey,
  preference,
  put,
  separate,
  settle,
  startWorld,
  values,
} from '../../lab/sim/helpers.js'
import { hasGivenAway, refuseCopies } from '../../lab/sim/looks.js'
import { seeds } from '../../support/runs.js'

const exact = { exact: true, conflicts: 'last-write-wins', w: 2, dw: 2, pw: 2, level: 'disk' } as const

interface Moving {
  readonly world: World
  readonly key: string
  readonly decider: NodeId
  readonly giver: NodeId
  readonly other: NodeId
  readonly receiver: NodeId
}

/** Node 5 has taken over the second position of a key, and the claimant has not heard of it. */
function untilTakenOver(seed: number): Moving {
  const world = startWorld({ seed, nodes: 4, n: 3, partitions: 8, antiEntropyEveryMs: 200 })
  const receiver = 5
  const giver = 4
  world.add(receiver)
  const keys = Array.from({ length: 200 }, (_, at) => `k${at}`)
  // The primary with the lowest number decides.
  const fits = ([first = 0, second, third = 0]: readonly NodeId[]) => second === giver && first < third
  const key = keys.find((each) => fits(preference(world, each))) as string
  const [decider, , other] = preference(world, key) as [NodeId, NodeId, NodeId]
  world.network.cutLink(receiver, 0)
  const second = (partitionOfKey(world, key) + 1) % 8
  world.change(
    Uint16Array.from(world.ring.owners, (owner, position) => (position === second ? receiver : owner)),
  )
  expect(world.runUntil(() => hasGivenAway(world, giver, key), 20_000)).toBe(true)
  return { world, key, decider, giver, other, receiver }
}

describe('a receiver that dies after it has taken over', () => {
  it.each(seeds(1, 20))('a lock that it has acknowledged is not given away again (%i)', (seed) => {
    const { world, key, decider, giver, other, receiver } = untilTakenOver(seed)
    // The giver passes the copy on, and has no room for it itself.
    refuseCopies(world, giver)
    separate(world, decider, other)
    mustPut(world, key, 'first', { ...exact, condition: 'absent' })
    world.network.healAll()
    world.kill(receiver)
    world.kill(decider)
    for (let tries = 0; tries < 20; tries++) {
      const answer = put(world, key, `other ${tries}`, { ...exact, condition: 'absent', timeoutMs: 100 })
      expect(answer.type, `try ${tries}`).toBe('put-failed')
    }
    settle(world, 20_000)
    expect(values(world, key, { r: 3, conflicts: 'last-write-wins' })).toEqual(['first'])
  })

  it.each(seeds(21, 40))('what the old node acknowledges meanwhile is not lost (%i)', (seed) => {
    const { world, key, receiver } = untilTakenOver(seed)
    world.kill(receiver)
    const plain = { conflicts: 'last-write-wins', w: 2, dw: 1 } as const
    for (let step = 0; step < 20; step++) mustPut(world, key, `${step}`, plain)
    world.network.healAll()
    expect(world.runUntil(() => world.ring.change === undefined, 120_000)).toBe(true)
    settle(world, 20_000)
    expect(values(world, key, { r: 3, conflicts: 'last-write-wins' })).toEqual(['19'])
  })
})
