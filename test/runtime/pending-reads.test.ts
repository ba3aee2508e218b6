// Rows that requests read from the store.

import { expect, test } from 'vitest'
import { simBucket } from '../../dist/lab/sim/client.js'
import { evictFlushed, wrongFlushedObject } from '../../dist/lab/sim/flushed-objects.js'
import {
  answerOf,
  mustPut,
  nodeOf,
  partitionOfKey,
  startWorld,
  untilFlushed,
  values,
} from '../lab/sim/helpers.js'

test('a row that is deleted while it is being read does not return to memory', () => {
  let readMs = 0
  const world = startWorld({
    seed: 1,
    nodes: 1,
    warms: false,
    wrapStore: (_node, store) => ({
      read: (rows, done) => store.read(rows, (...result) => world.schedule(readMs, () => done(...result))),
      commit: store.commit.bind(store),
      walk: store.walk.bind(store),
      deleteRange: store.deleteRange.bind(store),
      close: store.close.bind(store),
    }),
  })
  const node = nodeOf(world, 1)
  mustPut(world, 'k', 'v', { w: 1 })
  untilFlushed(world)
  evictFlushed(node)
  readMs = 200
  const read = world.client.get('k', { r: 1 })
  world.pass(50)
  expect(read.response).toBeUndefined()
  node.dispatcher.engine.journal.delete(partitionOfKey(world, 'k'), read.message.key)
  world.wake(node)
  expect(answerOf(world, read)).toMatchObject({ type: 'get-answered', object: undefined })
  expect(wrongFlushedObject(node, world.ring)).toBeUndefined()
})

test('a get notices a shadowed value that an earlier release wrote, because warming skips loaded rows', () => {
  const world = startWorld({ seed: 1, nodes: 1, warms: false })
  const node = nodeOf(world, 1)
  mustPut(world, 'k', 'older', { w: 1 })
  mustPut(world, 'k', 'latest', { w: 1, expires: world.wall() + 3_600_000 })
  untilFlushed(world)
  world.pass(30_000)
  world.crash('process')
  node.disk.commit([{ row: 'm:shadowed', value: undefined }], 'disk', () => {})
  world.pass(100)
  world.start()
  const isNoted = () =>
    node.storage.shadowed.affects({ prefix: `${simBucket}\0`, conflicts: 'last-write-wins' })
  expect(isNoted()).toBe(false)
  expect(values(world, 'k', { r: 1 })).toHaveLength(2)
  expect(isNoted()).toBe(true)
})
