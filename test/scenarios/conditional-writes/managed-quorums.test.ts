// Requests to a managed bucket use its current quorums, whichever ones their client has asked for.

import { expect, test } from 'vitest'
import { simBucket } from '../../../dist/lab/sim/client.js'
import type { World } from '../../../dist/lab/sim/world.js'
import {
  drainHints,
  get,
  mustPut,
  preference,
  put,
  sendAway,
  startWorld,
  values,
} from '../../lab/sim/helpers.js'

const read = { conflicts: 'last-write-wins', n: 1, r: 1, w: 1 } as const
const single = { ...read, exact: true, dw: 1, pw: 1, level: 'disk' } as const
const joint = { n: 3, r: 3, w: 2 }

function withOneReplica(): World {
  const world = startWorld({ seed: 1, nodes: 3, partitions: 8 })
  drainHints(world)
  mustPut(world, 'k', 'old', single)
  return world
}

test('a client with old quorums reads and writes with the current ones', () => {
  const world = withOneReplica()
  world.deciders.setQuorums(simBucket, joint)
  expect(values(world, 'k', read)).toEqual(['old'])
  expect(mustPut(world, 'k', 'new', single).durable).toBeGreaterThanOrEqual(2)
})

test('the decider sends back a put whose quorums have changed on its way', () => {
  const world = withOneReplica()
  world.watch = ({ to, message }) => {
    if (to.kind === 'vnode' && message.type === 'put') world.deciders.setQuorums(simBucket, joint)
  }
  expect(mustPut(world, 'k', 'new', single).durable).toBeGreaterThanOrEqual(2)
})

test('a joint read fails while the only old replica is down, and does not report the key as missing', () => {
  const world = withOneReplica()
  world.deciders.setQuorums(simBucket, joint)
  sendAway(world, preference(world, 'k').slice(0, 1))
  world.pass(100)
  expect(get(world, 'k', read)).toMatchObject({ type: 'get-failed', code: 'unavailable' })
})

test('once a bucket has stopped being exact, an exact get writes nothing, and an exact put is refused', () => {
  const world = withOneReplica()
  const types = new Set<string>()
  world.watch = ({ to, message }) => {
    if (to.kind !== 'vnode') return
    types.add(message.type)
    if (message.type === 'put')
      world.deciders.changed.set(simBucket, { n: 1, r: 1, isJoint: false, wasExact: true })
  }
  expect(put(world, 'k', 'new', single)).toMatchObject({ type: 'put-failed', code: 'unavailable' })
  types.clear()
  expect([values(world, 'k', read), values(world, 'absent', read)]).toEqual([['old'], []])
  expect(types).not.toContain('put')
})
