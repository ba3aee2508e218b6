// A coordinator becomes unresponsive during a put, and a second coordinator retries the same put. The put
// creates one version, whichever coordinator finishes first, and however late the first one resumes.

import { describe, expect, it } from 'vitest'
import type { NodeId } from '../../../dist/base/units.js'
import type { SimWrite } from '../../../dist/lab/sim/client.js'
import type { World } from '../../../dist/lab/sim/world.js'
import {
  answerOf,
  keyLedBy,
  mustGet,
  mustPut,
  preference,
  sendAway,
  settle,
  startLedWorld,
  values,
  valuesAtEach,
} from '../../lab/sim/helpers.js'
import { attemptsOf } from '../../lab/sim/internals.js'

const client: NodeId = 0

/** Sends a put to a coordinator whose links are clogged for `ms` milliseconds. */
function sendToSilent(world: World, key: string, value: string, ms: number, options: SimWrite = {}) {
  const [first] = preference(world, key) as [NodeId]
  for (const other of [client, ...world.nodes.keys()]) {
    if (other === first) continue
    world.network.clog(other, first, ms)
    world.network.clog(first, other, ms)
  }
  return world.client.put(key, value, { w: 2, coordinator: first, ...options })
}

/** Like `sendToSilent`, but waits for the response, and returns it with the time waited. */
function putToSilent(world: World, key: string, value: string, ms: number, options: SimWrite = {}) {
  const begun = world.now()
  const response = answerOf(world, sendToSilent(world, key, value, ms, options))
  return { response, waited: world.now() - begun }
}

describe('an unresponsive coordinator', () => {
  it.each(['siblings', 'last-write-wins'] as const)('does not make a put time out (%s)', (conflicts) => {
    for (let seed = 1; seed <= 10; seed++) {
      const world = startLedWorld({ seed, nodes: 5 })
      const key = keyLedBy(world, 1)
      const { response, waited } = putToSilent(world, key, 'v', 1_500, { conflicts })
      expect(response, `seed ${seed}`).toMatchObject({ type: 'put-answered' })
      expect(waited).toBeLessThan(1_000)
      // The first coordinator resumes, and coordinates the old put.
      world.pass(3_000)
      settle(world)
      expect(values(world, key, { r: 3, conflicts }), `seed ${seed}`).toEqual(['v'])
      expect(valuesAtEach(world, key)).toEqual([['v'], ['v'], ['v']])
    }
  })

  it('that resumes after the next put of the same writer does not bring back the old value', () => {
    for (let seed = 1; seed <= 10; seed++) {
      const world = startLedWorld({ seed, nodes: 5 })
      const key = keyLedBy(world, 1)
      const { response } = putToSilent(world, key, 'old', 2_500)
      if (response.type !== 'put-answered') throw new Error(`seed ${seed}: ${response.type}`)
      mustPut(world, key, 'new', { context: response.context, w: 2 })
      world.pass(4_000)
      settle(world)
      expect(values(world, key, { r: 3 }), `seed ${seed}`).toEqual(['new'])
    }
  })

  it('that resumes after a later last-write-wins put does not overwrite it', () => {
    for (let seed = 1; seed <= 10; seed++) {
      const world = startLedWorld({ seed, nodes: 5 })
      const key = keyLedBy(world, 1)
      const conflicts = 'last-write-wins'
      const { response } = putToSilent(world, key, 'old', 2_500, { conflicts })
      expect(response).toMatchObject({ type: 'put-answered' })
      mustPut(world, key, 'new', { conflicts, w: 2 })
      world.pass(4_000)
      settle(world)
      expect(values(world, key, { r: 3, conflicts }), `seed ${seed}`).toEqual(['new'])
    }
  })

  it('does not make a put time out, even if the second coordinator dies', () => {
    for (let seed = 1; seed <= 5; seed++) {
      const world = startLedWorld({ seed, nodes: 5 })
      const key = keyLedBy(world, 1)
      const begun = world.now()
      const request = sendToSilent(world, key, 'v', 20_000)
      const coordinators = () => attemptsOf(world).map(({ coordinator }) => coordinator)
      expect(world.runUntil(() => coordinators().length === 2, 2_000)).toBe(true)
      sendAway(
        world,
        coordinators().filter((node) => node !== 1),
      )
      expect(answerOf(world, request), `seed ${seed}`).toMatchObject({ type: 'put-answered' })
      expect(world.now() - begun).toBeLessThan(1_500)
    }
  })

  it('has its puts retried on other coordinators, at most 64 at a time', () => {
    const world = startLedWorld({ seed: 1, nodes: 5 })
    const key = keyLedBy(world, 1)
    const begun = world.now()
    const conflicts = 'last-write-wins'
    const requests = Array.from({ length: 300 }, () => sendToSilent(world, key, 'v', 20_000, { conflicts }))
    let most = 0
    world.runUntil(() => {
      const attempts = attemptsOf(world)
      most = Math.max(most, attempts.filter(({ hasSecondCoordinator }) => hasSecondCoordinator).length)
      return most > 0 && attempts.length === 0
    }, 3_000)
    expect(most).toBe(64)
    for (const request of requests) expect(answerOf(world, request)).toMatchObject({ type: 'put-answered' })
    expect(world.now() - begun).toBeLessThan(1_500)
  })

  it('does not make a last-write-wins put lose to the previous one, even if the clock moved backwards', () => {
    for (let seed = 1; seed <= 5; seed++) {
      const world = startLedWorld({ seed, nodes: 5 })
      const key = keyLedBy(world, 1)
      const conflicts = 'last-write-wins'
      const [, coordinator] = preference(world, key) as [NodeId, NodeId]
      mustPut(world, key, 'first', { conflicts, coordinator, w: 3 })
      world.wallOffset -= 300
      mustPut(world, key, 'second', { conflicts, coordinator, w: 3 })
      const { response } = putToSilent(world, key, 'third', 1_500, { conflicts })
      expect(response).toMatchObject({ type: 'put-answered' })
      world.pass(4_000)
      settle(world)
      expect(values(world, key, { r: 3, conflicts }), `seed ${seed}`).toEqual(['third'])
    }
  })

  it('does not cause a conditional put to be applied twice', () => {
    const world = startLedWorld({ seed: 3, nodes: 5 })
    const key = keyLedBy(world, 1)
    const { response } = putToSilent(world, key, 'v', 10_000, { condition: 'absent', timeoutMs: 2_000 })
    settle(world)
    const found = values(world, key, { r: 3 })
    if (response.type === 'put-answered') expect(found).toEqual(['v'])
    else expect([[], ['v']]).toContainEqual(found)
  })
})

describe('writers that chain the contexts of their own puts', () => {
  it('never create more siblings than there are writers, whichever nodes coordinate', () => {
    for (let seed = 1; seed <= 6; seed++) {
      const world = startLedWorld({ seed, nodes: 5 })
      const writers = 2 + (seed % 3)
      const contexts = []
      for (let round = 0; round < 60; round++) {
        const writer = (round * 7 + seed) % writers
        const [a, b, c] = preference(world, 'k') as [NodeId, NodeId, NodeId]
        const coordinator = [a, b, c][(round * 5 + seed) % 3] as NodeId
        const context = contexts[writer]
        const options = { w: 1 + (round % 3), coordinator, ...(context && { context }) }
        contexts[writer] = mustPut(world, 'k', `${writer}-${round}`, options).context
        const { object } = mustGet(world, 'k', { r: 3 })
        expect(object?.siblings.length, `seed ${seed}, round ${round}`).toBeLessThanOrEqual(writers)
      }
      const last = Array.from({ length: writers }, (_, writer) => writer)
      expect(values(world, 'k', { r: 3 }).map((value) => Number(value.split('-')[0]))).toEqual(last)
    }
  })
})
