// A store that has gone back in time does not resurrect the keys whose tombstones were reaped since. It keeps
// the objects of which no current store has a replica.

import { describe, expect, it } from 'vitest'
import type { StoredObject } from '../../../dist/core/versions/object.js'
import { contextOf } from '../../../dist/core/versions/read.js'
import type { World } from '../../../dist/lab/sim/world.js'
import {
  copyAt,
  expectNoTrace,
  keyLedBy,
  mustGet,
  mustPut,
  nodeOf,
  sendAway,
  settle,
  startWorld,
  untilFlushed,
  values,
  valuesAtEach,
} from '../../lab/sim/helpers.js'
import { some } from '../../support/runs.js'

const durable = { w: 2, dw: 2 }

function deleteAndReap(world: World, keys: readonly string[]): void {
  for (const key of keys) {
    const context = contextOf(mustGet(world, key).object as StoredObject)
    mustPut(world, key, '', { ...durable, change: 'delete', context })
  }
  world.pass(30_000)
  for (const key of keys) expectNoTrace(world, key)
}

/** Leaves node 1 down, with an old store that has deleted keys in its rows, its log and its hints. */
function rolledBack() {
  const world = startWorld({ seed: 1, nodes: 3, partitions: 4, reapAfterMs: 2_000 })
  const key = (name: string) => keyLedBy(world, 1, name)
  for (const name of ['flushed', 'kept', 'reborn']) mustPut(world, key(name), 'old', durable)
  mustPut(world, key('single-flushed'), 'only', { n: 1, w: 1, dw: 1 })
  untilFlushed(world)
  sendAway(world, [3])
  mustPut(world, key('logged'), 'old', durable)
  mustPut(world, key('single-logged'), 'only', { n: 1, w: 1, dw: 1 })
  const copy = nodeOf(world, 1).disk.copy()
  settle(world.start())
  deleteAndReap(world, ['flushed', 'logged', 'reborn'].map(key))
  mustPut(world, key('reborn'), 'new', durable)
  world.pass(2_000)
  sendAway(world, [1])
  nodeOf(world, 1).restore(copy, true)
  const expectCurrent = () => {
    settle(world)
    for (const name of ['flushed', 'logged']) expectNoTrace(world, key(name))
    expect(valuesAtEach(world, key('kept'))).toEqual([['old'], ['old'], ['old']])
    expect(valuesAtEach(world, key('reborn'))).toEqual([['new'], ['new'], ['new']])
    for (const name of ['single-flushed', 'single-logged'])
      expect(values(world, key(name), { n: 1, r: 1 })).toEqual(['only'])
  }
  return { world, key, expectCurrent }
}

describe('a store that was restored from an old copy', () => {
  it('brings back no deleted key, also after another crash, and keeps the keys that have one replica', () => {
    const { world, expectCurrent } = rolledBack()
    world.start()
    expectCurrent()
    world.crashAndRestart('power', 0)
    expectCurrent()
  })

  it.each(
    some(
      Array.from({ length: 16 }, (_, step) => 5.1 + 0.3 * step),
      3,
    ),
  )('is still discarded if the power fails %d ms into its start', (ms) => {
    const { world, expectCurrent } = rolledBack()
    world.spawn(1)
    world.pass(ms)
    world.crashAndRestart('power', 0.5)
    expectCurrent()
  })

  it('is kept if the other stores are lost', () => {
    const { world, key } = rolledBack()
    sendAway(world, [2, 3])
    for (const node of [2, 3]) nodeOf(world, node).wipe()
    settle(world.start())
    expect(copyAt(world, 2, key('kept'))).toBeDefined()
  })
})
