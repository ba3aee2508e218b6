// A node that lacks only its latest writes does not wait forever for a peer that cannot list its objects. A
// node that may lack any write waits until that peer is repaired, because it may hold the last copy.

import { expect, it } from 'vitest'
import { metaRow } from '../../../dist/storage/meta.js'
import { type Store, StoreCorruption } from '../../../dist/storage/store.js'
import { mustPut, nodeOf, startWorld, untilFlushed, values } from '../../lab/sim/helpers.js'

const cases = [1, 2, 3].flatMap(
  (corrupt) =>
    [
      [corrupt, 'its latest writes'],
      [corrupt, 'any write'],
    ] as const,
)

it.each(cases)(
  'node %i cannot list its objects while a node that may lack %s catches up',
  (corrupt, lack) => {
    const intact = [1, 2, 3].filter((node) => node !== corrupt)
    let isCorrupt = false
    let failedWalks = 0
    const wrapStore = (node: number, store: Store): Store => ({
      commit: store.commit.bind(store),
      read: store.read.bind(store),
      deleteRange: store.deleteRange.bind(store),
      close: store.close.bind(store),
      walk(after, before, limit, done, backwards) {
        if (!isCorrupt || node !== corrupt || !after.startsWith('o'))
          return store.walk(after, before, limit, done, backwards)
        failedWalks++
        store.walk(after, before, limit, () => done(new StoreCorruption('a block is unreadable'), []))
      },
    })
    const world = startWorld({ seed: 1, nodes: 3, partitions: 1, wrapStore })
    mustPut(world, 'key', 'value', { w: 3 })
    untilFlushed(world)
    // One node loses the key. Without the rows of recent keys, a sync must list the partition to find it.
    for (const { disk } of world.nodes.values()) disk.deleteRange('k', 'l', () => {})
    nodeOf(world, corrupt).disk.deleteRange('o', 'u', () => {})
    world.pass(100)
    world.crash('process')
    if (lack === 'any write') nodeOf(world, intact[0]).disk.deleteRange(metaRow, `${metaRow}\0`, () => {})
    world.pass(100)
    isCorrupt = true
    world.start()
    world.pass(30_000)
    expect(failedWalks).toBeGreaterThan(20)
    const areCatchingUp = () => intact.map((node) => nodeOf(world, node).dispatcher?.catchingUp)
    expect(areCatchingUp()).toEqual([lack === 'any write', false])
    expect(values(world, 'key')).toEqual(['value'])
    isCorrupt = false
    world.pass(5_000)
    expect(areCatchingUp()).toEqual([false, false])
  },
)
