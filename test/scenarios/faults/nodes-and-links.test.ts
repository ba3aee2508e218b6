// Nodes die and links fail during a request. The request gets exactly one response: as soon as its outcome is
// certain, and at its deadline at the latest. An unknown outcome is reported as indeterminate, and no object
// is partially written.

import { describe, expect, it } from 'vitest'
import { errorTable } from '../../../dist/base/errors.js'
import { randomBelow, seededRandom } from '../../../dist/base/random.js'
import type { SimRequest } from '../../../dist/lab/sim/client.js'
import type { World } from '../../../dist/lab/sim/world.js'
import {
  answerOf,
  expectNoTrace,
  keyLedBy,
  mustPut,
  nodeOf,
  preference,
  separate,
  setNetwork,
  settle,
  startWorld,
  values,
  valuesAtEach,
} from '../../lab/sim/helpers.js'
import { seeds } from '../../support/runs.js'

/** The margin after a deadline: the gateway's sweep interval and the delay of a message. */
const marginMs = 150

function waited(world: World, request: SimRequest): number {
  const begun = world.now()
  answerOf(world, request)
  return (request.respondedAt ?? Number.POSITIVE_INFINITY) - begun
}

describe('when the coordinator dies', () => {
  it('before it has replicated a put, another node coordinates, and the key has one value', () => {
    for (const seed of seeds(1, 30)) {
      const world = startWorld({ seed, nodes: 3 })
      const key = keyLedBy(world, 1)
      const value = 'x'.repeat(5_000)
      for (const other of [2, 3]) world.network.cutLink(1, other)
      const request = world.client.put(key, value, { w: 2, dw: seed % 3 })
      const random = seededRandom(seed, 9)
      world.pass(0.05 + random() * 0.8)
      expect(request.response).toBeUndefined()
      world.kill(1)
      expect(waited(world, request)).toBeLessThan(200)
      expect(request.response, `seed ${seed}`).toMatchObject({ type: 'put-answered' })
      world.network.healAll()
      settle(world)
      expect(values(world, key, { r: 3 }), `seed ${seed}`).toEqual([value])
    }
  })

  it('and its death is not yet announced, the put succeeds through the next node in the list', () => {
    for (const coordinator of [0, 1]) {
      const world = startWorld({ seed: 39, nodes: 3 })
      const key = keyLedBy(world, 1)
      const request = world.client.put(key, 'v', { w: 2, coordinator })
      nodeOf(world, 1).die()
      expect(answerOf(world, request)).toMatchObject({ type: 'put-answered', stored: 2 })
    }
  })

  it('before the put arrives, another node coordinates it', () => {
    const world = startWorld({ seed: 40, nodes: 3 })
    const key = keyLedBy(world, 1)
    const request = world.client.put(key, 'v', { w: 2 })
    world.pass(0.004)
    world.kill(1)
    expect(answerOf(world, request)).toMatchObject({ type: 'put-answered' })
    settle(world)
    expect(values(world, key, { r: 3 })).toEqual(['v'])
  })

  it('during a conditional put, the put fails immediately as indeterminate', () => {
    const world = startWorld({ seed: 40, nodes: 3 })
    const key = keyLedBy(world, 1)
    for (const other of [2, 3]) world.network.cutLink(1, other)
    const request = world.client.put(key, 'v', { w: 2, condition: 'absent' })
    world.pass(20)
    expect(request.response).toBeUndefined()
    world.kill(1)
    expect(waited(world, request)).toBeLessThan(5)
    expect(request.response).toMatchObject({ type: 'put-failed', code: 'coordinator-lost' })
    world.network.healAll()
    settle(world)
    expect([[], ['v']]).toContainEqual(values(world, key, { r: 3 }))
  })

  it('after it has responded, the write survives', () => {
    const world = startWorld({ seed: 41, nodes: 3 })
    const key = keyLedBy(world, 1)
    mustPut(world, key, 'v', { w: 1, dw: 0 })
    world.kill(1)
    settle(world)
    expect(values(world, key, { r: 3 })).toEqual(['v'])
  })
})

describe('when a replica dies', () => {
  it('a put that needs it fails immediately, not at the deadline', () => {
    const world = startWorld({ seed: 50, nodes: 3 })
    const key = keyLedBy(world, 1)
    separate(world, 1, 3)
    const request = world.client.put(key, 'v', { w: 3, timeoutMs: 5_000 })
    world.pass(10)
    expect(request.response).toBeUndefined()
    world.kill(3)
    expect(waited(world, request)).toBeLessThan(5)
    expect(request.response).toMatchObject({
      type: 'put-failed',
      code: 'quorum-lost',
      details: { needed: 3, stored: 2 },
    })
    expect(errorTable['quorum-lost'].outcome).toBe('indeterminate')
  })

  it('a put keeps waiting until too few replicas are left for its quorum', () => {
    const world = startWorld({ seed: 51, nodes: 3 })
    const key = keyLedBy(world, 1)
    separate(world, 1, 3)
    separate(world, 1, 2)
    const request = world.client.put(key, 'v', { w: 2 })
    world.pass(10)
    world.kill(3)
    world.pass(10)
    expect(request.response).toBeUndefined()
    world.kill(2)
    expect(answerOf(world, request)).toMatchObject({ code: 'quorum-lost' })
    world.network.healAll()
    settle(world)
    expect(mustPut(world, key, 'w', { w: 3 }).stored).toBe(3)
  })

  it('a read that needs it fails immediately', () => {
    const world = startWorld({ seed: 52, nodes: 3 })
    mustPut(world, 'k', 'v', { w: 3 })
    const [, , third] = preference(world, 'k') as [number, number, number]
    separate(world, 0, third)
    const request = world.client.get('k', { r: 3 })
    world.pass(10)
    expect(request.response).toBeUndefined()
    world.kill(third)
    expect(waited(world, request)).toBeLessThan(5)
    expect(request.response).toMatchObject({
      type: 'get-failed',
      code: 'unavailable',
      details: { needed: 3, reached: 2 },
    })
  })
})

describe('deadlines', () => {
  it('a put and a get that receive no response fail at their deadline', () => {
    const world = startWorld({ seed: 60, nodes: 3 })
    for (const node of [1, 2, 3]) world.network.cutLink(0, node)
    for (const timeoutMs of [10, 100, 1_000]) {
      for (const request of [
        world.client.put('k', 'v', { timeoutMs }),
        world.client.get('k', { timeoutMs }),
      ]) {
        const ms = waited(world, request)
        expect(request.response).toMatchObject({ code: 'deadline' })
        expect(ms).toBeGreaterThanOrEqual(0)
        expect(ms).toBeLessThan(timeoutMs + marginMs)
      }
    }
    world.network.healAll()
    expectNoTrace(world, 'k')
  })

  it('a put that arrives after its deadline is not executed, and leaves no trace', () => {
    const world = startWorld({ seed: 61, nodes: 3 })
    setNetwork(world, { delayMsMin: 50, delayMsMax: 60 })
    const request = world.client.put('k', 'late', { timeoutMs: 20 })
    expect(answerOf(world, request)).toMatchObject({ code: 'deadline' })
    world.pass(1_000)
    setNetwork(world, { delayMsMin: 0.01, delayMsMax: 0.1 })
    expectNoTrace(world, 'k')
  })

  it('every request gets a response by its deadline plus a margin, whatever links are cut', () => {
    for (const seed of seeds(1, 60)) {
      const world = startWorld({ seed: 700 + seed, nodes: 4 })
      const random = seededRandom(seed, 5)
      const requests: { readonly request: SimRequest; readonly begun: number; readonly timeoutMs: number }[] =
        []
      for (let i = 0; i < 40; i++) {
        const from = randomBelow(random, 5)
        const to = 1 + randomBelow(random, 4)
        if (random() < 0.3) world.network.cutLink(from, to)
        if (random() < 0.1) world.network.healAll()
        const timeoutMs = 20 + randomBelow(random, 400)
        const quorum = 1 + randomBelow(random, 3)
        const key = `k${i % 5}`
        const request =
          random() < 0.5
            ? world.client.put(key, `v${i}`, { w: quorum, dw: randomBelow(random, quorum + 1), timeoutMs })
            : world.client.get(key, { r: quorum, timeoutMs })
        requests.push({ request, begun: world.now(), timeoutMs })
        world.pass(random() * 30)
      }
      world.pass(1_000)
      for (const { request, begun, timeoutMs } of requests) {
        expect(request.response, `seed ${seed}: request ${request.id}`).toBeDefined()
        expect((request.respondedAt ?? 0) - begun).toBeLessThan(timeoutMs + marginMs)
      }
      expect(world.client.unanswered).toBe(0)
    }
  })
})

describe('messages that are delivered twice', () => {
  it('count once toward a quorum', () => {
    const world = startWorld({ seed: 80, nodes: 3, network: { duplication: 1 } })
    const key = keyLedBy(world, 1)
    separate(world, 1, 3)
    const request = world.client.put(key, 'v', { w: 3, timeoutMs: 300 })
    expect(answerOf(world, request)).toMatchObject({ type: 'put-failed', code: 'deadline' })
    separate(world, 0, 3)
    expect(answerOf(world, world.client.get(key, { r: 3, timeoutMs: 300 }))).toMatchObject({
      type: 'get-failed',
      code: 'deadline',
      details: { needed: 3, reached: 2 },
    })
    expect(answerOf(world, world.client.get(key, { r: 2 }))).toMatchObject({ type: 'get-answered' })
  })

  it('have no further effect on a replica that merges them', () => {
    const world = startWorld({ seed: 81, nodes: 3 })
    mustPut(world, 'k', 'v', { w: 3 })
    const once = valuesAtEach(world, 'k')
    const { network } = world
    const send = network.send
    network.send = (delivery) => {
      send.call(network, delivery)
      if (delivery.envelope.message.type === 'replicate') send.call(network, delivery)
    }
    mustPut(world, 'other', 'v', { w: 3 })
    mustPut(world, 'k', 'w', { w: 3, conflicts: 'siblings' })
    expect(once).toEqual([['v'], ['v'], ['v']])
    expect(valuesAtEach(world, 'k')).toEqual([
      ['v', 'w'],
      ['v', 'w'],
      ['v', 'w'],
    ])
  })
})

describe('a node that dies repeatedly', () => {
  it('is marked as failed while the others keep serving, and is restarted later', () => {
    const world = startWorld({ seed: 90, nodes: 3 })
    const key = keyLedBy(world, 1)
    const hasFailed = () => world.transcript.lines.some((line) => line.includes('3:failed'))
    while (!hasFailed()) {
      if (world.nodes.get(3)?.alive === true) world.kill(3)
      world.pass(20)
    }
    world.pass(2_000)
    expect(world.nodes.get(3)?.alive).toBe(false)
    mustPut(world, key, 'v', { w: 2 })
    expect(values(world, key, { r: 2 })).toEqual(['v'])
    world.pass(20_000)
    expect(world.nodes.get(3)?.alive).toBe(true)
  })
})
