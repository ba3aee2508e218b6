// A put or delete reports whether its key had a value, even if its coordinator has missed the last write.

import { describe, expect, test } from 'vitest'
import { seededRandom } from '../../dist/base/random.js'
import {
  answerOf,
  hintsOf,
  mustPut,
  preference,
  separate,
  startWorld,
  stopAsAway,
} from '../lab/sim/helpers.js'
import { seeds } from '../support/runs.js'

const start = (nodes: number, seed = 1) =>
  startWorld({ seed, nodes, network: { delayMsMin: 0.1, delayMsMax: 0.5 } })

/** In these, a put is retried on other coordinators, or a node is probed just before it pauses. */
const hardSeeds = {
  siblings: [50, 251, 670],
  'last-write-wins': [31, 56, 80, 89, 490],
  withContexts: [15, 23, 37, 63],
}

function msOf(world, value, options) {
  const calledAt = world.now()
  mustPut(world, 'cart', value, options)
  return world.now() - calledAt
}

function pauseAtRandom(world, nodes, random, { untilMs, gapMsMax }) {
  for (let node = 1; node <= nodes; node++) {
    for (let at = random() * 600; at < untilMs; at += random() * gapMsMax) {
      const pauseMs = random() * 1_200
      world.schedule(at, () => world.pause(node, pauseMs))
      at += pauseMs
    }
  }
}

test('a direct put gets no coordinator, which could outrun their reports, before a majority has responded', () => {
  const world = start(3)
  const sent = []
  world.observers.push({ sent: ({ to, message }) => sent.push(`${message.type} to ${to.kind}`) })
  const [first, second] = preference(world, 'cart')
  world.pause(first, 1_000)
  world.pause(second, 9_000)
  const request = world.client.put('cart', 'lamp', { conflicts: 'last-write-wins', dw: 2 })
  world.pass(990)
  expect(sent).not.toContain('put to vnode')
  expect(answerOf(world, request)).toMatchObject({ type: 'put-answered', existed: false })
})

describe.each(['siblings', 'last-write-wins'] as const)('with %s', (conflicts) => {
  /** With `pw`, a last-write-wins put has a coordinator too. */
  const coordinated = { conflicts, pw: 1 }

  test('a coordinator that has yet to receive the last put learns of it from a replica', () => {
    const world = start(3)
    const [first, , last] = preference(world, 'cart')
    world.network.clog(first, last, 100)
    expect(mustPut(world, 'cart', 'lamp', coordinated).existed).toBe(false)
    expect(mustPut(world, 'cart', 'desk', { ...coordinated, coordinator: last }).existed).toBe(true)
  })

  test('a coordinator that has the last delete ignores the value of a replica that has not', () => {
    const world = start(3)
    const [first, second, last] = preference(world, 'cart')
    const { context } = mustPut(world, 'cart', 'lamp', { ...coordinated, w: 3 })
    world.network.clog(first, last, 100)
    mustPut(world, 'cart', '', { ...coordinated, change: 'delete', context })
    expect(mustPut(world, 'cart', 'desk', { ...coordinated, coordinator: second, w: 3 }).existed).toBe(false)
  })

  // In the last three, a second coordinator's version replaces a direct put's before the first one resumes.
  test.each([...seeds(1, 20), 89, 347, 574])(
    'puts are accurate while all nodes pause and resume one by one (seed %i)',
    (seed) => {
      const [world, random] = [start(4 + (seed % 3), seed), seededRandom(seed, 5)]
      const reports: boolean[][] = []
      for (let node = 1; node <= 4 + (seed % 3); node++) world.pause(node, 1_000 + random() * 200)
      const write = (key: string, found: boolean[]) => {
        world.client.put(key, 'v', { conflicts }).onResponse = ({ existed }) => {
          if (found.push(existed) < 3) world.schedule(random() * 30, () => write(key, found))
          else reports.push(found)
        }
      }
      for (let at = 0; at < 60; at++) world.schedule(at * 22, () => write(`cart-${at}`, []))
      world.pass(3_000)
      expect(reports).toEqual(Array(60).fill([false, true, true]))
    },
  )

  describe.each([
    ['put', 'desk', {}],
    ['delete', '', { change: 'delete' }],
    ['put with returnPrevious', 'desk', { returnPrevious: true }],
  ])('a %s', (_, value, options) => {
    test('does not wait for unreachable primaries', () => {
      const world = start(5)
      for (const primary of preference(world, 'cart').slice(0, 3)) world.network.cutLink(0, primary)
      world.client.get('cart', { conflicts })
      world.pass(700)
      expect(msOf(world, value, { conflicts, ...options })).toBeLessThan(20)
    })

    test.each([2, 3])('waits while %i of three primaries are paused, but only for a majority', (count) => {
      const world = start(5)
      const [first, ...others] = preference(world, 'cart').slice(0, count)
      for (const node of others) world.pause(node, 1_500)
      world.pause(first, 9_000)
      world.pass(600)
      const waitedMs = msOf(world, value, { conflicts, ...options })
      expect(waitedMs).toBeGreaterThanOrEqual(900)
      expect(waitedMs).toBeLessThan(1_000)
      world.pass(5)
      expect(Object.keys(hintsOf(world))).toEqual([expect.stringMatching(`->${first}$`)])
    })

    test.each(seeds(1, 20))('is accurate while the responses after a pause arrive late (seed %i)', (seed) => {
      const nodes = 4 + (seed % 4)
      const [world, random] = [start(nodes, seed), seededRandom(seed, 5)]
      const keys = Array.from({ length: 100 }, (_, at) => `cart-${at}`)
      for (const key of keys) mustPut(world, key, 'lamp', { conflicts })
      for (let node = 1; node <= nodes; node++) {
        const pauseMs = 1_000 + random() * 150
        world.pause(node, pauseMs)
        world.network.clog(node, 0, pauseMs + random() * 150)
      }
      const reports: boolean[] = []
      const write = (key: string) => {
        world.client.put(key, value, { conflicts, ...options }).onResponse = ({ existed }) =>
          reports.push(existed)
      }
      for (const [at, key] of keys.entries()) world.schedule(at * 14, () => write(key))
      world.pass(4_000)
      expect(reports).toEqual(keys.map(() => true))
    })
  })

  test('a put stops waiting for a paused primary once another has failed', () => {
    const world = start(5)
    const [first, second] = preference(world, 'cart')
    for (const node of [first, second]) world.pause(node, 9_000)
    world.pass(600)
    world.schedule(500, () => stopAsAway(world, second))
    expect(msOf(world, 'lamp', { conflicts })).toBeLessThan(600)
  })

  test.each([
    [1, 3],
    [2, 1],
    [3, 1],
  ])('a put with w = %i does not wait for %i paused primaries', (w, count) => {
    const world = start(5)
    for (const node of preference(world, 'cart').slice(0, count)) world.pause(node, 4_000)
    world.pass(600)
    expect(msOf(world, 'lamp', { conflicts, w })).toBeLessThan(20)
    world.pass(5)
    expect(Object.keys(hintsOf(world))).not.toEqual([])
  })

  test.each([...seeds(1, 100), ...hardSeeds[conflicts]])(
    'writes are accurate while any nodes pause at any time (seed %i)',
    (seed) => {
      const nodes = 4 + (seed % 4)
      const [world, random] = [start(nodes, seed), seededRandom(seed, 5)]
      const quorums = [{}, { w: 3 }, { n: 1, r: 1, w: 1 }, { n: 2, w: 2 }, {}][seed % 5]
      pauseAtRandom(world, nodes, random, { untilMs: 3_000, gapMsMax: 600 })
      const reports: boolean[][] = []
      const write = (key: string, found: boolean[]) => {
        const options = [{}, { returnPrevious: true }, { change: 'delete' }][Math.floor(random() * 3)]
        const next = { conflicts, ...quorums, ...(found.length > 0 && options) }
        world.client.put(key, next.change ? '' : 'v', next).onResponse = ({ existed }) => {
          if (found.push(existed) < 2) world.schedule(random() * 400, () => write(key, found))
          else reports.push(found)
        }
      }
      for (let at = 0; at < 150; at++) world.schedule(at * 20, () => write(`cart-${at}`, []))
      world.pass(6_000)
      expect(reports).toEqual(Array(150).fill([false, true]))
    },
  )

  test.each([...seeds(1, 100), ...hardSeeds.withContexts])(
    'so are chains of writes with contexts (seed %i)',
    (seed) => {
      const nodes = 3 + (seed % 4)
      const [world, random] = [start(nodes, seed), seededRandom(seed, 5)]
      pauseAtRandom(world, nodes, random, { untilMs: 4_000, gapMsMax: 900 })
      const wrong = []
      let ended = 0
      const write = (key, left, hasValue, context) => {
        const kind = Math.floor(random() * 4)
        const [isDelete, returnPrevious] = [kind >= 2, kind % 2 === 1]
        const passesContext = conflicts === 'siblings' || random() < 0.5
        const options = { conflicts, dw: 1, returnPrevious, ...(passesContext && { context }) }
        const request = world.client.put(key, isDelete ? '' : 'v', {
          ...options,
          ...(isDelete && { change: 'delete' }),
        })
        request.onResponse = (response) => {
          const mayMissDelete = kind === 0 && context !== undefined && response.existed
          if (response.existed !== hasValue && !mayMissDelete) wrong.push({ key, left, response })
          if (left === 1) ended++
          else
            world.schedule(random() < 0.5 ? 0 : random() * 300, () =>
              write(key, left - 1, !isDelete, response.context),
            )
        }
      }
      for (let at = 0; at < 60; at++) world.schedule(at * 40, () => write(`cart-${at}`, 5, false))
      world.pass(12_000)
      expect({ wrong, ended }).toEqual({ wrong: [], ended: 60 })
    },
  )

  test('a put goes to a fallback that resumes after a primary has restarted', () => {
    const world = start(4)
    const [, hung, killed, fallback] = preference(world, 'cart')
    world.pause(hung, 20_000)
    world.pause(fallback, 1_000)
    world.pass(600)
    world.kill(killed)
    world.pass(2)
    expect(msOf(world, 'lamp', { conflicts })).toBeLessThan(500)
  })

  test.each([350, 20_000])(
    'a put survives its second coordinator while the first pauses for %i ms',
    (pauseMs) => {
      const world = start(5)
      for (let at = 0; at < 30; at++) mustPut(world, `warm-${at}`, 'v', { dw: 1 })
      const [first, second, third] = preference(world, 'cart')
      world.pause(third, 20_000)
      world.pass(600)
      world.pause(first, pauseMs)
      world.schedule(100, () => world.kill(second))
      expect(msOf(world, 'lamp', { conflicts, dw: 1 })).toBeLessThan(500)
    },
  )

  test('a put goes to a fallback once a primary has refused it', () => {
    const world = start(5)
    const [first, ...others] = preference(world, 'cart').slice(0, 3)
    for (const node of others) world.pause(node, 20_000)
    world.pass(600)
    world.jam(first, 20_000)
    expect(msOf(world, 'lamp', { conflicts })).toBeLessThan(1_000)
  })

  test.each([0, 3_000])('a node that is unreachable for %i ms gets no writes after a pause', (ms) => {
    const world = start(5)
    const [first] = preference(world, 'cart')
    for (let thread = 0; thread <= 5; thread++) if (thread !== first) separate(world, thread, first)
    world.client.put('cart', 'lamp', { conflicts })
    world.pass(ms)
    world.pause(first, 400)
    world.pass(410)
    expect(msOf(world, 'desk', { conflicts, returnPrevious: true })).toBeLessThan(100)
  })
})
