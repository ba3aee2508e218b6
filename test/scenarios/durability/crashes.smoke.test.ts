// Which writes survive which failure. The death of a thread loses nothing, because the next incarnation
// adopts its memory. A process crash loses no write at level `os`, and a power failure loses no write at
// level `disk`.

import { describe, expect, it } from 'vitest'
import { type Random, randomBelow } from '../../../dist/base/random.js'
import type { World } from '../../../dist/lab/sim/world.js'
import { settle, startWorld } from '../../lab/sim/helpers.js'
import { Workload } from '../../lab/sim/workload.js'
import { runs, seeds } from '../../support/runs.js'

/** Occasionally kills a random node, with at most two nodes down at a time. */
function killer(world: World, random: Random): void {
  if (random() > 0.08) return
  const node = 1 + randomBelow(random, world.nodes.size)
  const down = [...world.nodes.values()].filter((each) => each.dispatcher === undefined).length
  const { alive, dispatcher: host } = world.nodes.get(node) ?? { alive: false, dispatcher: undefined }
  if (alive && host !== undefined && down < 2) world.kill(node)
}

function crasher(kind: 'process' | 'power', chance: number) {
  return (world: World, random: Random) => {
    if (random() > chance) return
    world.crash(kind)
    world.start()
  }
}

describe('a thread dies at any moment', () => {
  it('no acknowledged write is lost, with w 1 and dw 0', () => {
    let killed = 0
    let acknowledged = 0
    for (const seed of seeds(1, 100)) {
      const world = startWorld({ seed, nodes: 4 })
      const write = { w: 1, dw: 0, timeoutMs: 2_000 }
      const workload = new Workload(world, { steps: 80, keys: 3, write, r: 1, nemesis: killer })
      workload.run()
      settle(world)
      expect(world.whole, `seed ${seed}`).toBe(true)
      const report = workload.finish()
      expect(report.lost, `seed ${seed}`).toEqual([])
      killed += world.transcript.lines.filter((line) => line.endsWith('died: killed')).length
      acknowledged += report.acknowledged
    }
    expect(killed).toBeGreaterThan(runs(100))
    expect(acknowledged).toBeGreaterThan(runs(2_000))
  })

  it('reads with r + w > n see every write that was acknowledged before they began', () => {
    for (const seed of seeds(1, 60)) {
      const world = startWorld({ seed: 2_000 + seed, nodes: 4 })
      const write = { w: 2, dw: seed % 3, timeoutMs: 2_000 }
      const workload = new Workload(world, {
        steps: 80,
        keys: 2,
        write,
        r: 2,
        nemesis: killer,
        regular: true,
      })
      workload.run()
      settle(world)
      expect(workload.finish().lost, `seed ${seed}`).toEqual([])
    }
  })
})

describe('the process dies at any moment', () => {
  it.each([
    { kind: 'process', level: 'os' },
    { kind: 'process', level: 'disk' },
    { kind: 'power', level: 'disk' },
  ] as const)('a $kind failure loses no write acknowledged with dw 1 at level $level', ({ kind, level }) => {
    let crashes = 0
    let acknowledged = 0
    for (const seed of seeds(1, 100)) {
      const world = startWorld({ seed: 3_000 + seed, nodes: 4 })
      const write = { w: 1 + (seed % 2), dw: 1, level, timeoutMs: 2_000 }
      const workload = new Workload(world, {
        steps: 60,
        keys: 3,
        write,
        r: 3 - (seed % 2),
        nemesis: crasher(kind, 0.05),
        regular: true,
      })
      workload.run()
      settle(world)
      const report = workload.finish()
      expect(report.lost, `seed ${seed}`).toEqual([])
      crashes += world.transcript.lines.filter((line) => line.endsWith(`the ${kind} fails`)).length
      acknowledged += report.acknowledged
    }
    expect(crashes).toBeGreaterThan(runs(100))
    expect(acknowledged).toBeGreaterThan(runs(1_000))
  })

  it.each(['process', 'power'] as const)(
    'a %s failure may lose writes with dw 0, but the cluster converges',
    (kind) => {
      let lost = 0
      for (const seed of seeds(1, 50)) {
        const world = startWorld({ seed: 4_000 + seed, nodes: 4 })
        const write = { w: 2, dw: 0, timeoutMs: 2_000 }
        const workload = new Workload(world, {
          steps: 60,
          keys: 3,
          write,
          r: 2,
          nemesis: crasher(kind, 0.05),
        })
        workload.run()
        settle(world)
        expect(world.whole, `seed ${seed}`).toBe(true)
        lost += workload.finish().lost.length
      }
      // One replica writes through at once, so only writes on the way to its disk are lost.
      expect(lost).toBeGreaterThan(0)
    },
  )
})

describe('threads die, the process dies, links fail and clocks jump', () => {
  it.each([
    { kind: 'process', level: 'os' },
    { kind: 'power', level: 'disk' },
  ] as const)(
    'with $kind failures at level $level, no acknowledged write is lost and all nodes catch up',
    (each) => {
      for (const seed of seeds(1, 60)) {
        const world = startWorld({ seed: 5_000 + seed, nodes: 4 })
        // Only links between nodes fail. On real threads the supervisor's messages are never lost, so it does
        // not retry them.
        const nemesis = (_world: World, random: Random) => {
          const chance = random()
          const node = 1 + randomBelow(random, 4)
          if (chance < 0.03 && world.nodes.get(node)?.dispatcher !== undefined) world.kill(node)
          else if (chance < 0.04) {
            world.crash(each.kind)
            world.start()
          } else if (chance < 0.1) world.network.cutLink(1 + randomBelow(random, 4), node)
          else if (chance < 0.16) world.network.healAll()
          else if (chance < 0.18) world.wallOffset += (random() - 0.5) * 7_200_000
        }
        const write = { w: 2, dw: 1, level: each.level, timeoutMs: 500 }
        const workload = new Workload(world, { steps: 80, keys: 3, write, r: 2, nemesis, regular: true })
        workload.run()
        world.network.healAll()
        settle(world)
        expect(world.whole, `seed ${seed}`).toBe(true)
        expect(workload.finish().lost, `seed ${seed}`).toEqual([])
      }
    },
  )
})
