// An operator can pause and resume the delivery of hints, or drop them. The object of a dropped hint is
// missing only at its primary, and anti-entropy restores it there.

import { describe, expect, it } from 'vitest'
import type { NodeId } from '../../../dist/base/units.js'
import { singleAddress } from '../../../dist/core/protocol/address.js'
import { internalKey } from '../../../dist/lab/sim/client.js'
import type { World } from '../../../dist/lab/sim/world.js'
import {
  answerOf,
  hintsOf,
  mustPut,
  nodeOf,
  preference,
  sendAway,
  settle,
  startWorld,
  values,
  valuesAtEach,
} from '../../lab/sim/helpers.js'

function operate(world: World, owner: NodeId, what: 'pause' | 'resume' | 'drop'): void {
  for (const { node, dispatcher: host } of world.nodes.values()) {
    if (host === undefined) continue
    const to = singleAddress('hinted-handoff', node)
    const message =
      what === 'drop'
        ? ({ type: 'drop-hints', owner } as const)
        : ({ type: 'pause-hints', owner, paused: what === 'pause' } as const)
    host.receive({ to, from: to, request: 0, deadline: 0, message })
    world.wake(nodeOf(world, node))
  }
  world.pass(1)
}

/** Writes 900 keys while node 1 is down, which leaves more than a page of hints at each fallback. */
function owing(seed: number): { world: World; keys: string[] } {
  const world = startWorld({ seed, nodes: 4 })
  nodeOf(world, 1).die()
  world.notifySupervisor({ type: 'node-exited', node: 1, generation: 1, reason: 'away', failure: false })
  world.pass(10)
  const keys = Array.from({ length: 900 }, (_, index) => `k${index}`)
  for (const key of keys) mustPut(world, key, key, { w: 2, dw: 1 })
  world.pass(5_000)
  return { world, keys: keys.filter((key) => preference(world, key).slice(0, 3).includes(1)) }
}

const owedTo1 = (world: World) =>
  Object.entries(hintsOf(world)).reduce((sum, [pair, count]) => sum + (pair.endsWith('>1') ? count : 0), 0)

describe('hints whose delivery is paused', () => {
  it('are seen by gets and listings if they hold the only copy of a write', () => {
    const world = startWorld({ seed: 1, nodes: 2, partitions: 2 })
    const single = { conflicts: 'last-write-wins', n: 1, r: 1 } as const
    const keys = Array.from({ length: 600 }, (_, index) => `k${index}`)
    for (const key of keys.slice(0, 20)) mustPut(world, key, 'old', { ...single, w: 1 })
    operate(world, 1, 'pause')
    sendAway(world, [1])
    for (const [at, key] of keys.entries()) {
      mustPut(world, key, at < 10 ? '' : 'new', { ...single, w: 1, change: at < 10 ? 'delete' : 'value' })
      // Half of the hints get their rows.
      if (at === 300) world.pass(25_000)
    }
    world.start()
    for (const [at, key] of keys.slice(0, 30).entries())
      expect(values(world, key, single)).toEqual(at < 10 ? [] : ['new'])
    const query = {
      ...single,
      form: 'count',
      prefix: internalKey(''),
      limit: 500,
      begunAt: world.now(),
    } as const
    let count = 0
    for (const partition of [0, 1]) {
      for (let after: string | undefined = ''; after !== undefined;) {
        const page = answerOf(world, world.client.scan({ ...query, partition, after }))
        if (page.type !== 'scan-answered') return expect.fail(JSON.stringify(page))
        count += page.count
        after = page.next
      }
    }
    expect(count).toBe(590)
  })

  it('stay while their primary is up, and are delivered when an operator resumes it', () => {
    const { world, keys } = owing(1)
    expect(owedTo1(world)).toBe(keys.length)
    operate(world, 1, 'pause')
    world.spawn(1)
    settle(world, 30_000)
    expect(owedTo1(world)).toBe(keys.length)
    operate(world, 1, 'resume')
    world.pass(30_000)
    expect(owedTo1(world)).toBe(0)
    for (const key of keys) expect(valuesAtEach(world, key)).toEqual([[key], [key], [key]])
  })

  it('also stay if their delivery had already started', () => {
    const { world, keys } = owing(2)
    world.spawn(1)
    world.runUntil(() => owedTo1(world) < keys.length)
    operate(world, 1, 'pause')
    world.pass(5_000)
    const left = owedTo1(world)
    expect(left).toBeGreaterThan(0)
    world.pass(30_000)
    expect(owedTo1(world)).toBe(left)
    operate(world, 1, 'resume')
    world.pass(30_000)
    expect(owedTo1(world)).toBe(0)
  })
})

describe('hints that outlive the process', () => {
  it('are recounted across all pages, and delivered', () => {
    const { world, keys } = owing(6)
    world.crash('process')
    for (const node of [2, 3, 4]) world.spawn(node)
    world.pass(3_000)
    expect(owedTo1(world)).toBe(keys.length)
    world.spawn(1)
    settle(world, 30_000)
    expect(owedTo1(world)).toBe(0)
    for (const key of keys) expect(valuesAtEach(world, key)).toEqual([[key], [key], [key]])
  })
})

describe('hints that are dropped', () => {
  it('are deleted across all pages, and the replicas are synced even if periodic syncs are off', () => {
    const { world, keys } = owing(3)
    operate(world, 1, 'drop')
    world.pass(10_000)
    expect(owedTo1(world)).toBe(0)
    world.spawn(1)
    settle(world, 30_000)
    const lacking = keys.filter((key) => valuesAtEach(world, key).some(([value]) => value !== key))
    expect(lacking).toEqual([])
  })

  it('are also deleted while their delivery is in progress', () => {
    const { world } = owing(5)
    world.spawn(1)
    const before = owedTo1(world)
    world.runUntil(() => owedTo1(world) < before)
    operate(world, 1, 'drop')
    world.pass(30_000)
    expect(owedTo1(world)).toBe(0)
  })
})
