// FoundationDB's swizzle-clog: links are clogged one after the other and freed in another order, so that
// delayed messages arrive all at once. No write is lost, every request gets a response, and all replicas are
// equal soon after the last link is freed.

import { describe, expect, it } from 'vitest'
import { randomBelow, seededRandom, shuffled } from '../../../dist/base/random.js'
import { textsOf } from '../../../dist/lab/sim/client.js'
import { drainHints, mustGet, startWorld, valuesAtEach } from '../../lab/sim/helpers.js'
import { seeds } from '../../support/runs.js'

describe('links that are clogged one by one and freed in another order', () => {
  it.each(seeds(1, 15))('delay requests, but lose no acknowledged write (seed %i)', (seed) => {
    const world = startWorld({ seed, nodes: 5, antiEntropyEveryMs: 300 })
    const random = seededRandom(seed, 9)
    const requests = []
    for (let round = 0; round < 3; round++) {
      const nodes = shuffled([0, 1, 2, 3, 4, 5], random).slice(0, 4)
      for (const [index, node] of nodes.entries()) {
        const freeAfterMs = 200 + 400 * randomBelow(random, 4) + index
        for (const other of [0, 1, 2, 3, 4, 5]) {
          if (other === node) continue
          world.network.clog(node, other, freeAfterMs)
          world.network.clog(other, node, freeAfterMs)
        }
        for (let i = 0; i < 5; i++) {
          const key = `k${randomBelow(random, 12)}`
          requests.push({ key, request: world.client.put(key, `${key}-${requests.length}`, { w: 2 }) })
        }
        world.pass(50 + randomBelow(random, 200))
      }
      world.pass(2_000)
    }
    world.pass(10_000)
    expect(requests.filter(({ request }) => request.response === undefined)).toEqual([])
    drainHints(world)
    world.pass(20_000)
    for (const { key, request } of requests) {
      if (request.response?.type !== 'put-answered') continue
      const value = Buffer.from((request.message as { value: Uint8Array }).value).toString()
      expect(textsOf(mustGet(world, key, { r: 3 }).object), key).toContain(value)
      const [first, ...others] = valuesAtEach(world, key)
      for (const other of others) expect(other).toEqual(first)
    }
  })
})
