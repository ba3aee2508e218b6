// A put needs only w healthy nodes, whichever nodes were slow when it started, unless a majority of its
// primaries stays paused.

import { expect, test } from 'vitest'
import { randomBelow, seededRandom, shuffled } from '../../../dist/base/random.js'
import {
  answerOf,
  drainHints,
  hintsOf,
  preference,
  separate,
  startWorld,
  valuesAtEach,
} from '../../lab/sim/helpers.js'
import { seeds } from '../../support/runs.js'

test.each(seeds(1, 100))('puts with w = 3 succeed once three of five nodes are healthy (seed %i)', (seed) => {
  const random = seededRandom(seed)
  const world = startWorld({ seed, nodes: 5 })
  const nodes = shuffled([1, 2, 3, 4, 5], random)
  const [blocked, others] = [nodes.slice(0, 2), nodes.slice(2)]
  world.pause(blocked[0], 15_000)
  for (let thread = 0; thread <= 5; thread++) if (thread !== blocked[1]) separate(world, thread, blocked[1])
  world.pass(1_000)
  const keys = Array.from({ length: 30 }, (_, at) => `key ${at}`)
  const requests = keys.map((key, at) => {
    if (at % 5 === 0) world.pause(others[randomBelow(random, 3)], randomBelow(random, 800))
    world.pass(randomBelow(random, 150))
    const conflicts = at % 2 === 0 ? 'siblings' : 'last-write-wins'
    return world.client.put(key, 'value', { w: 3, dw: randomBelow(random, 4), conflicts, timeoutMs: 6_000 })
  })
  for (const request of requests) {
    expect(answerOf(world, request)).toMatchObject({ type: 'put-answered', stored: 3 })
  }

  // Each blocked primary has a hint, so three copies remain after the other hints are delivered.
  world.pass(1_000)
  for (const node of blocked) {
    const hints = others.reduce((sum, keeper) => sum + (hintsOf(world)[`${keeper}->${node}`] ?? 0), 0)
    const missed = keys.filter((key) => preference(world, key).slice(0, 3).includes(node))
    expect(hints).toBeGreaterThanOrEqual(missed.length)
  }
  world.network.healAll()
  world.pass(15_000)
  drainHints(world)
  for (const key of keys) expect(valuesAtEach(world, key)).toEqual([['value'], ['value'], ['value']])
})
