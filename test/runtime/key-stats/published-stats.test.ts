// Counts that a gateway reads from shared memory, and the cases in which it must ask the nodes instead.

import { expect, it, vi } from 'vitest'
import { internalKey } from '../../../dist/lab/sim/client.js'
import type { World } from '../../../dist/lab/sim/world.js'
import { createServingTable, ServingTable } from '../../../dist/runtime/shared/serving-table.js'
import { answerOf, mustPut, nodeOf, sendAway, settle, startWorld } from '../../lab/sim/helpers.js'

const prefix = internalKey('')

/** Counts the bucket, and reports whether node 1 was asked. */
function count(world: World, bucket: string = prefix): { readonly keys: number; readonly asked: boolean } {
  const received = vi.spyOn(queriesOf(world), 'receive')
  const answer = answerOf(world, world.client.countKeys(bucket, 2))
  const asked = received.mock.calls.length > 0
  received.mockRestore()
  if (answer.type !== 'tally-answered' || answer.unknown.length > 0)
    throw new Error('the count is incomplete')
  return { keys: answer.keys, asked }
}

function queriesOf(world: World) {
  const { dispatcher } = nodeOf(world, 1)
  if (dispatcher === undefined) throw new Error('node 1 is down')
  return dispatcher.queries
}

function countedWorld(nodes = 3): World {
  const world = startWorld({ seed: 1, nodes })
  for (let i = 0; i < 10; i++) mustPut(world, `key-${i}`, 'a', { w: 3 })
  settle(world)
  expect(count(world)).toEqual({ keys: 10, asked: true })
  return world
}

it.each([3, 5])('a count on %i nodes sends no message after the first, and follows writes', (nodes) => {
  const world = countedWorld(nodes)
  expect(count(world)).toEqual({ keys: 10, asked: false })
  mustPut(world, 'new', 'a', { w: 3 })
  expect(count(world)).toEqual({ keys: 11, asked: false })
})

it('a count from shared memory never includes an expired key', () => {
  const world = countedWorld()
  const expires = world.wall() + 5_000
  mustPut(world, 'brief', 'a', { w: 3, expires })
  expect(count(world)).toEqual({ keys: 11, asked: false })
  world.pass(expires + 0.5 - world.wall())
  expect(count(world)).toEqual({ keys: 10, asked: true })
  expect(count(world)).toEqual({ keys: 10, asked: false })
})

it('a count asks the nodes while one is down, and after it has restarted', () => {
  const world = countedWorld()
  sendAway(world, [2])
  mustPut(world, 'new', 'a')
  expect(count(world)).toEqual({ keys: 11, asked: true })
  world.start()
  settle(world, 15_000)
  expect(count(world)).toEqual({ keys: 11, asked: true })
  expect(count(world)).toEqual({ keys: 11, asked: false })
})

it('a count asks a node that is changing the bucket', () => {
  const world = countedWorld()
  queriesOf(world).published.changing(prefix, 0)
  expect(world.serving.stats.read(1, { prefix }, world.wall())).toBeUndefined()
  expect(count(world).keys).toBe(10)
})

it('a bucket that has lost its slot to others is loaded again', () => {
  const world = countedWorld()
  for (let i = 0; i < world.serving.stats.slotsPerNode; i++) queriesOf(world).published.load(`other-${i}\0`)
  mustPut(world, 'new', 'a', { w: 3 })
  expect(count(world)).toEqual({ keys: 11, asked: true })
  expect(count(world)).toEqual({ keys: 11, asked: false })
  expect(count(world, 'other-1\0').keys).toBe(0)
})

it('a slot serves only its own bucket, interval and mode, and no copy that a write has overlapped', () => {
  const { stats } = new ServingTable(createServingTable(4), 4)
  const slot = stats.slot(1, 0)
  slot.lock()
  slot.assign('ab\0')
  slot.unlock(10, 20, true)
  const isRead = (wanted: Parameters<typeof stats.read>[1], wall: number) =>
    stats.read(1, wanted, wall) !== undefined
  expect([9, 10, 19, 20].map((wall) => isRead({ prefix: 'ab\0' }, wall))).toEqual([false, true, true, false])
  expect(isRead({ prefix: 'a\0' }, 10)).toBe(false)
  expect(isRead({ prefix: 'ab\0', conflicts: 'last-write-wins' }, 10)).toBe(false)
  vi.spyOn(slot, 'serves').mockImplementationOnce(() => {
    slot.lock()
    slot.unlock(10, 20, true)
    return true
  })
  expect(isRead({ prefix: 'ab\0' }, 10)).toBe(false)
})
