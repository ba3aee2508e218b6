// Reads a key of an exact bucket from the shared memory of its primaries, without a message. The result
// either goes to the decider (decided.ts), or answers a get if the decider has no unfinished write in the
// key's stripe (actors/deciders.ts). docs/internals/shared-reads.md has the argument, and a model checks it
// (test/models/exact-gets.ts).
//
// Invariant: all n primaries are read, so the result includes every acknowledged write, whichever replicas
// may have lost it.

import { onlyMalformed } from '../../base/bytes.js'
import type { NodeId } from '../../base/units.js'
import type { Get } from '../../core/protocol/read.js'
import type { PriorRead, Put } from '../../core/protocol/write.js'
import { latestTimestamp } from '../../core/versions/encoded-object.js'
import { merge } from '../../core/versions/merge.js'
import type { Conflicts, StoredObject } from '../../core/versions/object.js'
import { decodeObject, encodeObject } from '../../core/versions/object-codec.js'
import type { GatewayTurn } from '../actor.js'
import { isFinalIn, type SettledTerm } from '../deciders.js'

export type ReplicaRead = Omit<PriorRead, 'term'>

/** Returns what messaging all primaries could find right now, or undefined if the read must use messages. */
export function readMemory(
  message: Get | Put,
  primaries: readonly NodeId[],
  turn: GatewayTurn,
): ReplicaRead | undefined {
  const { key, hash, conflicts, n, w = n } = message
  const copies = turn.rarely('read-by-messages') ? undefined : turn.primaryCopies(key, hash, n)
  const latest = copies && latestAmong(copies, hash, conflicts)
  if (latest === undefined) return undefined
  const { object, holders } = latest
  const isSyncedOnAll =
    object !== undefined && holders === n && turn.deciders.areSynced(primaries, latestTimestamp(object))
  return { object, travelEnd: turn.transitDeadline, isAgreed: holders >= w, isSyncedOnAll }
}

/** Merges the primaries' copies, and counts those that equal the result. Undefined if one is corrupt. */
export function latestAmong(
  copies: readonly (Uint8Array | undefined)[],
  hash: number,
  conflicts: Conflicts,
): { readonly object: Uint8Array | undefined; readonly holders: number } | undefined {
  const [first] = copies
  // Equal copies verify each other. A single copy needs its checksum, which decoding verifies.
  const isVerified = copies.length > 1 || first === undefined
  if (isVerified && copies.every((copy) => copy === first)) return { object: first, holders: copies.length }
  let merged: StoredObject | undefined
  try {
    for (const copy of copies)
      if (copy !== undefined) merged = merge(merged, decodeObject(copy, hash), conflicts)
  } catch (error) {
    // Fall back to a read with messages, which repairs the corrupt copy.
    onlyMalformed(error)
    return undefined
  }
  const object = encodeObject(merged as StoredObject, hash)
  const equal = copies.filter((copy) => copy !== undefined && Buffer.compare(copy, object) === 0)
  return { object, holders: equal.length }
}

/**
 * Returns true if the decider would answer a get with this read, and would write nothing first. `term` must
 * have been loaded before the replicas were read.
 */
export function isFinal(read: ReplicaRead, term: SettledTerm, turn: GatewayTurn): boolean {
  const { object, isAgreed, isSyncedOnAll } = read
  if (!isAgreed) return false
  const hasNoStrays = turn.now >= term.strayUntil
  if (object === undefined) return hasNoStrays
  return isFinalIn(term, latestTimestamp(object), hasNoStrays && isSyncedOnAll)
}
