// Two of three replicas have lost an acknowledged write: it is corrupt on one and missing on the other.
// Overwriting the corrupt object must not make that replica count toward a read quorum until it has fetched
// the lost write from the third.

import { expect, test } from 'vitest'
import type { NodeId } from '../../../dist/base/units.js'
import { internalKey, textsOf } from '../../../dist/lab/sim/client.js'
import { objectRow } from '../../../dist/storage/row-keys.js'
import {
  get,
  mustPut,
  nodeOf,
  partitionOfKey,
  preference,
  sendAway,
  separate,
  startWorld,
  values,
} from '../../lab/sim/helpers.js'

test.each([1, 2, 3, 4, 5, 6])(
  'a read of a corrupt and a stale replica does not miss an acknowledged write (seed %i)',
  (seed) => {
    const world = startWorld({ seed, nodes: 3, warms: false, antiEntropyEveryMs: 0 })
    const key = 'k'
    mustPut(world, key, 'old', { w: 3, dw: 3 })
    world.pass(3_000)
    const [first, second, third] = preference(world, key) as [NodeId, NodeId, NodeId]
    const row = objectRow(partitionOfKey(world, key), internalKey(key))
    nodeOf(world, first).disk.commit([{ row, value: Buffer.alloc(20, 1) }], 'disk', () => {})
    nodeOf(world, second).disk.commit([{ row, value: undefined }], 'disk', () => {})
    world.pass(10)
    world.crash('process')
    world.start()
    expect(world.runUntil(() => world.whole)).toBe(true)
    mustPut(world, key, 'new', { coordinator: second, w: 3 })
    // The third node reaches the other nodes, but not the client.
    separate(world, 0, third)
    const seen: string[][] = []
    for (let tries = 0; tries < 40; tries++) {
      const answer = get(world, key, { r: 2, timeoutMs: 200 })
      if (answer.type === 'get-answered') seen.push(textsOf(answer.object).sort())
      world.pass(50)
    }
    expect(seen.at(-1)).toEqual(['new', 'old'])
    for (const each of seen) expect(each).toContain('old')
  },
)

test('a partition with a corrupt object becomes readable again although one node is down', () => {
  const world = startWorld({ seed: 7, nodes: 3, partitions: 1, warms: false, antiEntropyEveryMs: 0 })
  for (const key of ['k', 'other']) mustPut(world, key, 'old', { w: 3, dw: 3 })
  world.pass(3_000)
  const [first, second, third] = preference(world, 'k') as [NodeId, NodeId, NodeId]
  const row = objectRow(partitionOfKey(world, 'k'), internalKey('k'))
  nodeOf(world, first).disk.commit([{ row, value: Buffer.alloc(20, 1) }], 'disk', () => {})
  world.pass(10)
  world.crash('process')
  world.start()
  expect(world.runUntil(() => world.whole)).toBe(true)
  sendAway(world, [third])
  mustPut(world, 'k', 'new', { coordinator: second, w: 2 })
  world.pass(15_000)
  expect(values(world, 'other', { r: 2 })).toEqual(['old'])
  expect(values(world, 'k', { r: 2 }).sort()).toEqual(['new', 'old'])
})
