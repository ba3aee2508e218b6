// One of three nodes pauses too briefly for any failure detector. Puts go around it, and their results are
// the same as without the pause. Nodes that are all slow cause no hedges.

import { describe, expect, test } from 'vitest'
import { limits } from '../../../dist/base/limits.js'
import { seededRandom } from '../../../dist/base/random.js'
import type { SimWrite } from '../../../dist/lab/sim/client.js'
import { countHedges, startWithDisks as start } from '../../lab/sim/hedging.js'
import { keyLedBy, mustPut, put, valuesAtEach } from '../../lab/sim/helpers.js'
import { watchEvents } from '../../lab/sim/watching.js'
import { seeds } from '../../support/runs.js'

const pauseMs = 280
const latest = { conflicts: 'last-write-wins' } as const

/** Starts writers that each create, replace, delete and recreate one key after another, until `stop`. */
function startWriters(world, count: number, options: SimWrite) {
  const writes = []
  let isStopped = false
  const steps = ['created', 'replaced', undefined, 'recreated']
  const write = (writer: number, number: number, context) => {
    const step = number % steps.length
    if (isStopped && step === 0) return
    const [key, value, calledAt] = [`key-${writer}-${number - step}`, steps[step], world.now()]
    const change = value === undefined ? 'delete' : 'value'
    const request = world.client.put(key, value ?? '', {
      dw: 1,
      ...options,
      change,
      context: step ? context : undefined,
    })
    request.onResponse = (response) => {
      writes.push({ key, step, response, ms: world.now() - calledAt })
      world.schedule(3, () => write(writer, number + 1, response.context))
    }
  }
  for (let writer = 0; writer < count; writer++) write(writer, 0, undefined)
  const stop = () => {
    isStopped = true
    world.pass(5_000)
    return writes
  }
  return stop
}

const kinds = [
  ['siblings', {}],
  ['siblings and dw = 2', { dw: 2 }],
  ['last-write-wins', latest],
  ['last-write-wins and dw = 2', { ...latest, dw: 2 }],
  ['last-write-wins and a coordinator', { ...latest, pw: 2 }],
] as const

describe.each(kinds)('writes with %s', (_name, options) => {
  test.each(seeds(1, 20))('go around a paused thread or disk, and take effect once (seed %i)', (seed) => {
    const { world, disk } = start(seed)
    const random = seededRandom(seed, 7)
    const [events, hedges] = [watchEvents(world), countHedges(world)]
    const stop = startWriters(world, 4, options)
    for (let round = 0; round < 6; round++) {
      world.pass(300 + random() * 100)
      const node = 1 + (round % 3)
      if (round < 3) world.threads.pause(node, pauseMs, () => {})
      else disk.stalledUntil[node] = world.now() + pauseMs
      world.pass(pauseMs)
    }
    const writes = stop()
    expect(hedges.count).toBeGreaterThan(0)
    // A delete that needs a coordinator waits for it, so that only one delete of a value reports `existed`.
    const isDirect = options.conflicts === latest.conflicts && options.pw === undefined
    const isSlow = ({ step, ms }) => ms > (step === 2 && !isDirect ? pauseMs + 20 : 150)
    expect(writes.filter((each) => each.response.type !== 'put-answered' || isSlow(each))).toEqual([])
    expect(writes.filter(({ step, response }) => response.existed !== (step === 1 || step === 2))).toEqual([])
    for (const key of new Set(writes.map((each) => each.key))) {
      expect(valuesAtEach(world, key), key).toEqual(Array(3).fill(['recreated']))
      expect(events.get(key), key).toHaveLength(4)
    }
  })

  test('are not hedged on a disk that is slow for all nodes', () => {
    const { world, disk } = start(1)
    disk.syncMs = 80
    const hedges = countHedges(world)
    const stop = startWriters(world, 4, options)
    world.pass(6_000)
    expect(stop().length).toBeGreaterThan(100)
    expect(hedges.count).toBe(0)
  })

  test('are not hedged while every node is slow', () => {
    const { world } = start(1, 5)
    const hedges = countHedges(world)
    const stop = startWriters(world, 32, options)
    world.pass(5_000)
    expect(stop().length).toBeGreaterThan(500)
    expect(hedges.count).toBe(0)
  })
})

test('a bulk load is not hedged, even while a node pauses', () => {
  const { world } = start(1)
  startWriters(world, 4, {})()
  const hedges = countHedges(world)
  world.threads.pause(1, pauseMs, () => {})
  for (let at = 0; at < 1_024; at++) world.client.put(`bulk-${at}`, 'v', { dw: 1 })
  world.pass(1_000)
  expect([world.client.unanswered, hedges.count]).toEqual([0, 0])
})

test('a hedged put that both coordinators refuse is still reported as refused', () => {
  const { world } = start(1)
  const key = keyLedBy(world, 1)
  for (let at = 0; at < limits.siblingsMax; at++) mustPut(world, key, `v${at}`, { dw: 1 })
  const hedges = countHedges(world)
  world.threads.pause(1, pauseMs, () => {})
  expect(put(world, key, 'one more', { dw: 1 })).toMatchObject({ code: 'too-many-siblings' })
  expect(hedges.count).toBe(1)
})

test('a client stops using the gateway of a paused node', () => {
  const { world } = start(1)
  const putEvery4Ms = (count: number) =>
    Array.from({ length: count }, (_, at) => {
      world.pass(4)
      return world.client.put(`key-${at}`, 'v', { ...latest, dw: 1, via: 'turn' })
    })
  putEvery4Ms(100)
  world.threads.pause(2, pauseMs, () => {})
  expect(putEvery4Ms(pauseMs / 4).filter(({ via }) => via === 2).length).toBeLessThanOrEqual(3)
  world.pass(20)
  expect(putEvery4Ms(30).filter(({ via }) => via === 2)).toHaveLength(10)
})
