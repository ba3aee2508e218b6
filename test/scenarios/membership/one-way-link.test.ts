// All messages from node 1 to node 2 are lost, while those from 2 to 1 arrive. Only a response proves that
// node 2 has received something from node 1, so node 2's own requests, probes and gossip must not clear the
// suspicion.

import { expect, it } from 'vitest'
import type { World } from '../../../dist/lab/sim/world.js'
import { answerOf, keyLedBy, nodeOf, preference, startLedWorld } from '../../lab/sim/helpers.js'

/** Returns a key whose first primary is `coordinator`, and whose primaries include `replica`. */
function keyOf(world: World, coordinator: number, replica: number): string {
  for (let i = 0; ; i++) {
    const key = keyLedBy(world, coordinator, `key-${i}`)
    if (preference(world, key).slice(0, 3).includes(replica)) return key
  }
}

it.each([
  { nodes: 5, bothWrite: true },
  { nodes: 3, bothWrite: true },
  { nodes: 5, bothWrite: false, gossipEveryMs: 1_000 },
  { nodes: 3, bothWrite: false, gossipEveryMs: 1_000 },
  { nodes: 3, bothWrite: false, antiEntropyEveryMs: 1_000 },
])('node 1 suspects node 2 once, and puts do not wait for it again: %o', ({ bothWrite, ...options }) => {
  const { nodes } = options
  const world = startLedWorld({ seed: 1, partitions: 64, ...options })
  const key = keyOf(world, 1, 2)
  const other = keyOf(world, 2, 1)
  world.network.cutLink(1, 2)
  let changes = 0
  let last: string | undefined
  let stalled = 0
  const writes = { w: 2, dw: 1, timeoutMs: 5_000, conflicts: 'last-write-wins' } as const
  for (let i = 0; i < 300; i++) {
    // Node 2 also sends requests to node 1, gets no response, and probes it.
    if (bothWrite) world.client.put(other, `o${i}`, { ...writes, coordinator: 2 })
    const begun = world.now()
    const request = world.client.put(key, `v${i}`, { ...writes, w: nodes === 3 ? 2 : 3, coordinator: 1 })
    answerOf(world, request)
    if (world.now() - begun > 200) stalled++
    world.pass(100)
    const seen = nodeOf(world, 1).dispatcher?.cluster.seen?.nodes.find(({ node }) => node === 2)?.state
    if (seen !== last) changes++
    last = seen
  }
  expect({ changes, stalled, last }).toMatchObject({ last: 'suspected' })
  expect(changes).toBeLessThanOrEqual(6)
  expect(stalled).toBeLessThanOrEqual(3)
})
