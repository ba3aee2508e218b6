// Named accessors for node internals that no client can see. Scenarios use these instead of reaching into a
// node themselves, so that only this file has to change when the internals do.

import type { PendingAttempt } from '../../../dist/actors/gateway/state.js'
import type { NodeId } from '../../../dist/base/units.js'
import type { History } from '../../../dist/core/membership/history.js'
import type { Message } from '../../../dist/core/protocol/envelope.js'
import { hintKey } from '../../../dist/core/protocol/hint.js'
import { hashOf, type Ring } from '../../../dist/core/ring/ring.js'
import { internalKey } from '../../../dist/lab/sim/client.js'
import type { World } from '../../../dist/lab/sim/world.js'
import type { NodeDispatcher } from '../../../dist/runtime/node-dispatcher.js'
import type { ObjectBuffer } from '../../../dist/storage/buffer/object-buffer.js'
import { nodeOf, partitionOfKey } from './helpers.js'

/** Returns the dispatcher of a running node. */
function hostOf(world: World, node: NodeId): NodeDispatcher {
  const { dispatcher: host } = nodeOf(world, node)
  if (host === undefined) throw new Error(`node ${node} is down`)
  return host
}

// -- memory -----------------------------------------------------------------------------------------------

/** The objects and hints in the memory of a node. */
export function memoryAt(world: World, node: NodeId): ObjectBuffer {
  const { storage } = nodeOf(world, node)
  if (storage === undefined) throw new Error(`node ${node} has never been up`)
  return storage.memory
}

/** Whether a node has a hint of this key for another node in its memory. */
export function holdsHint(world: World, keeper: NodeId, owner: NodeId, key: string): boolean {
  const internal = internalKey(key)
  return memoryAt(world, keeper).has(hintKey(owner, internal), hashOf(world.ring, internal))
}

/** Removes a key from one replica, without a tombstone or a hint, so that only a repair restores it. */
export function loseObject(world: World, node: NodeId, key: string): void {
  const internal = internalKey(key)
  hostOf(world, node).engine.objects.delete(
    partitionOfKey(world, key),
    internal,
    hashOf(world.ring, internal),
  )
}

/** Returns how many volatile keys a node tracks for its listings. */
export function keysListedAt(world: World, node: NodeId): number {
  const lists = hostOf(world, node).engine.walks.volatileKeys['partitions'].values()
  return [...lists].reduce((sum, { count }) => sum + count, 0)
}

/** Makes the node refuse further copies, as if half of its memory were unflushed. */
export function refuseCopies(world: World, node: NodeId): void {
  Object.defineProperty(hostOf(world, node).engine.objects, 'overloaded', { get: () => true })
}

// -- hints ------------------------------------------------------------------------------------------------

/** Makes every node that stores hints for `owner` reach its limit for them. */
export function fillHintsFor(world: World, owner: NodeId): void {
  for (const { dispatcher: host } of world.nodes.values()) {
    const owed = host?.['actors'].hintedHandoff?.owners.get(owner)
    if (owed !== undefined) owed.bytes = Number.MAX_SAFE_INTEGER
  }
}

/** How many timers of this kind wait at a node. */
export function timersOf(world: World, node: NodeId, type: Message['type']): number {
  const { items } = hostOf(world, node)['router'].timers['heap'] as unknown as {
    readonly items: readonly { readonly envelope: { readonly message: Message } }[]
  }
  return items.filter(({ envelope }) => envelope.message.type === type).length
}

// -- requests, ring and members ---------------------------------------------------------------------------

/** Returns the attempts of the client's gateway that are still waiting for a coordinator. */
export function attemptsOf(
  world: World,
): readonly Pick<PendingAttempt, 'coordinator' | 'hasSecondCoordinator'>[] {
  return [...world.dispatcher.gateway.pending].flatMap(([, each]) => (each.type === 'attempt' ? [each] : []))
}

/** Makes a node's gateway see the node as it does just after a restart, before the supervisor reports it. */
export function forgetOwnStart(world: World, node: NodeId): void {
  const { gateway } = hostOf(world, node)
  gateway.nodes = gateway.nodes.with(node, undefined)
}

/** The ring as a node knows it. */
export function ringAt(world: World, node: NodeId): Ring | undefined {
  return hostOf(world, node).cluster.ring
}

/** Whether the new owner has taken over the partition of a key from this node. */
export function hasGivenAway(world: World, node: NodeId, key: string): boolean {
  const vnode = hostOf(world, node)['vnodes'].get(partitionOfKey(world, key))
  return vnode?.transfers.some(({ stage }) => stage === 'taken-over') === true
}

/** Returns whether some node is about to reap a deleted key, because all others have agreed. */
export function isForgetting(world: World): boolean {
  const candidates = [...world.nodes.values()].flatMap(({ dispatcher: host }) => [
    ...(host?.['actors'].reaper?.candidates.values() ?? []),
  ])
  return candidates.some(({ stage }) => stage === 'no-hints')
}

/** Replaces the membership history of a node, and returns the previous one. */
export function replaceHistory(world: World, node: NodeId, change: (known: History) => History): History {
  const state = hostOf(world, node).actors.gossip as { history: History }
  const { history } = state
  state.history = change(history)
  return history
}
