// A node takes over a position in a preference list, and dies before the ring records the transfer. The old
// owner serves again, but may be missing writes that the dead node acknowledged. Exact buckets must not
// decide from that stale data, and no write that either node acknowledged may be lost.

import { describe, expect, it } from 'vitest'
import type { NodeId } from '../../../dist/base/units.js'
import type { World } from '../../../dist/lab/sim/world.js'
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
import { hasGivenAway, refuseCopies } from '../../lab/sim/internals.js'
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

/** Runs until node 5 has taken over the second position for a key. The claimant is not notified. */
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

it.each(seeds(1, 20))(
  'a receiver does not count for a source that has no room for the write (%i)',
  (seed) => {
    const { world, key, decider, giver, other } = untilTakenOver(seed)
    refuseCopies(world, giver)
    separate(world, decider, other)
    expect(put(world, key, 'first', { ...exact, condition: 'absent' }).type).toBe('put-failed')
  },
)

describe('when a receiver dies after it has taken over', () => {
  it.each(seeds(1, 20))('a lock that it acknowledged is not granted again (%i)', (seed) => {
    const { world, key, decider, other, receiver } = untilTakenOver(seed)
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

  it.each(seeds(21, 40))(
    'the writes that the old owner acknowledges in the meantime are not lost (%i)',
    (seed) => {
      const { world, key, receiver } = untilTakenOver(seed)
      world.kill(receiver)
      const plain = { conflicts: 'last-write-wins', w: 2, dw: 1 } as const
      for (let step = 0; step < 20; step++) mustPut(world, key, `${step}`, plain)
      world.network.healAll()
      expect(world.runUntil(() => world.ring.change === undefined, 120_000)).toBe(true)
      settle(world, 20_000)
      expect(values(world, key, { r: 3, conflicts: 'last-write-wins' })).toEqual(['19'])
    },
  )
})
