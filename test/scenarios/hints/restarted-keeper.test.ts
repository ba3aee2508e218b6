// A restarted node announces only the hints that its predecessor may have kept, because readers wait for
// every node that announces some.

import { expect, test } from 'vitest'
import { keyLedBy, mustPut, preference, sendAway, settle, startWorld, values } from '../../lab/sim/helpers.js'

const single = { n: 1, w: 1, dw: 1, conflicts: 'last-write-wins' } as const

/** Returns the owners for which the keeper announces hints at any time in the second after `act`. */
function announcedDuring(world, keeper: number, act: () => void): number[] {
  const owners = new Set<number>()
  act()
  world.runUntil(() => {
    for (const owner of world.ring.nodes) if (world.serving.keepsHints(keeper, owner)) owners.add(owner)
    return false
  }, 1_000)
  return [...owners]
}

function startWithData() {
  const world = startWorld({ seed: 1, nodes: 4 })
  for (let at = 0; at < 20; at++) mustPut(world, `filler-${at}`, 'v', { w: 3, dw: 3 })
  settle(world)
  return world
}

test('a node that kept no hints announces none after a restart', () => {
  const world = startWithData()
  expect(announcedDuring(world, 2, () => world.kill(2))).toEqual([])
  expect(world.whole).toBe(true)
})

test.each(['its thread', 'the process'])(
  'a hint is still announced and found after a crash of %s',
  (what) => {
    const world = startWithData()
    const key = keyLedBy(world, 1)
    const [, keeper] = preference(world, key)
    sendAway(world, [1])
    mustPut(world, key, 'hinted', single)
    if (what === 'its thread') world.kill(keeper)
    else {
      world.crash('process')
      for (const node of [2, 3, 4]) world.spawn(node)
    }
    world.pass(2_000)
    expect(announcedDuring(world, keeper, () => {})).toEqual([1])
    expect(values(world, key, { n: 1, r: 1, conflicts: 'last-write-wins' })).toEqual(['hinted'])
  },
)
