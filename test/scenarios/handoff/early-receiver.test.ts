// A node that will receive a position is no replica until it has taken over. Readers still ask the old
// replicas, so its copy must not count toward a write's quorum.

import { expect, it } from 'vitest'
import { deciderWord, nodeIn, timestampIn } from '../../../dist/actors/deciders.js'
import { mustPut, partitionOfKey, preference, startWorld, valuesAtEach } from '../../lab/sim/helpers.js'

const exact = { exact: true, conflicts: 'last-write-wins', w: 3, dw: 3, pw: 3, level: 'disk' } as const

it('a receiver that the ownership word names does not decide before it has taken over', () => {
  const world = startWorld({ seed: 1, nodes: 4, n: 3, partitions: 8 })
  const [key, receiver] = ['k', 5]
  const partition = partitionOfKey(world, key)
  const [giver] = preference(world, key)
  world.add(receiver)
  world.network.cutLink(receiver, giver)
  world.change(Uint16Array.from(world.ring.owners, (owner, at) => (at === partition ? receiver : owner)))
  world.pass(50)
  // A node that was the decider in an earlier ring keeps the word until a request reaches it.
  const word = world.deciders.read(partition)
  world.deciders.replace(partition, word, deciderWord(timestampIn(word) + 1, receiver))

  mustPut(world, key, 'value', exact)

  expect(preference(world, key)[0]).toBe(giver)
  expect(valuesAtEach(world, key)).toEqual([['value'], ['value'], ['value']])
  expect(nodeIn(world.deciders.read(partition))).not.toBe(receiver)
})
