// Buckets with different numbers of replicas share the decider of each partition.

import { expect, test } from 'vitest'
import { keyLedBy, mustPut, partitionOfKey, startWorld } from '../../lab/sim/helpers.js'

test.each([
  ['a default', {}],
  ['an exact', { conflicts: 'last-write-wins', exact: true, pw: 2, dw: 2 }],
])('conditional puts in %s bucket and in one with a single replica agree on a decider', (_name, options) => {
  // Equal delays keep the two puts in step.
  const world = startWorld({ seed: 1, nodes: 3, network: { delayMsMin: 0.1, delayMsMax: 0.1 } })
  const partition = partitionOfKey(world, keyLedBy(world, 2))
  const keys = Array.from({ length: 200 }, (_, at) => `k${at}`)
  const [first, single, other] = keys.filter((key) => partitionOfKey(world, key) === partition)
  // An exact put makes node 1 the decider.
  mustPut(world, first, 'v', { conflicts: 'last-write-wins', exact: true, pw: 2, dw: 2 })
  const puts = [
    world.client.put(single, 'v', { condition: 'absent', n: 1, w: 1 }),
    world.client.put(other, 'v', { condition: 'absent', ...options }),
  ]
  world.pass(100)
  expect(puts.map(({ response }) => response?.type)).toEqual(['put-answered', 'put-answered'])
})
