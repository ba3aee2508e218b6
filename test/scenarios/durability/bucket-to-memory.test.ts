// A bucket changes its durability to `memory`. A value that a later write replaces or deletes must not come
// back from disk, either after a process crash or after the new value is evicted. Values that are not
// overwritten remain.

import { describe, expect, it } from 'vitest'
import type { World } from '../../../dist/lab/sim/world.js'
import {
  diskAt,
  mustPut,
  nodeOf,
  settle,
  startWorld,
  untilFlushed,
  values,
  valuesAtEach,
} from '../../lab/sim/helpers.js'

const latest = { conflicts: 'last-write-wins', w: 3 } as const
const durable = { ...latest, level: 'disk', dw: 3 } as const
const inMemory = { ...latest, level: 'memory', dw: 0 } as const

function expectOnNoDisk(world: World, key: string): void {
  for (const node of world.nodes.keys())
    expect(diskAt(world, node, key), `disk of node ${node}`).toBeUndefined()
}

describe.each(['in its row', 'in the log alone'])(
  'a durable value %s, once overwritten at level memory,',
  (where) => {
    function begun(seed: number, memoryBytes?: number): World {
      const world = startWorld({ seed, nodes: 3, ...(memoryBytes && { memoryBytes }) })
      for (const key of ['replaced', 'deleted', 'kept']) mustPut(world, key, 'durable', durable)
      if (where === 'in its row') untilFlushed(world)
      mustPut(world, 'replaced', 'cached', inMemory)
      mustPut(world, 'deleted', '', { ...inMemory, change: 'delete' })
      return world
    }

    it.each(['process', 'power'] as const)('does not come back after a %s failure', (kind) => {
      const world = begun(7)
      expect([values(world, 'replaced'), values(world, 'deleted')]).toEqual([['cached'], []])
      world.pass(kind === 'power' ? 3_000 : 100)
      world.crashAndRestart(kind, 0)
      settle(world)
      expect(valuesAtEach(world, 'replaced')).toEqual([[], [], []])
      expect(valuesAtEach(world, 'deleted')).toEqual([[], [], []])
      expect(valuesAtEach(world, 'kept')).toEqual([['durable'], ['durable'], ['durable']])
      expectOnNoDisk(world, 'replaced')
    })

    it('is deleted from the stores, and its replacement survives the death of a thread', () => {
      const world = begun(8)
      // The log of the deletions is removed by the next flush, which needs an object to write.
      mustPut(world, 'other', 'durable', durable)
      untilFlushed(world)
      expectOnNoDisk(world, 'replaced')
      for (const node of world.nodes.keys()) {
        world.kill(node)
        world.runUntil(() => nodeOf(world, node).dispatcher !== undefined)
        settle(world)
      }
      expect(valuesAtEach(world, 'replaced')).toEqual([['cached'], ['cached'], ['cached']])
      mustPut(world, 'replaced', 'durable again', durable)
      settle(world)
      world.crashAndRestart('power', 0)
      settle(world)
      expect(values(world, 'replaced')).toEqual(['durable again'])
    })

    it('does not come back when memory evicts its replacement', () => {
      const world = begun(9, 1024 * 1024)
      // Write each key twice, so that the buffer keeps it. The key under test is not read, because a read
      // counts as a use.
      for (let i = 0; i < 2_500; i++) {
        world.client.put(`other ${i >>> 1}`, 'x'.repeat(1_000), inMemory)
        if (i % 50 === 0) world.pass(20)
      }
      const found = valuesAtEach(world, 'replaced')
      expect(found).toContainEqual([])
      expect(found.flat()).not.toContain('durable')
    })
  },
)
