// A corrupt store is replaced only once the other nodes have caught up, so they must not wait for it forever.

import { expect, it } from 'vitest'
import { type Store, StoreCorruption } from '../../../src/storage/store.js'
import { mustPut, nodeOf, startWorld, untilFlushed, values } from '../../lab/sim/helpers.js'

it('after a crash, the intact nodes finish catching up although a peer cannot list its objects', () => {
  let isCorrupt = false
  let failedWalks = 0
  const wrapStore = (node: number, store: Store): Store => ({
    commit: store.commit.bind(store),
    read: store.read.bind(store),
    deleteRange: store.deleteRange.bind(store),
    close: store.close.bind(store),
    walk(after, before, limit, done, backwards) {
      if (!isCorrupt || node !== 1 || !after.startsWith('o'))
        return store.walk(after, before, limit, done, backwards)
      failedWalks++
      store.walk(after, before, limit, () => done(new StoreCorruption('a block is unreadable'), []))
    },
  })
  const world = startWorld({ seed: 1, nodes: 3, partitions: 1, wrapStore })
  mustPut(world, 'key', 'value', { w: 3 })
  untilFlushed(world)
  // Node 1 loses the key. Without the rows of recent keys, a sync must list the partition to find it.
  for (const { disk } of world.nodes.values()) disk.deleteRange('k', 'l', () => {})
  nodeOf(world, 1).disk.deleteRange('o', 'u', () => {})
  world.pass(100)
  world.crash('process')
  isCorrupt = true
  world.start()
  world.pass(30_000)
  expect(failedWalks).toBeGreaterThan(20)
  expect([2, 3].map((node) => nodeOf(world, node).dispatcher?.catchingUp)).toEqual([false, false])
  expect(values(world, 'key')).toEqual(['value'])
})
