// Validation of ring.json at startup. Invalid content is refused with a reason, because with a wrong ring the
// cluster would look for its data in the wrong places.

import { describe, expect, it } from 'vitest'
import { rebalance } from '../../../dist/core/ring/planning/rebalance.js'
import { createRing } from '../../../dist/core/ring/ring.js'
import type { World } from '../../../dist/lab/sim/world.js'
import { mustPut, settle, startWorld, values } from '../../lab/sim/helpers.js'

type Stored = Record<string, unknown> & { change: Record<string, unknown> }

/** Returns a world in which node 5 is in the middle of joining. */
function changing(seed: number): World {
  const world = startWorld({ seed, nodes: 4, partitions: 8 })
  for (let i = 0; i < 20; i++) mustPut(world, `k${i}`, `of ${i}`, { w: 3, dw: 3 })
  world.add(5)
  const members = [1, 2, 3, 4, 5].map((node) => ({ node, weight: 1, host: '', zone: '' }))
  world.change(rebalance(world.ring.owners, members, 3))
  expect(world.runUntil(() => world.ring.change !== undefined, 1_000)).toBe(true)
  return world
}

const damages: readonly (readonly [string, (ring: Stored) => unknown])[] = [
  ['a number instead of an object', () => 7],
  ['null', () => null],
  ['an epoch below 0', (ring) => ({ ...ring, epoch: -1 })],
  ['no partitions', (ring) => ({ ...ring, partitions: 0 })],
  ['no copies', (ring) => ({ ...ring, copies: 0 })],
  ['more copies than nodes', (ring) => ({ ...ring, copies: 9 })],
  ['an unknown hash', (ring) => ({ ...ring, hash: 'crc' })],
  ['half a seed', (ring) => ({ ...ring, seed: [1] })],
  ['a non-numeric seed', (ring) => ({ ...ring, seed: [1, 'x'] })],
  ['no nodes', (ring) => ({ ...ring, nodes: [] })],
  ['a node 0', (ring) => ({ ...ring, nodes: [0, 1, 2, 3, 4] })],
  ['a node twice', (ring) => ({ ...ring, nodes: [1, 2, 3, 4, 4] })],
  ['nodes out of order', (ring) => ({ ...ring, nodes: [5, 4, 3, 2, 1] })],
  ['too few owners', (ring) => ({ ...ring, owners: [1] })],
  ['an owner that is not a member', (ring) => ({ ...ring, owners: Array(8).fill(9) })],
  ['an invalid change', (ring) => ({ ...ring, change: 7 })],
  ['a change without owners', (ring) => ({ ...ring, change: { ...ring.change, owners: undefined } })],
  ['a change with flags missing', (ring) => ({ ...ring, change: { ...ring.change, moved: [0] } })],
  [
    'a change with invalid moved flags',
    (ring) => ({ ...ring, change: { ...ring.change, moved: Array(8).fill(2) } }),
  ],
  ['a change without copies', (ring) => ({ ...ring, change: { ...ring.change, copies: 0 } })],
]

describe('ring.json', () => {
  it('that is valid is loaded, even in the middle of a change', () => {
    const world = changing(1)
    world.crashAndRestart('process', 0)
    expect(world.runUntil(() => world.ring.change === undefined, 120_000)).toBe(true)
    settle(world)
    for (let i = 0; i < 20; i++) expect(values(world, `k${i}`, { r: 3 })).toEqual([`of ${i}`])
  })

  it.each(damages)('that has %s is refused: the process does not start', (_what, damage) => {
    const world = changing(2)
    world.members.ringFile = JSON.stringify(damage(JSON.parse(world.members.ringFile)))
    expect(() => world.crashAndRestart('process', 0)).toThrow(
      expect.objectContaining({ code: 'data-dir-invalid' }),
    )
  })

  it('cannot be created with duplicate nodes, or with more replicas than nodes', () => {
    const { ring } = startWorld({ seed: 3, nodes: 3 })
    expect(() => createRing({ ...ring, nodes: [1, 1, 2] })).toThrow('a node is named twice')
    expect(() => createRing({ ...ring, copies: 4 })).toThrow('more copies than nodes')
  })
})
