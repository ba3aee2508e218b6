// A hint that was first memory-only and then became durable appears twice in a page: as a row, and as a
// volatile key.

import { expect, it } from 'vitest'
import type { NodeId } from '../../../dist/base/units.js'
import {
  keyLedBy,
  mustPut,
  preference,
  separate,
  settle,
  startLedWorld,
  valuesAtEach,
} from '../../lab/sim/helpers.js'
import { holdsHint } from '../../lab/sim/internals.js'
import { seeds } from '../../support/runs.js'

function story(seed: number, lastAt?: number) {
  const world = startLedWorld({ seed, nodes: 5 })
  const key = keyLedBy(world, 1)
  const [first, second, , fourth] = preference(world, key) as [NodeId, NodeId, NodeId, NodeId]
  const options = { coordinator: first, conflicts: 'last-write-wins' } as const
  separate(world, first, second)
  world.client.put(key, 'v0', { ...options, w: 2, level: 'memory' })
  world.pass(1_500)
  mustPut(world, key, 'v1', { ...options, w: 3, level: 'memory' })
  // The bucket is made durable.
  mustPut(world, key, 'v2', { ...options, w: 3, dw: 3, level: 'disk' })
  const holds = () => holdsHint(world, fourth, second, key)
  expect(holds()).toBe(true)
  let sent = 0
  const { network } = world
  const send = network.send
  network.send = (delivery) => {
    if (delivery.from === fourth && delivery.envelope.message.type === 'replicate') sent++
    send.call(network, delivery)
  }
  if (lastAt === undefined) world.runUntil(() => !holds())
  else {
    world.pass(lastAt - world.now())
    mustPut(world, key, 'v3', { ...options, w: 3, dw: 1, level: 'disk' })
  }
  return { world, key, sent: () => sent }
}

it('a hint that is both a row and a volatile key is sent once', () => {
  expect(story(1).sent()).toBe(1)
})

it('a hint that is both a row and a volatile key is not deleted if it is overwritten between two confirmations', () => {
  const lost: string[] = []
  for (const seed of seeds(1, 40)) {
    const deletedAt = story(seed).world.now()
    for (let before = 0; before <= 0.3; before += 0.02) {
      const { world, key } = story(seed, deletedAt - before)
      world.network.healAll()
      settle(world, 30_000)
      const each = valuesAtEach(world, key).map(([value]) => value)
      if (each.some((value) => value !== 'v3'))
        lost.push(`seed ${seed}, ${before.toFixed(2)} ms before: ${each}`)
    }
  }
  expect(lost).toEqual([])
})
