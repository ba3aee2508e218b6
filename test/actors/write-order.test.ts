// The order of last-write-wins puts that follow one another through different gateways.

import { expect, test } from 'vitest'
import { checkWriteOrder } from '../../dist/lab/sim/write-order.js'
import { keyLedBy, mustPut, startWorld, values } from '../lab/sim/helpers.js'
import { seeds } from '../support/runs.js'

const latest = { conflicts: 'last-write-wins', pw: 2 } as const

test.each(seeds(1, 20))('the last of several awaited puts stays while nodes pause (seed %i)', (seed) => {
  const problems = []
  checkWriteOrder(startWorld({ seed, nodes: seed % 2 === 0 ? 5 : 3 }), (_check, text) => problems.push(text))
  expect(problems).toEqual([])
})

test.each([40, 600])('a put that is %i ms late replaces the writes of the same millisecond', (pauseMs) => {
  const world = startWorld({ seed: 1, nodes: 3, network: { delayMsMin: 0.001, delayMsMax: 0.001 } })
  mustPut(world, 'other', 'v', latest)
  world.pass(2 - (world.wall() % 1))
  for (const value of ['new', 'open']) mustPut(world, 'order', value, { ...latest, via: 1 })
  for (const node of [1, 2, 3]) world.pause(node, pauseMs)
  mustPut(world, 'order', 'paid', latest)
  expect(values(world, 'order', { ...latest, r: 3 })).toEqual(['paid'])
})

test('a paused coordinator does not undo the next put, even if the clock has moved backwards', () => {
  const world = startWorld({ seed: 1, nodes: 3 })
  const key = keyLedBy(world, 1)
  mustPut(world, key, 'new', latest)
  world.wallOffset -= 60_000
  world.pause(1, 250)
  mustPut(world, key, 'open', latest)
  mustPut(world, key, 'paid', { ...latest, via: 2, coordinator: 2 })
  world.pass(500)
  expect(values(world, key, { ...latest, r: 3 })).toEqual(['paid'])
})
