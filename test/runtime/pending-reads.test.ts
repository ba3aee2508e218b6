// A read of the store that is slower than the deletion of its row.

import { expect, test } from 'vitest'
import { evictFlushed, wrongFlushedObject } from '../../dist/lab/sim/flushed-objects.js'
import { answerOf, mustPut, nodeOf, partitionOfKey, startWorld, untilFlushed } from '../lab/sim/helpers.js'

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
