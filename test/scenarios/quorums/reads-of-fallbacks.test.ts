// Reads that ask fallbacks for hints.

import { describe, expect, it } from 'vitest'
import type { NodeId } from '../../../dist/base/units.js'
import { textsOf } from '../../../dist/lab/sim/client.js'
import {
  answerOf,
  get,
  hintsOf,
  keyLedBy,
  mustGet,
  mustPut,
  partitionOfKey,
  preference,
  put,
  sendAway,
  separate,
  startWorld,
  values,
} from '../../lab/sim/helpers.js'
import { seeds } from '../../support/runs.js'

describe('when all primaries of a key are briefly down, and there is no hint', () => {
  it.each([
    { nodes: 3, n: 1, r: 1 },
    { nodes: 4, n: 2, r: 1 },
    { nodes: 6, n: 3, r: 2 },
  ])('a read does not report the key as absent ($nodes nodes, n $n)', ({ nodes, n, r }) => {
    const world = startWorld({ seed: 1, nodes, n })
    const key = keyLedBy(world, 1)
    mustPut(world, key, 'there', { n, w: n, dw: n })
    const owners = preference(world, key).slice(0, n)
    for (const owner of owners) world.kill(owner)
    world.pass(1)
    const answer = get(world, key, { n, r })
    if (answer.type === 'get-answered') expect(textsOf(answer.object)).toEqual(['there'])
    else expect(answer).toMatchObject({ type: 'get-failed', code: 'unavailable' })
  })

  it('an `absent` put does not overwrite the key', () => {
    const world = startWorld({ seed: 2, nodes: 3, n: 1 })
    const key = keyLedBy(world, 1)
    mustPut(world, key, 'there', { n: 1, w: 1, dw: 1, conflicts: 'last-write-wins' })
    world.kill(1)
    world.pass(1)
    const answer = put(world, key, 'new', {
      n: 1,
      w: 1,
      dw: 1,
      condition: 'absent',
      conflicts: 'last-write-wins',
    })
    world.pass(10_000)
    expect(values(world, key, { n: 1, r: 1, conflicts: 'last-write-wins' })).toEqual(['there'])
    expect(answer.type).toBe('put-failed')
  })
})

describe('a fallback with a hint for one owner', () => {
  it('returns that hint even if the read asks it in place of another primary', () => {
    const world = startWorld({ seed: 3, nodes: 5 })
    const key = keyLedBy(world, 1)
    const [first, second, third, fourth] = preference(world, key) as [NodeId, NodeId, NodeId, NodeId]
    sendAway(world, [second])
    mustPut(world, key, 'v', { w: 3, dw: 3 })
    expect(hintsOf(world)).toEqual({ [`${fourth}->${second}`]: 1 })
    sendAway(world, [first, third])
    // The fourth node is up, holds the value as a hint, and is asked.
    expect(get(world, key, { r: 1 })).toMatchObject({ type: 'get-answered' })
    expect(values(world, key, { r: 1 })).toEqual(['v'])
  })

  it('keeps a read with r = 2 from reporting the key as absent, in a cluster of six nodes', () => {
    const world = startWorld({ seed: 4, nodes: 6 })
    const key = keyLedBy(world, 1)
    const [first, second, third] = preference(world, key) as [NodeId, NodeId, NodeId]
    sendAway(world, [second])
    mustPut(world, key, 'v', { w: 3, dw: 3 })
    sendAway(world, [first, third])
    expect(values(world, key, { r: 2 })).toEqual(['v'])
  })

  it('preserves r + w > n for slots: the r slots of a read overlap the w slots of a write', () => {
    const missed: number[] = []
    for (const seed of seeds(1, 40)) {
      const world = startWorld({ seed: 100 + seed, nodes: 5 })
      const key = keyLedBy(world, 1)
      const [first, second, third] = preference(world, key) as [NodeId, NodeId, NodeId]
      // The link between the second and the third fails, and no node has detected it yet.
      separate(world, second, third)
      // This put is acknowledged in the slots of the first and the third node.
      mustPut(world, key, 'a', { w: 2, dw: 2, coordinator: third })
      sendAway(world, [first])
      // This put is acknowledged in the second node's slot, and by a hint in the first node's slot.
      mustPut(world, key, 'b', { w: 2, coordinator: second })
      const { object } = mustGet(world, key, { r: 2 })
      if (textsOf(object).join() !== 'a,b') missed.push(seed)
    }
    expect(missed).toEqual([])
  })
})

describe('when only one primary has a write, and the reading gateway cannot reach it', () => {
  it('a read with r = n uses a fallback and misses the write, but reads with pr = n and later reads never return the old value', () => {
    const world = startWorld({ seed: 30, nodes: 6, n: 3 })
    const key = keyLedBy(world, 1)
    const latest = { conflicts: 'last-write-wins' } as const
    const [first, second, third, , fifth] = preference(world, key) as NodeId[] as [
      NodeId,
      NodeId,
      NodeId,
      NodeId,
      NodeId,
    ]
    mustPut(world, key, 'before', { ...latest, w: 3 })
    separate(world, fifth, first)
    const fromThere = { ...latest, r: 3, timeoutMs: 1_000, via: fifth }
    // The gateway detects the failure by sending requests.
    for (let i = 0; i < 3; i++) get(world, key, fromThere)
    for (const other of [second, third]) separate(world, first, other)
    mustPut(world, key, 'after', { ...latest, w: 1, coordinator: first })
    expect(values(world, key, fromThere)).toEqual(['before'])
    expect(get(world, key, { ...fromThere, pr: 3 })).toMatchObject({ type: 'get-failed' })
    world.network.healAll()
    world.pass(5_000)
    expect(values(world, key, { ...fromThere, pr: 3 })).toEqual(['after'])
    expect(values(world, key, fromThere)).toEqual(['after'])
  })
})

describe('when a primary is back but has not received its hints', () => {
  it('a listing proceeds without them after a short wait, but the strict scan of a backup fails until they arrive', () => {
    const world = startWorld({ seed: 31, nodes: 5, n: 3 })
    const key = keyLedBy(world, 1)
    const [first, second, third, fourth] = preference(world, key) as [NodeId, NodeId, NodeId, NodeId]
    sendAway(world, [second])
    mustPut(world, key, 'v', { w: 3, dw: 3 })
    separate(world, fourth, second)
    world.start()
    world.pass(1_000)
    sendAway(world, [first, third])
    const place = { partition: partitionOfKey(world, key), prefix: '', after: '', limit: 8, begunAt: 0 }
    const list = (more: object) =>
      answerOf(world, world.client.scan({ ...place, conflicts: 'siblings', r: 1, ...more }, 1_000))
    expect(list({})).toMatchObject({ type: 'scan-answered', rows: [] })
    expect(list({ isStrict: true })).toMatchObject({ type: 'scan-failed' })
    world.network.healAll()
    world.start()
    world.pass(5_000)
    expect(list({ isStrict: true })).toMatchObject({ type: 'scan-answered', count: 1 })
  })
})
