// A fallback fills one slot of a put, because its responses do not say which hint they concern.

import { expect, test } from 'vitest'
import { keyLedBy, mustPut, preference, sendAway, startWorld } from '../../lab/sim/helpers.js'

test('a fallback whose log has stalled gets one hint of a put, although two primaries are down', () => {
  const world = startWorld({ seed: 1, nodes: 6 })
  const key = keyLedBy(world, 1)
  const [, second, third, fallback] = preference(world, key)
  sendAway(world, [second, third])
  for (let at = 0; at < 30; at++) mustPut(world, key, 'v', { dw: 2, conflicts: 'last-write-wins' })
  world.pause(fallback, 250)
  world.client.put(key, 'v', { dw: 2, conflicts: 'last-write-wins' })
  world.pass(100)
  const keepers = []
  world.observers.push({ sent: ({ to, message }) => message.type === 'store-hint' && keepers.push(to.node) })
  world.client.put(key, 'v', { dw: 2, conflicts: 'last-write-wins' })
  world.pass(10)
  expect(keepers).toHaveLength(2)
  expect(new Set(keepers).size).toBe(2)
})
