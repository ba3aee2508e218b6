// A node that catches up after a crash also copies from a peer whose disk is full, and sends it nothing.

import { expect, test } from 'vitest'
import type { RareBranch } from '../../../dist/actors/actor.js'
import { emptyReport } from '../../../dist/core/protocol/sync.js'
import type { World } from '../../../dist/lab/sim/world.js'
import {
  askVnode,
  fetchFrom,
  keyLedBy,
  mustPut,
  nodeOf,
  startWorld,
  values,
  valuesAtEach,
} from '../../lab/sim/helpers.js'

/** Leaves one write on node 1 alone and another on node 2 alone, and restarts with node 1's disk full. */
function crashBesideFullDisk(rare?: RareBranch) {
  const world = startWorld({ seed: 1, nodes: 3, rarely: (branch) => branch === rare })
  const [onFull, onHealthy] = [keyLedBy(world, 1), keyLedBy(world, 2)]
  for (const key of [onFull, onHealthy])
    mustPut(world, key, 'old', { w: 3, dw: 3, conflicts: 'last-write-wins' })
  const { network } = world
  const send = network.send.bind(network)
  network.send = (delivery) => {
    if (delivery.envelope.message.type !== 'replicate') send(delivery)
  }
  for (const key of [onFull, onHealthy])
    mustPut(world, key, 'new', { w: 1, dw: 1, conflicts: 'last-write-wins' })
  network.send = send
  nodeOf(world, 1).staysFull = true
  world.crashAndRestart('process', 0)
  return { world, onFull, onHealthy }
}

function untilComplete(world: World, key: string): void {
  world.pass(5_000)
  expect(world.dispatcher.view?.nodes.map(({ state }) => state)).toEqual(['full', 'up', 'up'])
  for (const node of [2, 3]) expect(fetchFrom(world, node, key, 3)).toMatchObject({ complete: true })
}

test.each([
  ['its recent keys', undefined],
  ['a full listing', 'recent-keys-unknown'],
] as const)('a write whose only copy is on a full disk is found through %s', (_case, rare) => {
  const { world, onFull } = crashBesideFullDisk(rare)
  untilComplete(world, onFull)
  expect(valuesAtEach(world, onFull)).toEqual([['new'], ['new'], ['new']])
  expect(values(world, onFull)).toEqual(['new'])
})

test('a catch-up ends although the full peer cannot store the writes that it is missing', () => {
  const { world, onHealthy } = crashBesideFullDisk()
  untilComplete(world, onHealthy)
  expect(valuesAtEach(world, onHealthy).toSorted()).toEqual([['new'], ['new'], ['old']])
})

test('a repair still fails for a full peer, which it would leave outdated', () => {
  const { world, onHealthy } = crashBesideFullDisk()
  untilComplete(world, onHealthy)
  const sync = {
    type: 'sync',
    peer: 1,
    repairs: true,
    deep: false,
    isRoutine: false,
    replicasMin: 0,
  } as const
  expect(askVnode(world, 2, onHealthy, sync)).toMatchObject({ failure: 'unavailable', report: emptyReport })
})
