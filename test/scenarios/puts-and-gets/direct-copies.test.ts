// In a direct put, the gateway chooses the replicas from the ring that it knows. A node that is not a replica
// in the current ring refuses the write. Otherwise an acknowledged write could be stored where no read looks
// for it.

import { expect, test } from 'vitest'
import type { NodeId } from '../../../dist/base/units.js'
import { singleAddress, vnodeAddress } from '../../../dist/core/protocol/address.js'
import { Copy } from '../../../dist/core/protocol/write.js'
import { hashOf, partitionOf } from '../../../dist/core/ring/ring.js'
import { withMode } from '../../../dist/core/versions/mode.js'
import { encodeObject } from '../../../dist/core/versions/object-codec.js'
import { internalKey, textsOf } from '../../../dist/lab/sim/client.js'
import { copyAt, preference, startWorld } from '../../lab/sim/helpers.js'

test('a replica accepts a direct put, and any other node refuses it', () => {
  const world = startWorld({ seed: 4, nodes: 5 })
  const key = internalKey('k')
  const hash = hashOf(world.ring, key)
  const dot = { actor: 5, counter: 1 }
  const encoding = withMode(0, 'last-write-wins', false, 3)
  const sibling = { dot, stamp: 1, expires: 0, deleted: false, encoding, value: Buffer.from('v') }
  const object = encodeObject({ clock: [{ ...dot, time: 1 }], siblings: [sibling] }, hash)
  const [first, , , stranger] = preference(world, 'k') as [NodeId, NodeId, NodeId, NodeId]
  for (const node of [first, stranger]) {
    const to = vnodeAddress(node, partitionOf(world.ring, hash))
    const message = new Copy(key, hash, object, 'memory')
    const from = singleAddress('gateway', 0)
    world.client.sendTo({ to, from, request: 1_000 + node, deadline: world.now() + 1_000, message })
  }
  world.pass(100)
  expect(textsOf(copyAt(world, first, 'k'))).toEqual(['v'])
  expect(copyAt(world, stranger, 'k')).toBeUndefined()
})
