// The requests with which the circuit breaker (circuit-breaker.ts) finds out whether the nodes respond. The
// failure detector (membership/suspicion.ts) cannot tell: it sees neither relayed reads nor a hung disk.
//
// Invariant: only the probed node can answer a probe, and no other node can delay it.

import { bucketPrefix } from '../../../base/internal-key.js'
import type { Key, NodeId } from '../../../base/units.js'
import type { Message } from '../../../core/protocol/envelope.js'
import type { Get } from '../../../core/protocol/read.js'
import { preferenceList } from '../../../core/ring/preference.js'
import { partitionOf } from '../../../core/ring/ring.js'
import { outcomesBucket } from '../../arguments/keys.js'
import type { CoreParts } from '../../cluster/core.js'
import { holder, type Probes } from './circuit-breaker.js'

const probeMsMax = 2_000
/** The search for a key of each node is bounded, because a node may own no partition. */
const keysPerNode = 32

const probedNodes = new WeakMap<Message, NodeId>()

/** Returns undefined unless the request is a probe, which must use neither the holder nor another gateway. */
export function probedNodeOf(request: Message): NodeId | undefined {
  return probedNodes.get(request)
}

/** Returns the node that stores the cache entry with this hash. */
export function primaryOf({ observed }: CoreParts, hash: number): NodeId {
  const { ring } = observed.gateway()
  return (ring && preferenceList(ring, partitionOf(ring, hash))[0]) ?? holder
}

/** A node's probe reads a missing key of that node. */
export function probesOf(parts: CoreParts): Probes {
  const probes: Probes = new Map()
  const nodes = parts.observed.gateway().ring?.nodes.length ?? 0
  for (let index = 0; probes.size < nodes && index < nodes * keysPerNode; index++) {
    const key = (bucketPrefix(outcomesBucket) + index) as Key
    const hash = parts.hash(key)
    const get: Get = { type: 'get', key, hash, conflicts: 'last-write-wins', n: 1, r: 1, pr: 0 }
    const node = primaryOf(parts, hash)
    probedNodes.set(get, node)
    probes.set(node, () => parts.requests.background.send(get, probeMsMax, undefined))
  }
  if (parts.caches.areCopies) probes.set(holder, async () => parts.caches.sync())
  return probes
}
