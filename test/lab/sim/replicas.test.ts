// Tests how the simulator observes a replica from outside.

import { expect, it } from 'vitest'
import { copiesOf, corrupt } from '../../../dist/lab/sim/replicas.js'
import { mustPut, startWorld, untilFlushed } from './helpers.js'

it('a reaped key shows no value, even though its old row is deleted a moment later', () => {
  const world = startWorld({ seed: 1, nodes: 3, reapAfterMs: 2_000 })
  const { context } = mustPut(world, 'key', 'old')
  untilFlushed(world)
  mustPut(world, 'key', '', { change: 'delete', context })
  const seen = new Set<string>()
  world.runUntil(() => {
    const [copy] = copiesOf(world, 'key')
    const isLive = copy === corrupt || copy?.siblings.some(({ deleted }) => !deleted)
    seen.add(copy === undefined ? 'nothing' : isLive ? 'a value' : 'a tombstone')
    return copy === undefined
  })
  expect([...seen]).toEqual(['a tombstone', 'nothing'])
})
