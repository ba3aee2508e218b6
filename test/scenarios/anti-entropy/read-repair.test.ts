// Read repair (Dynamo 5). After it has responded, a read updates the replicas that are missing a version of
// the key, once. It costs nothing when the replicas are equal.

import { describe, expect, it } from 'vitest'
import type { Random } from '../../../dist/base/random.js'
import { textsOf } from '../../../dist/lab/sim/client.js'
import type { World } from '../../../dist/lab/sim/world.js'
import {
  copyAt,
  fetchFrom,
  keyLedBy,
  mustGet,
  mustPut,
  preference,
  separate,
  setNetwork,
  settle,
  startWorld,
  values,
  valuesAtEach,
} from '../../lab/sim/helpers.js'
import { Workload } from '../../lab/sim/workload.js'
import { seeds } from '../../support/runs.js'

/** Counts the `replicate` messages that are sent while `act` runs and shortly after. */
function copiesSent(world: World, act: () => void): number {
  const before = world.transcript.lines.length
  act()
  world.pass(500)
  return world.transcript.lines.slice(before).filter((line) => line.includes(' replicate ')).length
}

/** Returns a world in which the third replica has missed the writes of `act`. */
function missed(seed: number, act: (world: World, key: string) => void): { world: World; key: string } {
  const world = startWorld({ seed, nodes: 3 })
  const key = keyLedBy(world, 1)
  const [first, second, third] = preference(world, key) as [number, number, number]
  mustPut(world, key, 'before', { w: 3 })
  separate(world, first, third)
  separate(world, second, third)
  act(world, key)
  world.network.healAll()
  return { world, key }
}

describe('a replica that missed a write', () => {
  it('is repaired by one read, and the next read sends no repair', () => {
    const { world, key } = missed(1, (w, k) => {
      const { object } = mustGet(w, k)
      mustPut(w, k, 'after', { w: 2, context: { clock: object?.clock ?? [], stamp: 0 } })
    })
    expect(valuesAtEach(world, key)).toEqual([['after'], ['after'], ['before']])
    expect(copiesSent(world, () => expect(values(world, key)).toEqual(['after']))).toBe(1)
    expect(valuesAtEach(world, key)).toEqual([['after'], ['after'], ['after']])
    expect(copiesSent(world, () => values(world, key))).toBe(0)
  })

  it('is also repaired if that write created the key', () => {
    const world = startWorld({ seed: 2, nodes: 3 })
    const key = keyLedBy(world, 2)
    const [first, second, third] = preference(world, key) as [number, number, number]
    separate(world, first, third)
    separate(world, second, third)
    mustPut(world, key, 'new', { w: 2 })
    world.network.healAll()
    expect(copyAt(world, third, key)).toBeUndefined()
    expect(copiesSent(world, () => values(world, key))).toBe(1)
    expect(valuesAtEach(world, key)).toEqual([['new'], ['new'], ['new']])
  })

  it('is also repaired if that write was a delete, and the value does not come back', () => {
    const { world, key } = missed(3, (w, k) => {
      const { object } = mustGet(w, k)
      mustPut(w, k, '', { w: 2, change: 'delete', context: { clock: object?.clock ?? [], stamp: 0 } })
    })
    expect(textsOf(copyAt(world, preference(world, key)[2] as number, key))).toEqual(['before'])
    expect(values(world, key)).toEqual([])
    world.pass(500)
    expect(valuesAtEach(world, key)).toEqual([[], [], []])
    expect(values(world, key, { r: 1 })).toEqual([])
  })
})

describe('replicas that hold different siblings', () => {
  it('all hold both siblings after one read', () => {
    const world = startWorld({ seed: 4, nodes: 3 })
    const key = keyLedBy(world, 1)
    const [first, second, third] = preference(world, key) as [number, number, number]
    separate(world, first, second)
    separate(world, first, third)
    separate(world, second, third)
    mustPut(world, key, 'one', { w: 1, dw: 0, coordinator: first })
    mustPut(world, key, 'two', { w: 1, dw: 0, coordinator: second })
    world.network.healAll()
    expect(copiesSent(world, () => values(world, key, { r: 3 }))).toBe(3)
    for (const found of valuesAtEach(world, key)) expect(found.sort()).toEqual(['one', 'two'])
    expect(copiesSent(world, () => values(world, key, { r: 3 }))).toBe(0)
  })
})

describe('a read', () => {
  it('does not wait for a stale replica that does not respond', () => {
    const { world, key } = missed(5, (w, k) => mustPut(w, k, 'after', { w: 2 }))
    const third = preference(world, key)[2] as number
    world.network.cutLink(third, 0)
    const begun = world.now()
    expect(values(world, key, { r: 2 }).sort()).toEqual(['after', 'before'])
    expect(world.now() - begun).toBeLessThan(5)
    // The replica has not responded, so the gateway does not know that it is stale.
    expect(copiesSent(world, () => {})).toBe(0)
  })

  it('of equal replicas sends no repair, after any sequence of events', () => {
    for (const seed of seeds(1, 40)) {
      const world = startWorld({ seed, nodes: 4 })
      const nemesis = (_: World, random: Random, step: number) => {
        if (step % 9 === 0) setNetwork(world, { loss: random() < 0.5 ? 0.3 : 0, reordering: random() < 0.5 })
      }
      const write = { w: 1, dw: 0, timeoutMs: 500 }
      new Workload(world, { steps: 60, keys: 4, write, r: 1, nemesis }).run()
      setNetwork(world, { loss: 0, reordering: false })
      // Hints whose delivery was lost are sent again some seconds later.
      settle(world, 15_000)
      for (let k = 0; k < 4; k++) {
        const key = `k${k}`
        mustGet(world, key, { r: 3 })
        world.pass(500)
        const copies = preference(world, key)
          .slice(0, 3)
          .map((node) => fetchFrom(world, node, key))
        for (const copy of copies) expect(copy, `seed ${seed}, ${key}`).toEqual(copies[0])
        expect(
          copiesSent(world, () => mustGet(world, key, { r: 3 })),
          `seed ${seed}, ${key}`,
        ).toBe(0)
      }
    }
  })
})
