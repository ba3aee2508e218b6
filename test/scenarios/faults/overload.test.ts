// Offers nodes with a finite speed more puts than they can store. More load must never complete fewer puts,
// and a put that cannot finish must be refused.

import { describe, expect, test } from 'vitest'
import { errorTable } from '../../../dist/base/errors.js'
import { seededRandom } from '../../../dist/base/random.js'
import type { SimWrite } from '../../../dist/lab/sim/client.js'
import type { World } from '../../../dist/lab/sim/world.js'
import { get, mustPut, startWorld } from '../../lab/sim/helpers.js'
import { seeds } from '../../support/runs.js'

const timeoutMs = 5_000
/** Every node handles each put once, so the cluster stores at most 500 a second. */
const operationMs = 2
const offerMs = 12_000

function startSlowWorld(seed: number, hasWindow = true): World {
  const world = startWorld({ seed, nodes: 3, operationMs, memoryBytes: 8 * 1024 * 1024 })
  if (hasWindow) world.client.useWindow()
  return world
}

/** Offers puts at random intervals. `perSecond` counts those stored after the first timeout has passed. */
function offer(world: World, rate: number, write: SimWrite) {
  const random = seededRandom(world.seed, 7)
  const from = world.now()
  const result = { offered: 0, perSecond: 0, indeterminate: 0, refused: [] as string[] }
  while (world.now() < from + offerMs) {
    const key = `key-${result.offered++}`
    world.client.put(key, 'value', { dw: 1, timeoutMs, ...write }).onResponse = (response) => {
      const isMeasured = world.now() > from + timeoutMs && world.now() < from + offerMs
      if (response.type !== 'put-failed') result.perSecond += isMeasured ? 1_000 / (offerMs - timeoutMs) : 0
      else if (errorTable[response.code].outcome === 'refused') result.refused.push(key)
      else result.indeterminate++
    }
    world.pass((random() * 2_000) / rate)
  }
  return result
}

const suspicions = (world: World) => world.summary.lines.filter((line) => line.includes('suspects'))

describe.each([
  ['last-write-wins puts', 500, { conflicts: 'last-write-wins' }],
  ['puts with siblings', 500, { conflicts: 'siblings' }],
  ['conditional puts', 250, { conflicts: 'last-write-wins', condition: 'absent' }],
] as const)('%s', (_name, capacity, write) => {
  test.each(seeds(1, 4))('complete no less often as the load rises (seed %i)', (seed) => {
    let best = 0
    for (const times of [0.5, 1, 3]) {
      const world = startSlowWorld(seed)
      const result = offer(world, times * capacity, write)
      const ended = world.now()
      world.runUntil(() => world.client.unanswered === 0)
      const recoveryMs = world.now() - ended
      expect(result.perSecond, `${times} times the capacity`).toBeGreaterThan(0.9 * best)
      expect(result.indeterminate).toBeLessThan(0.01 * result.offered)
      expect(suspicions(world)).toEqual([])
      if (times === 0.5) expect(result.refused).toEqual([])
      if (times >= 2) expect(recoveryMs).toBeLessThan(4_000)
      for (const key of result.refused.slice(-20))
        expect(get(world, key)).toMatchObject({ object: undefined })
      best = Math.max(best, result.perSecond)
    }
    expect(best).toBeGreaterThan(0.8 * capacity)
  })

  test.each(seeds(1, 4))('are all stored in a burst that outlasts the default timeout (seed %i)', (seed) => {
    const world = startSlowWorld(seed)
    const random = seededRandom(seed, 7)
    const burst = Array.from({ length: 8 * capacity }, (_, at) =>
      world.client.put(`key-${at}`, 'value', { dw: 1, ...write }),
    )
    world.pass(random() * timeoutMs)
    world.threads.pause(1 + (seed % 3), random() * 300, () => {})
    world.runUntil(() => world.client.unanswered === 0)
    expect(
      burst.filter(({ response }) => response?.type !== 'put-answered').map(({ response }) => response),
    ).toEqual([])
    expect(world.now()).toBeGreaterThan(burst[0].deadline)
  })
})

test('without the send window, the same load leaves most puts indeterminate', () => {
  const world = startSlowWorld(1, false)
  const result = offer(world, 1_500, { conflicts: 'siblings' })
  world.runUntil(() => world.client.unanswered === 0)
  expect(result.indeterminate).toBeGreaterThan(0.5 * result.offered)
})

test('puts that wait for a paused node do not hold up those that can do without it', () => {
  const world = startSlowWorld(1)
  const write = { conflicts: 'last-write-wins', timeoutMs: 20_000 } as const
  world.threads.pause(2, 10_000, () => {})
  const blocked = Array.from({ length: 600 }, (_, at) =>
    world.client.put(`all-${at}`, 'v', { ...write, w: 3 }),
  )
  world.pass(3_000)
  const others = Array.from({ length: 300 }, (_, at) => world.client.put(`two-${at}`, 'v', write))
  world.pass(3_000)
  expect(others.filter(({ response }) => response?.type !== 'put-answered')).toEqual([])
  mustPut(world, 'single', 'v', write)
  world.runUntil(() => world.client.unanswered === 0)
  expect(blocked.filter(({ response }) => response?.type !== 'put-answered')).toEqual([])
})
