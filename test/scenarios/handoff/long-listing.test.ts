// A listing may omit later writes, but not the older objects that a replica receives while it runs.

import { expect, it } from 'vitest'
import { internalKey } from '../../../dist/lab/sim/client.js'
import { answerOf, mustPut, startWorld } from '../../lab/sim/helpers.js'
import { memoryAt } from '../../lab/sim/internals.js'
import { seeds } from '../../support/runs.js'

const [keys, partitions] = [80, 16]

it.each(seeds(1, 10))('a listing that began before a transfer finds every key (%i)', (seed) => {
  const world = startWorld({ seed, nodes: 3, n: 1, partitions })
  for (let at = 0; at < keys; at++) mustPut(world, `k${at}`, 'value', { w: 1, dw: 1, level: 'disk' })
  const listing = { prefix: internalKey(''), after: '', limit: keys, begunAt: world.now(), r: 1 }
  const countListed = () =>
    Array.from({ length: partitions }, (_, partition) =>
      world.client.scan({ ...listing, conflicts: 'siblings', partition }),
    ).flatMap((request) => answerOf(world, request).rows).length
  world.add(4)
  // The receiver must list its store, as it does when its data exceeds its memory.
  memoryAt(world, 4).hasAllRows = false
  world.change(Uint16Array.from(world.ring.owners, () => 4))
  expect(world.runUntil(() => world.ring.change !== undefined)).toBe(true)
  while (world.ring.change !== undefined) expect(countListed()).toBe(keys)
  expect(countListed()).toBe(keys)
})
