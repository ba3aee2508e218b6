// The shared memory through which the simulated client reads the nodes, and writes to caches.

import type { GatewayState } from '../../actors/gateway/state.js'
import type { Millis, NodeId } from '../../base/units.js'
import { supervisorThread } from '../../core/protocol/address.js'
import { createFront, FrontMemory } from '../../runtime/front/memory.js'
import type { DeciderTable } from '../../runtime/shared/decider-table.js'
import type { Generations } from '../../runtime/shared/generations.js'
import type { ServingTable } from '../../runtime/shared/serving-table.js'
import { SharedReads } from '../../runtime/shared/shared-reads.js'
import { statusTableOf } from './incarnations.js'
import type { Network } from './network.js'
import type { SimNode } from './node.js'

interface SharedWorld {
  readonly nodes: ReadonlyMap<NodeId, SimNode>
  readonly network: Network
  readonly front: FrontMemory | undefined
  readonly serving: ServingTable
  readonly deciders: DeciderTable
  readonly generations: Generations
  now(): Millis
}

/** The front is small, so that keys share slots and logs fill up. */
export function createSmallFront(partitions: number): FrontMemory {
  return new FrontMemory(createFront({ partitions, slots: partitions, logs: 8, logUnits: 8 }))
}

export function sharedReadsOf(
  world: SharedWorld,
  gateway: GatewayState,
  wake: (node: NodeId) => void,
): SharedReads {
  const { nodes, network, front } = world
  return new SharedReads(gateway, {
    serving: world.serving,
    changed: world.deciders.changed,
    deciders: world.deciders,
    status: statusTableOf(nodes),
    front: front && { memory: front, thread: supervisorThread, wake },
    memoryOf: (node) => nodes.get(node)?.memory,
    listsOf: (node) => nodes.get(node)?.listMemory,
    generations: world.generations,
    now: () => world.now(),
    isCut: (node) => network.isCut(supervisorThread, node) || network.isCut(node, supervisorThread),
  })
}
