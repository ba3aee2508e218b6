// Quorums during handoff (Dynamo 4.5 and 4.9). While partitions move and nothing fails, a read of r replicas
// sees every write that w replicas acknowledged before it started, for any n with r + w > n. Delayed
// replication could break this, because a replica that leaves the preference list may be one of the w.

import { describe, expect, it } from 'vitest'
import { randomBelow, seededRandom } from '../../../dist/base/random.js'
import type { NodeId } from '../../../dist/base/units.js'
import { textsOf } from '../../../dist/lab/sim/client.js'
import type { World } from '../../../dist/lab/sim/world.js'
import { setNetwork, startWorld } from '../../lab/sim/helpers.js'
import { runs, seeds } from '../../support/runs.js'

const quorums = [
  [3, 2, 2],
  [3, 1, 3],
  [3, 3, 1],
  [2, 1, 2],
  [2, 2, 1],
  [1, 1, 1],
] as const
const conflicts = 'last-write-wins'
const everyMs = 10

const membersOfRounds: readonly (readonly NodeId[])[] = [
  [1, 2, 3, 4, 5],
  [1, 2, 3, 4, 5],
  [1, 3, 4, 5],
  [1, 2, 3, 4, 5],
]

interface Seen {
  readonly missed: string[]
  reads: number
  stopped: boolean
}

/** Writes a key repeatedly through varying gateways, and reads it as soon as each write is acknowledged. */
function writeAndRead(world: World, key: string, index: number, seen: Seen): void {
  const [n, w, r] = quorums[index % quorums.length] as (typeof quorums)[number]
  const random = seededRandom(world.seed, index)
  const via = () => ({ via: randomBelow(random, 2) * (1 + randomBelow(random, 4)) }) as { via: NodeId }
  let step = 0
  const next = () => {
    if (seen.stopped) return
    const written = ++step
    world.client.put(key, `${written}`, { n, w, dw: 0, conflicts, ...via() }).onResponse = (answer) => {
      if (answer.type !== 'put-answered') return world.schedule(everyMs, next)
      world.client.get(key, { n, r, conflicts, ...via() }).onResponse = (found) => {
        if (found.type === 'get-answered') {
          seen.reads++
          const [text] = textsOf(found.object)
          if (Number(text ?? 0) < written)
            seen.missed.push(`seed ${world.seed}, ${key} (${n}, ${r}, ${w}): ${text}, was written ${written}`)
        }
        world.schedule(everyMs, next)
      }
    }
  }
  next()
}

/**
 * Gives about every third partition another owner, so that replicas enter, leave and change places in
 * preference lists.
 */
function shuffledRing(world: World, members: readonly NodeId[], round: number): Uint16Array {
  const random = seededRandom(world.seed, 100 + round)
  return Uint16Array.from(world.ring.owners, (owner) =>
    members.includes(owner) && random() < 0.7
      ? owner
      : (members[randomBelow(random, members.length)] as NodeId),
  )
}

describe('quorums overlap while the ring changes', () => {
  it.each(seeds(1, 8))(
    'reads see every acknowledged write while nodes join and leave and messages are delayed (%i)',
    (seed) => {
      const world = startWorld({ seed, nodes: 4, n: 3, partitions: 8 })
      // Messages are delayed, but not so much that a put uses a fallback.
      setNetwork(world, { tail: 0.1, tailMsMax: 40 })
      const seen: Seen = { missed: [], reads: 0, stopped: false }
      // Each quorum setting has one key, or two in the long test run.
      const keys = quorums.length * runs(2)
      for (let index = 0; index < keys; index++) writeAndRead(world, `k${index}`, index, seen)
      world.add(5)
      for (const [round, members] of membersOfRounds.entries()) {
        world.change(shuffledRing(world, members, round))
        world.runUntil(() => world.ring.change !== undefined, 10_000)
        expect(
          world.runUntil(() => world.ring.change === undefined, 60_000),
          'the change ends',
        ).toBe(true)
        world.pass(200)
      }
      seen.stopped = true
      world.pass(10_000)
      expect(seen.missed).toEqual([])
      expect(seen.reads).toBeGreaterThan(80 * keys)
    },
  )
})
