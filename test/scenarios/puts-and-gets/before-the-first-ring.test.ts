// A thread that has just started does not know the ring yet. Its gateway refuses requests immediately, and
// the client retries.

import { describe, expect, it } from 'vitest'
import { World } from '../../../dist/lab/sim/world.js'
import { answerOf, get, mustPut, startWorld, values } from '../../lab/sim/helpers.js'
import { forgetOwnStart } from '../../lab/sim/internals.js'

describe('a gateway without a ring', () => {
  it('refuses every request as unavailable, and serves requests once it has the ring', () => {
    const world = new World({ seed: 1, nodes: 3, knowsRing: false })
    const { client } = world
    const asked = [
      client.put('k', 'v'),
      client.put('k', 'v', { condition: 'absent' }),
      client.put('k', 'v', { returnPrevious: true, conflicts: 'last-write-wins' }),
      client.get('k'),
      client.get('k', { via: 'turn' }),
      client.scan({ partition: 0, prefix: '', after: '', limit: 1, begunAt: 0, conflicts: 'siblings', r: 1 }),
      client.audit(0, { repairs: true, deep: false }),
      client.audit(99, { repairs: true, deep: false }),
    ]
    for (const request of asked) {
      expect(answerOf(world, request), request.message.type).toMatchObject({ code: 'unavailable' })
    }
    // The gateway learns which nodes are up before it gets the ring.
    world.start()
    expect(answerOf(world, client.get('k'))).toMatchObject({ code: 'unavailable' })
    world.announceRing()
    world.pass(5)
    mustPut(world, 'k', 'v')
    expect(values(world, 'k')).toEqual(['v'])
    expect(answerOf(world, client.audit(99, { repairs: true, deep: false }))).toMatchObject({
      type: 'audit-failed',
    })
  })
})

it('a gateway does not wait for its own node, if it has not asked it because it is not up yet', () => {
  const world = startWorld({ seed: 1, nodes: 3 })
  mustPut(world, 'k', 'v', { w: 3 })
  forgetOwnStart(world, 3)
  const startedAt = world.now()
  expect(get(world, 'k', { via: 3, r: 3 })).toMatchObject({ code: 'unavailable' })
  expect(world.now() - startedAt).toBeLessThan(100)
  expect(values(world, 'k', { via: 3 })).toEqual(['v'])
})
