// The walk that a host uses to find the writes that its home may be missing. It returns every key with a
// recent version, deleted or not, even while nodes die and partitions move.

import { describe, expect, it, vi } from 'vitest'
import { randomBelow, seededRandom } from '../../../dist/base/random.js'
import type { NodeId } from '../../../dist/base/units.js'
import { keysIn } from '../../../dist/core/protocol/key-list.js'
import { rebalance } from '../../../dist/core/ring/planning/rebalance.js'
import type { Timestamp } from '../../../dist/core/versions/object.js'
import { internalKey } from '../../../dist/lab/sim/client.js'
import type { World } from '../../../dist/lab/sim/world.js'
import { answerOf, mustPut, startWorld } from '../../lab/sim/helpers.js'
import { seeds } from '../../support/runs.js'

const nodes = 5

/** Walks all partitions as the replicator does, and retries any page that fails. */
function walk(world: World, since: Timestamp, between: () => void): string[] {
  const found: string[] = []
  for (let partition = 0; partition < world.ring.partitions; partition++) {
    const begunAt = world.now()
    let after: string | undefined = ''
    for (let tries = 0; after !== undefined;) {
      between()
      const answer = answerOf(
        world,
        world.client.scan({
          form: 'keys',
          partition,
          prefix: internalKey(''),
          after,
          limit: 3,
          begunAt,
          conflicts: 'siblings',
          r: 2,
          since,
        }),
      )
      if (answer.type === 'scan-answered') {
        for (const key of keysIn(answer.keys)) found.push(key.toString())
        after = answer.next
      } else {
        expect(++tries, `partition ${partition} of seed ${world.seed}`).toBeLessThan(100)
        world.pass(100)
      }
    }
  }
  return found
}

describe('a walk', () => {
  it('reads no empty partition from the store, but finds a tombstone that is alone in its partition', () => {
    const world = startWorld({ seed: 1, nodes: 3, n: 3, partitions: 64 })
    mustPut(world, 'k', '', { change: 'delete', context: mustPut(world, 'k', 'v').context })
    world.pass(1_000)
    const reads = [...world.nodes.values()].map(({ disk }) => vi.spyOn(disk, 'walk'))
    expect(walk(world, 1, () => {})).toEqual(['k'])
    expect(reads.map(({ mock }) => mock.calls.length)).toEqual([1, 1, 1])
  })

  it.each(seeds(1, 30))('returns every key with a version at or after the given timestamp (%i)', (seed) => {
    const world = startWorld({ seed, nodes, n: 3, partitions: 8, antiEntropyEveryMs: 500 })
    const random = seededRandom(seed, 13)
    const write = (name: string, count: number) =>
      Array.from({ length: count }, (_, index) => {
        const key = `${name}${index}`
        const answer = mustPut(world, key, 'v', random() < 0.2 ? { expires: world.wall() + 10 } : {})
        const isDeleted = random() < 0.3
        if (isDeleted) mustPut(world, key, '', { change: 'delete', context: answer.context })
        return key
      })
    const early = write('early', 20)
    world.pass(1_000)
    const since = mustPut(world, 'first', 'v').context.stamp
    // Timestamps from different coordinators are not ordered within one millisecond.
    world.pass(2)
    const late = ['first', ...write('late', 40)]
    // An early key that is written again counts as late.
    for (const key of early.splice(0, 5)) {
      mustPut(world, key, 'again')
      late.push(key)
    }
    expect(walk(world, since, () => {}).sort()).toEqual([...late].sort())
    const act = () => {
      const what = random()
      if (what < 0.1) {
        const alive = [...world.nodes.values()].filter(({ alive }) => alive).map(({ node }) => node)
        if (alive.length === nodes) world.kill(alive[randomBelow(random, nodes)] as NodeId)
      } else if (what < 0.2 && world.ring.change === undefined) {
        const left = world.ring.nodes.length < nodes ? 0 : 1 + randomBelow(random, nodes)
        const members = [1, 2, 3, 4, 5].filter((node) => node !== left)
        world.change(
          rebalance(
            world.ring.owners,
            members.map((node) => ({ node, weight: 1, host: '', zone: '' })),
            world.replicaCount,
          ),
        )
      }
      world.pass(randomBelow(random, 200))
    }
    const found = new Set(walk(world, since, act))
    expect(late.filter((key) => !found.has(key))).toEqual([])
  })
})
