// A put or delete reports whether its key had a value, even if its coordinator has missed the last write.

import { describe, expect, test } from 'vitest'
import { seededRandom } from '../../../dist/base/random.js'
import { hintsOf, mustPut, preference, startWorld } from '../../lab/sim/helpers.js'
import { seeds } from '../../support/runs.js'

const start = (nodes: number, seed = 1) =>
  startWorld({ seed, nodes, network: { delayMsMin: 0.1, delayMsMax: 0.5 } })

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

  test.each([
    ['value', 'desk'],
    ['delete', ''],
  ])('a %s finds a value that two returning primaries have yet to receive as hints', (change, value) => {
    const world = start(5)
    const [first, second, last, ...fallbacks] = preference(world, 'cart')
    for (const node of [first, second]) world.pause(node, 1_000)
    world.pass(600)
    mustPut(world, 'cart', 'lamp', { conflicts })
    for (const keeper of fallbacks) for (const node of [first, second]) world.network.clog(keeper, node, 900)
    world.pass(600)
    expect(Object.keys(hintsOf(world))).toHaveLength(2)
    world.pause(last, 20)
    expect(mustPut(world, 'cart', value, { conflicts, change }).existed).toBe(true)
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
    test('waits for primaries that have resumed, but that its own thread still suspects', () => {
      const world = start(5)
      const list = preference(world, 'cart')
      mustPut(world, 'cart', 'lamp', { conflicts, w: 3 })
      for (const primary of list.slice(0, 3)) {
        world.network.clog(primary, 0, 850)
        for (const fallback of list.slice(3)) world.network.clog(fallback, primary, 3_000)
      }
      world.client.get('cart', { conflicts })
      world.pass(700)
      expect(mustPut(world, 'cart', value, { conflicts, ...options }).existed).toBe(true)
    })

    test('waits for unreachable primaries only at the start of their outage', () => {
      const world = start(5)
      for (const primary of preference(world, 'cart').slice(0, 3)) world.network.cutLink(0, primary)
      world.client.get('cart', { conflicts })
      world.pass(700)
      for (const msMax of [500, 20, 20]) {
        const calledAt = world.now()
        mustPut(world, 'cart', value, { conflicts, ...options })
        expect(world.now() - calledAt).toBeLessThan(msMax)
      }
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

  test('a put whose primaries all hang goes to the fallbacks after 400 ms, and the next one at once', () => {
    const world = start(5)
    for (const node of preference(world, 'cart').slice(0, 3)) world.pause(node, 4_000)
    world.pass(600)
    const calledAt = world.now()
    mustPut(world, 'cart', 'lamp', { conflicts })
    expect(world.now() - calledAt).toBeGreaterThanOrEqual(400)
    expect(world.now() - calledAt).toBeLessThan(500)
    const nextAt = world.now()
    mustPut(world, 'cart', 'desk', { conflicts })
    expect(world.now() - nextAt).toBeLessThan(20)
  })
})
