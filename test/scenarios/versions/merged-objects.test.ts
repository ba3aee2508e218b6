// Merging concurrent writes can produce a larger object than a client may write (`objectBytesMax`, an eighth
// of a node's memory). Replicas still store it, because a repair is never refused for its size. Each single
// value here is within `valueBytesMax`.

import { describe, expect, it } from 'vitest'
import type { NodeId } from '../../../dist/base/units.js'
import { textsOf } from '../../../dist/lab/sim/client.js'
import { copyAt, keyLedBy, mustGet, nodeOf, preference, startWorld } from '../../lab/sim/helpers.js'

const memoryBytes = 1024 * 1024
const large = memoryBytes / 16 - 100

describe('after two concurrent puts of 64 KB each', () => {
  function together(seed: number) {
    const world = startWorld({ seed, nodes: 3, memoryBytes, network: { delayMsMin: 2, delayMsMax: 3 } })
    const key = keyLedBy(world, 1)
    const [first, second, third] = preference(world, key) as [NodeId, NodeId, NodeId]
    const puts = [first, second].map((coordinator) =>
      world.client.put(key, `${coordinator}${'x'.repeat(large)}`, { w: 3, dw: 3, coordinator }),
    )
    world.pass(5_000)
    for (const { response } of puts) expect(response).toMatchObject({ type: 'put-answered', stored: 3 })
    return { world, key, third }
  }

  it('a node that loses its disk catches up completely', () => {
    const { world, third } = together(1)
    nodeOf(world, third).wipe()
    world.notifySupervisor({
      type: 'node-exited',
      node: third,
      generation: 1,
      reason: 'wiped',
      failure: true,
    })
    world.pass(120_000)
    expect(world.whole).toBe(true)
  })

  it('a wiped replica gets both siblings back', () => {
    const { world, key, third } = together(2)
    nodeOf(world, third).wipe()
    world.notifySupervisor({
      type: 'node-exited',
      node: third,
      generation: 1,
      reason: 'wiped',
      failure: true,
    })
    world.pass(5_000)
    for (let i = 0; i < 5; i++) {
      mustGet(world, key, { r: 3 })
      world.pass(500)
    }
    expect(textsOf(copyAt(world, third, key))).toHaveLength(2)
  })
})
