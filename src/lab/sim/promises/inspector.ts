// Determines which writes a node's memory and disk contain, for the checks in this folder. It compares
// versions by the oracle's history, so that a bug in the cluster's clocks or merges cannot hide a loss.

import type { Key, NodeId } from '../../../base/units.js'
import { hintKey } from '../../../core/protocol/hint.js'
import type { Level } from '../../../core/protocol/write.js'
import type { Timestamp } from '../../../core/versions/object.js'
import { keyOf } from '../client.js'
import type { Judge } from '../judge.js'
import { type Found, foundOf, Oracle } from '../oracle.js'
import { corrupt, decodeReplica, storedAt } from '../replicas.js'
import type { World } from '../world.js'

/** A node's own replica of a key or, if `owner` is another node, its hint for that node. */
export interface Location {
  readonly node: NodeId
  readonly owner: NodeId
  readonly key: Key
  readonly hash: number
}

/** The values of an object, and its latest timestamp. */
export interface Versions extends Found {
  readonly stamp: Timestamp
}

export function versionsIn(key: Key, hash: number, bytes: Uint8Array | undefined): Versions {
  const replica = decodeReplica(bytes, hash)
  const object = replica === corrupt ? undefined : replica
  const name = keyOf(key)
  const { ids, isDead } = foundOf(name, object)
  const stamp = object?.siblings.reduce((latest, each) => Math.max(latest, each.stamp), 0) ?? 0
  return { key: name, ids, isDead, stamp }
}

export function describeLocation({ node, owner, key }: Location): string {
  return `${keyOf(key)} at node ${node}${owner === node ? '' : ` (a hint for node ${owner})`}`
}

export class Inspector {
  constructor(
    private readonly world: World,
    private readonly oracle: Oracle,
    private readonly judge: Judge,
  ) {}

  /** Returns undefined for the memory of a node that is down, which is known only after its recovery. */
  read({ node, owner, key, hash }: Location, level: Level): Versions | undefined {
    if (level === 'memory' && this.world.nodes.get(node)?.dispatcher === undefined) return undefined
    const stored = owner === node ? key : hintKey(owner, key)
    return versionsIn(key, hash, storedAt(this.world, node, stored, hash, level))
  }

  /** Returns the ids of the expected values that `found` neither contains nor replaces. */
  missingFrom(found: Versions | undefined, expected: Versions): readonly string[] {
    const { oracle } = this
    if (found === undefined || oracle.isCleared(found.key)) return []
    if (Oracle.isLatest(found.key) && found.stamp >= expected.stamp) return []
    oracle.noteWall(this.world.wall())
    return expected.ids.filter((id) => {
      const write = oracle.writes.get(id)
      return write !== undefined && !found.ids.includes(id) && this.judge.isMissing(write, found)
    })
  }

  /** Like `missingFrom`, for a location. A hint also counts as present once its owner has it. */
  missingAt(location: Location, level: Level, expected: Versions): readonly string[] {
    const ids = this.missingFrom(this.read(location, level), expected)
    if (ids.length === 0 || location.owner === location.node) return ids
    return this.missingAt({ ...location, node: location.owner }, level, { ...expected, ids })
  }
}
