// Conditional puts while the first node of a preference list changes, without any failure. Gateways learn of
// a new ring at different times and ask different nodes, but only one node decides. So at most one of several
// `absent` puts of a key wins, and a lock built on such puts has one holder.

import { describe, expect, it } from 'vitest'
import { randomBelow, seededRandom } from '../../../dist/base/random.js'
import type { NodeId } from '../../../dist/base/units.js'
import type { World } from '../../../dist/lab/sim/world.js'
import { setNetwork, startWorld } from '../../lab/sim/helpers.js'
import { seeds } from '../../support/runs.js'

const everyMs = 10
const racers = 4

/** The pairs of n and w under test. */
const settings = [
  [3, 2],
  [3, 3],
  [3, 1],
  [2, 1],
  [1, 1],
] as const

interface Seen {
  readonly wrong: string[]
  readonly failed: Record<string, number>
  decided: number
  stopped: boolean
}

function gateway(random: () => number): { readonly via?: NodeId } {
  const via = randomBelow(random, 5)
  return via === 0 ? {} : { via }
}

/**
 * Several clients put the same new key at nearly the same time, through different gateways. Then they move on
 * to the next key.
 */
function race(world: World, name: string, index: number, seen: Seen): void {
  const [n, w] = settings[index % settings.length] as (typeof settings)[number]
  const random = seededRandom(world.seed, index)
  let round = 0
  const next = () => {
    if (seen.stopped) return
    const key = `${name}-${round++}`
    let [open, won] = [racers, 0]
    for (let racer = 0; racer < racers; racer++) {
      world.schedule(randomBelow(random, 20), () => {
        const options = {
          n,
          w,
          condition: 'absent',
          conflicts: 'last-write-wins',
          ...gateway(random),
        } as const
        world.client.put(key, `by ${racer}`, options).onResponse = (answer) => {
          if (answer.type === 'put-answered') won++
          else if ('code' in answer) seen.failed[answer.code] = (seen.failed[answer.code] ?? 0) + 1
          if (--open > 0) return
          seen.decided++
          if (won !== 1) seen.wrong.push(`seed ${world.seed}, ${key} (${n}, ${w}): ${won} have won`)
          world.schedule(everyMs, next)
        }
      })
    }
  }
  next()
}

/**
 * Each client acquires the lock with an `absent` put, and releases it by deleting the version that it wrote.
 */
function lock(world: World, key: string, index: number, seen: Seen): void {
  const [n, w] = settings[index % settings.length] as (typeof settings)[number]
  let holder = 0
  const client = (racer: number) => {
    const random = seededRandom(world.seed, 1_000 + index * 100 + racer)
    const again = () => world.schedule(1 + randomBelow(random, 30), take)
    const take = () => {
      if (seen.stopped) return
      const options = { n, w, condition: 'absent', ...gateway(random) } as const
      world.client.put(key, `by ${racer}`, options).onResponse = (answer) => {
        if (answer.type !== 'put-answered') return again()
        seen.decided++
        if (holder !== 0) seen.wrong.push(`seed ${world.seed}, ${key}: ${racer} took what ${holder} has`)
        holder = racer
        const { context } = answer
        const giveBack = () => {
          if (holder === racer) holder = 0
          const deletion = { n, w, change: 'delete', context, ...gateway(random) } as const
          world.client.put(key, '', deletion).onResponse = again
        }
        world.schedule(randomBelow(random, 30), giveBack)
      }
    }
    again()
  }
  for (let racer = 1; racer <= racers; racer++) client(racer)
}

/** Returns the owners for the next ring, in which most partitions move. */
function shuffled(world: World, round: number): Uint16Array {
  const random = seededRandom(world.seed, 100_000 + round)
  const members: readonly NodeId[] = round % 2 === 0 ? [1, 2, 3, 4, 5] : [1, 3, 4, 5]
  return Uint16Array.from(world.ring.owners, (owner) =>
    members.includes(owner) && random() < 0.3
      ? owner
      : (members[randomBelow(random, members.length)] as NodeId),
  )
}

function run(seed: number): Seen {
  const world = startWorld({ seed, nodes: 4, n: 3, partitions: 8 })
  // Messages are delayed, but not so much that a put uses a fallback.
  setNetwork(world, { tail: 0.2, tailMsMax: 60 })
  const seen: Seen = { wrong: [], failed: {}, decided: 0, stopped: false }
  for (let index = 0; index < 10; index++) race(world, `k${index}`, index, seen)
  for (let index = 0; index < 5; index++) lock(world, `lock${index}`, index, seen)
  world.add(5)
  for (let round = 0; round < 3; round++) {
    world.change(shuffled(world, round))
    world.runUntil(() => world.ring.change !== undefined, 10_000)
    expect(
      world.runUntil(() => world.ring.change === undefined, 60_000),
      'the change ends',
    ).toBe(true)
    world.pass(100)
  }
  seen.stopped = true
  world.pass(10_000)
  return seen
}

describe('one node decides while the ring changes', () => {
  it.each(seeds(1, 8))('one of several racing puts wins, and a lock has one holder (%i)', (seed) => {
    const { wrong, failed, decided } = run(seed)
    expect(wrong).toEqual([])
    expect(Object.keys(failed)).toEqual(['condition-failed'])
    expect(decided).toBeGreaterThan(1_000)
  })
})
