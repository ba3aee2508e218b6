// Looks into the nodes of a simulated world that no client has, each with a name. Scenarios use them, and reach into no part
// themselves: when the inside of a node changes, only this file follows.

import type { PendingAttempt } from '../../../src/actors/gateway/state.js'
import type { NodeId } from '../../../src/base/units.js'
import type { History } from '../../../src/core/membership/history.js'
import type { Message } from '../../../src/core/protocol/envelope.js'
import { hintKey } from '../../../src/core/protocol/hint.js'
import { hashOf, type Ring } from '../../../src/core/ring/ring.js'
import { internalKey } from '../../../src/lab/sim/client.js'
import type { World } from '../../../src/lab/sim/world.js'
import type { Dispatcher } from '../../../src/runtime/dispatcher.js'
import type { ObjectBuffer } from '../../../src/storage/buffer/object-buffer.js'
import { nodeOf, partitionOfKey } from './helpers.js'

/** The host of a node that is up. */
function hostOf(world: World, node: NodeId): Dispatcher {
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

/** How many keys a node lists because only its memory has them. */
export function keysListedAt(world: World, node: NodeId): number {
  const lists = hostOf(world, node)['walks']?.volatileKeys['partitions'].values() ?? []
  return [...lists].reduce((sum, { count }) => sum + count, 0)
}

/** From now on the node has no room for copies, as when half of its memory is not flushed. */
export function refuseCopies(world: World, node: NodeId): void {
  Object.defineProperty(hostOf(world, node)['turn'], 'overloaded', { get: () => true })
}

// -- hints ------------------------------------------------------------------------------------------------

/** Every node that keeps hints for this one has no room for more. */
export function fillHintsFor(world: World, owner: NodeId): void {
  for (const { dispatcher: host } of world.nodes.values()) {
    const owed = host?.['actors'].hintedHandoff?.owners.get(owner)
    if (owed !== undefined) owed.bytes = Number.MAX_SAFE_INTEGER
  }
}

/** How many timers of this kind wait at a node. */
export function timersOf(world: World, node: NodeId, type: Message['type']): number {
  const { items } = hostOf(world, node)['timers']['heap'] as unknown as {
    readonly items: readonly { readonly envelope: { readonly message: Message } }[]
  }
  return items.filter(({ envelope }) => envelope.message.type === type).length
}

// -- requests, ring and members ---------------------------------------------------------------------------

/** What the client's gateway has asked of coordinators, without an answer yet. */
export function attemptsOf(
  world: World,
): readonly Pick<PendingAttempt, 'coordinator' | 'hasSecondCoordinator'>[] {
  return [...world.dispatcher.gateway.pending].flatMap(([, each]) => (each.type === 'attempt' ? [each] : []))
}

/** The ring as a node knows it. */
export function ringAt(world: World, node: NodeId): Ring | undefined {
  return hostOf(world, node)['ring']?.ring
}

/** Whether the new owner has taken over the partition of a key from this node. */
export function hasGivenAway(world: World, node: NodeId, key: string): boolean {
  const vnode = hostOf(world, node)['vnodes'].get(partitionOfKey(world, key))
  return vnode?.transfers.some(({ stage }) => stage === 'taken-over') === true
}

/** Whether some node is about to forget a deleted key, because all others agree. */
export function isForgetting(world: World): boolean {
  const candidates = [...world.nodes.values()].flatMap(({ dispatcher: host }) => [
    ...(host?.['actors'].reaper?.candidates.values() ?? []),
  ])
  return candidates.some(({ stage }) => stage === 'no-hints')
}

/** Gives a node another history of members than it has heard of. Answers the one that it had. */
export function replaceHistory(world: World, node: NodeId, change: (known: History) => History): History {
  const state = hostOf(world, node)['actors'].membership?.['state'] as { history: History }
  const { history } = state
  state.history = change(history)
  return history
}
