// Which deletes are told that their key existed, while a node pauses at a random moment.

import { describe, expect, test } from 'vitest'
import { seededRandom } from '../../dist/base/random.js'
import { keyLedBy, mustPut, startWorld } from '../lab/sim/helpers.js'
import { seeds } from '../support/runs.js'

const keys = 24

/** Deletes each key through each of the gateways, and returns how many deletes of each reported `existed`. */
function redeem(world, random, gateways: number[], pauseMs: number, options): number[] {
  const prefix = world.now()
  const tokens = Array.from({ length: keys }, (_, at) => {
    const key = `${prefix}-${at}`
    return {
      key,
      context: mustPut(world, key, 'v', { ...options, via: gateways.at(-1) }).context,
      responses: [],
    }
  })
  world.pass(5)
  // Most deletes start just before the pause does, or around its end.
  const moments = [0, 0, 100, pauseMs]
  for (const { key, context, responses } of tokens)
    for (const via of gateways)
      world.schedule(moments[Math.floor(random() * moments.length)] + random() * 3, () => {
        const coordinator = 1 + Math.floor(random() * 3)
        const request = world.client.put(key, '', { ...options, change: 'delete', context, coordinator, via })
        request.onResponse = (response) => responses.push(response)
      })
  world.pass(2.5)
  if (pauseMs > 0) world.pause(1, pauseMs)
  // These puts show the stall to only one of the gateways.
  for (let at = 0; at < 8; at++)
    world.client.put(`visit-${prefix}-${at}`, 'v', { ...options, via: gateways.at(-1) })
  world.pass(pauseMs + 500)
  return tokens.map(({ responses }) => {
    expect(responses.map(({ type }) => type)).toEqual(gateways.map(() => 'put-answered'))
    return responses.filter(({ existed }) => existed).length
  })
}

const start = (seed: number) =>
  startWorld({ seed, nodes: seed % 3 === 0 ? 5 : 3, network: { delayMsMin: 0.1, delayMsMax: 0.5 } })

describe.each([
  ['siblings', { dw: 1 }, true],
  ['last-write-wins and a coordinator', { conflicts: 'last-write-wins', dw: 1, pw: 2 }, true],
  ['last-write-wins', { conflicts: 'last-write-wins', dw: 1 }, false],
])('with %s', (_name, options, hasCoordinator) => {
  test.each(seeds(1, 20))('at most one of two deletes reports the value (seed %i)', (seed) => {
    const [world, random] = [start(seed), seededRandom(seed, 5)]
    for (const pauseMs of [0, 250, 350, 700]) {
      const winners = redeem(world, random, [0, 2], pauseMs, options)
      expect(Math.max(...winners), `a pause of ${pauseMs} ms`).toBe(1)
      if (hasCoordinator && pauseMs < 300) expect(Math.min(...winners), `a pause of ${pauseMs} ms`).toBe(1)
    }
  })

  test.each(seeds(1, 20))('a lone delete reports the value (seed %i)', (seed) => {
    const [world, random] = [start(seed), seededRandom(seed, 5)]
    for (const pauseMs of [250, 700])
      expect(redeem(world, random, [0], pauseMs, options), `a pause of ${pauseMs} ms`).toEqual(
        Array(keys).fill(1),
      )
  })
})

test.each(['siblings', 'last-write-wins'])(
  'a retry that finds its own tombstone keeps its result (%s)',
  (conflicts) => {
    const world = start(1)
    const key = keyLedBy(world, 1)
    const options = { conflicts, pw: 2 }
    const { context } = mustPut(world, key, 'v', options)
    const deleteAtHangingNode = () => {
      world.pass(2_000)
      world.watch = ({ message }) => message.type === 'replicate' && hang()
      const hang = () => {
        world.watch = undefined
        world.pause(1, 1_000)
      }
      const calledAt = world.now()
      const { existed } = mustPut(world, key, '', { ...options, change: 'delete', context })
      expect(world.now() - calledAt).toBeGreaterThan(400)
      expect(world.now() - calledAt).toBeLessThan(500)
      return existed
    }
    expect([deleteAtHangingNode(), deleteAtHangingNode()]).toEqual([true, false])
  },
)

test.each([
  [350, 350, 350],
  [700, 320, 500],
  [320, 700, 700],
  [0, 700, 350],
])('a lone direct delete reports the value although nodes pause for %i, %i and %i ms', (...pausesMs) => {
  const world = start(1)
  const options = { conflicts: 'last-write-wins', dw: 1 }
  const stored = Array.from({ length: keys }, (_, at) => at % 3 !== 0)
  for (const [at, isStored] of stored.entries()) if (isStored) mustPut(world, `key-${at}`, 'v', options)
  for (const [at, ms] of pausesMs.entries()) world.pause(at + 1, ms)
  const deletes = stored.map((_, at) => world.client.put(`key-${at}`, '', { ...options, change: 'delete' }))
  world.pass(1_000)
  expect(deletes.map(({ response }) => response.existed)).toEqual(stored)
  expect(world.dispatcher.gateway.pending.size).toBe(0)
})
