// One source can hand a partition to several receivers, one for each n. After their takeovers, it must relay
// each read to the receiver for the n of that read's bucket.

import { expect, it } from 'vitest'
import { randomBelow, seededRandom } from '../../../dist/base/random.js'
import { preferenceList } from '../../../dist/core/ring/preference.js'
import { internalKey } from '../../../dist/lab/sim/client.js'
import { answerOf, fetchFrom, mustPut, partitionOfKey, startWorld } from '../../lab/sim/helpers.js'
import { seeds } from '../../support/runs.js'

const conflicts = 'last-write-wins'
const nodes = 5

function isListed(world, key, n) {
  const page = { partition: partitionOfKey(world, key), prefix: internalKey(key), after: '', limit: 9 }
  const request = world.client.scan({ ...page, begunAt: world.now(), conflicts, n, r: 1 })
  return answerOf(world, request).rows.length === 1
}

it.each(seeds(1, 20))('gets and listings find new keys of every n while the ring changes (%i)', (seed) => {
  const world = startWorld({ seed, nodes, n: 3, partitions: 8 })
  const random = seededRandom(seed, 1)
  const oldRing = world.ring
  const missed = []
  world.change(Uint16Array.from(oldRing.owners, () => 1 + randomBelow(random, nodes)))
  expect(world.runUntil(() => world.ring.change !== undefined)).toBe(true)
  for (let step = 0; step < 90 || world.ring.change !== undefined; step++) {
    const [key, n] = [`k${step}.`, 1 + (step % 3)]
    mustPut(world, key, 'value', { n, w: n, conflicts })
    if (!isListed(world, key, n)) missed.push(`listing of ${key} with n = ${n}`)
    // A gateway that has not heard of the change yet asks these nodes.
    for (const node of preferenceList(oldRing, partitionOfKey(world, key)).slice(0, n))
      if (!fetchFrom(world, node, key, n).object) missed.push(`get of ${key} with n = ${n} from node ${node}`)
  }
  expect(missed).toEqual([])
})
