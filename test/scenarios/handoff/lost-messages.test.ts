// A handoff (Dynamo 4.9) while messages between the old and the new owner are lost, as they could be between
// hosts. Each request is retried, and an old owner that never responds delays no other transfer.

import { describe, expect, it } from 'vitest'
import type { NodeId } from '../../../dist/base/units.js'
import type { Message } from '../../../dist/core/protocol/envelope.js'
import type { World } from '../../../dist/lab/sim/world.js'
import { mustPut, preference, startWorld, values } from '../../lab/sim/helpers.js'

/** Drops the first `times` messages of this type from each vnode to each node. */
function lose(world: World, type: Message['type'], times: number): { lost: number } {
  const count = { lost: 0 }
  const { network } = world
  const send = network.send.bind(network)
  const lostBy = new Map<string, number>()
  network.send = (delivery) => {
    const { message, from, to } = delivery.envelope
    const who = `${from.node}/${from.partition} ${to.node}`
    const before = lostBy.get(who) ?? 0
    if (message.type !== type || before >= times) return send(delivery)
    lostBy.set(who, before + 1)
    count.lost++
  }
  return count
}

function filled(seed: number): World {
  const world = startWorld({ seed, nodes: 4, n: 3, partitions: 8 })
  for (let i = 0; i < 40; i++) mustPut(world, `k${i}`, `of k${i}`, { w: 2 })
  return world
}

/** Moves all partitions of `leaver` to `joiner`, and returns how long the change took. */
function replace(world: World, leaver: NodeId, joiner: NodeId): number {
  world.add(joiner)
  world.change(Uint16Array.from(world.ring.owners, (owner) => (owner === leaver ? joiner : owner)))
  expect(world.runUntil(() => world.ring.change !== undefined)).toBe(true)
  const begun = world.now()
  expect(world.runUntil(() => world.ring.change === undefined, 120_000)).toBe(true)
  return world.now() - begun
}

describe('when handoff messages are lost', () => {
  it.each(['forward-writes', 'forwarding-started', 'take-over', 'taken-over'] as const)(
    'a `%s` that is lost twice is resent long before the claimant would restart the transfer',
    (type) => {
      const world = filled(1)
      const count = lose(world, type, 2)
      expect(replace(world, 1, 5)).toBeLessThan(15_000)
      expect(count.lost).toBeGreaterThan(4)
      for (let i = 0; i < 40; i++) expect(values(world, `k${i}`, { r: 2 })).toEqual([`of k${i}`])
    },
  )

  it('an old owner that ignores requests does not block other transfers, and gets the requests again later', () => {
    const world = filled(2)
    const deaf = preference(world, 'k0')[0] as NodeId
    const { network } = world
    const send = network.send.bind(network)
    let isDeaf = true
    let ignored = 0
    network.send = (delivery) => {
      const { message, to } = delivery.envelope
      if (isDeaf && message.type === 'forward-writes' && to.node === deaf) ignored++
      else send(delivery)
    }
    world.schedule(20_000, () => {
      isDeaf = false
    })
    // In the meantime, one transfer from the unresponsive node was restarted, with a bounded request rate.
    expect(replace(world, deaf, 5)).toBeLessThan(25_000)
    expect(ignored).toBeGreaterThan(10)
    expect(ignored).toBeLessThan(200)
    for (let i = 0; i < 40; i++) expect(values(world, `k${i}`, { r: 2 })).toEqual([`of k${i}`])
  })
})
