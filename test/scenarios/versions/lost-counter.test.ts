// A trap in Dynamo 4.4 with buffered writes (riak_kv#679). A coordinator that lost its last writes and
// continues its counter from disk issues the same dots again. The other replicas have already seen those
// dots, and silently drop the new values. A new incarnation number for every run prevents this. The scenarios
// also run with the bug planted, to show that they detect it.

import { describe, expect, it } from 'vitest'
import type { Context } from '../../../dist/core/versions/object.js'
import { decodeObject } from '../../../dist/core/versions/object-codec.js'
import { contextOf } from '../../../dist/core/versions/read.js'
import type { World } from '../../../dist/lab/sim/world.js'
import { decodeMeta, metaRow } from '../../../dist/storage/meta.js'
import {
  copyAt,
  keyLedBy,
  mustPut,
  nodeOf,
  preference,
  put,
  settle,
  startWorld,
  takeDown,
  valuesAtEach,
} from '../../lab/sim/helpers.js'
import { Workload } from '../../lab/sim/workload.js'
import { runs, seeds } from '../../support/runs.js'

interface Scenario {
  readonly world: World
  readonly key: string
  readonly coordinator: number
  readonly others: readonly number[]
}

/** Node 1 coordinates five writes of a key, loses them all, and restarts without a message from its peers. */
function forgotten(seed: number, sameIncarnation: boolean): Scenario {
  const world = startWorld({ seed, nodes: 3, sameIncarnation })
  // Otherwise, node 1 would coordinate during its recovery only if no other replica could.
  world.logShifts.isRecovering = () => false
  const key = keyLedBy(world, 1)
  let context: Context | undefined
  for (let i = 1; i <= 5; i++) {
    context = mustPut(world, key, `v${i}`, { w: 3, dw: 0, level: 'os', ...(context && { context }) }).context
  }
  expect(valuesAtEach(world, key)).toEqual([['v5'], ['v5'], ['v5']])
  takeDown(world, [1])
  // Its log was written but never fsynced, so the power cut deletes it.
  const node = nodeOf(world, 1)
  node.disk = node.disk.crash('power')
  // Node 1 gets no responses, so it cannot recover its lost writes. The others still receive its messages.
  const others = preference(world, key).slice(1, 3)
  for (const other of others) world.network.cutLink(other, 1)
  world.start()
  expect(copyAt(world, 1, key)).toBeUndefined()
  return { world, key, coordinator: 1, others }
}

/** Repairs all links, restarts nodes 2 and 3, and waits until the replicas agree. */
function healed({ world }: Scenario): void {
  world.network.healAll()
  world.kill(2)
  world.kill(3)
  settle(world)
  expect(world.whole).toBe(true)
}

const restarts = runs(100)

describe('a coordinator that lost its writes', () => {
  it.each([1, 2, 3, 4, 5])('makes a blind write that survives on all replicas (seed %i)', (seed) => {
    const story = forgotten(seed, false)
    mustPut(story.world, story.key, 'v6', { w: 1, coordinator: 1 })
    story.world.pass(10)
    healed(story)
    // A blind write becomes a sibling of the versions that it does not cover.
    for (const values of valuesAtEach(story.world, story.key)) expect(values).toEqual(['v5', 'v6'])
  })

  it.each([1, 2, 3, 4, 5])(
    'replaces them with a write whose context comes from another replica (seed %i)',
    (seed) => {
      const story = forgotten(seed, false)
      const { world, key, others } = story
      const other = copyAt(world, others[0] as number, key)
      if (other === undefined) throw new Error('the other replica has the key')
      mustPut(world, key, 'v6', { w: 1, coordinator: 1, context: contextOf(other) })
      world.pass(10)
      healed(story)
      for (const values of valuesAtEach(world, key)) expect(values).toEqual(['v6'])
    },
  )

  it.each([1, 2, 3])(
    'has its blind write dropped by the other replicas, with the bug planted (seed %i)',
    (seed) => {
      const story = forgotten(seed, true)
      mustPut(story.world, story.key, 'v6', { w: 1, coordinator: 1 })
      story.world.pass(10)
      healed(story)
      for (const node of story.others) {
        const values = copyAt(story.world, node, story.key)?.siblings.map((each) => `${each.value}`)
        expect(values).toEqual(['v5'])
      }
    },
  )

  it('refuses a context from another replica as invalid, with the bug planted', () => {
    const { world, key, others } = forgotten(1, true)
    const other = copyAt(world, others[0] as number, key)
    if (other === undefined) throw new Error('the other replica has the key')
    expect(put(world, key, 'v6', { w: 1, coordinator: 1, context: contextOf(other) })).toMatchObject({
      type: 'put-failed',
      code: 'context-invalid',
    })
  })
})

/** Records every dot that is ever sent, with its version. */
function watchDots(world: World): { readonly issued: Map<string, string>; readonly twice: Set<string> } {
  const issued = new Map<string, string>()
  const twice = new Set<string>()
  const { network } = world
  const send = network.send
  network.send = (delivery) => {
    const { message, to } = delivery.envelope
    if (message.type === 'replicate') {
      for (const { dot, stamp, value } of decodeObject(message.object, message.hash).siblings) {
        const name = `${to.partition} ${message.key} ${dot.actor} ${dot.counter}`
        const version = `${stamp} ${Buffer.from(value)}`
        if ((issued.get(name) ?? version) !== version) twice.add(name)
        issued.set(name, version)
      }
    }
    send.call(network, delivery)
  }
  return { issued, twice }
}

function stormyRun(seed: number, sameIncarnation: boolean): ReturnType<typeof watchDots> {
  const world = startWorld({ seed, nodes: 4, sameIncarnation })
  const dots = watchDots(world)
  const workload = new Workload(world, {
    steps: 80,
    keys: 2,
    write: { w: 1, dw: 0, level: 'os', timeoutMs: 500 },
    r: 1,
    nemesis: (_world, random, step) => {
      if (random() < 0.05) world.kill(1 + (step % 4))
      if (random() > 0.03) return
      world.crash('power')
      world.start()
    },
  })
  // The planted bug makes the oracle fail, but only the dots matter here.
  try {
    workload.run()
  } catch (error) {
    if (!sameIncarnation) throw error
  }
  return dots
}

describe('dots', () => {
  it('are never issued twice, despite kills and power failures', () => {
    let issued = 0
    for (const seed of seeds(1, 40)) {
      const dots = stormyRun(seed, false)
      expect([...dots.twice], `seed ${seed}`).toEqual([])
      issued += dots.issued.size
    }
    expect(issued).toBeGreaterThan(runs(500))
  })

  it('are issued twice if a restarted node reuses its incarnation number', () => {
    const found = [1, 2, 3, 4, 5, 6, 7, 8].filter((seed) => stormyRun(seed, true).twice.size > 0)
    expect(found.length).toBeGreaterThan(0)
  })

  it(`never reuse an actor ID in ${restarts} restarts of 8 nodes`, () => {
    const world = startWorld({ seed: 9, nodes: 8 })
    const actors = new Set<number>()
    for (let restart = 0; restart <= restarts; restart++) {
      for (const { disk } of world.nodes.values())
        actors.add(decodeMeta(disk.peek(metaRow) as Uint8Array).incarnation)
      if (restart % 2 === 0) world.crash(restart % 4 === 0 ? 'power' : 'process')
      else for (const node of world.nodes.values()) world.died(node, 'restart')
      world.start()
    }
    expect(actors.has(0)).toBe(false)
    expect(actors.size).toBe(8 * (restarts + 1))
    for (const actor of actors) expect(Number.isSafeInteger(actor)).toBe(true)
  })
})
