// Reads a key of an exact bucket from the shared memory of its primaries, without a message. The result
// either goes to the decider (decided.ts), or answers a get if the decider has no unfinished write in the
// key's stripe (actors/deciders.ts). docs/internals/shared-reads.md has the argument, and a model checks it
// (test/models/exact-gets.ts).
//
// Invariant: all n primaries are read, so the result includes every acknowledged write, whichever replicas
// may have lost it.

import { onlyMalformed } from '../../base/bytes.js'
import type { Key, NodeId } from '../../base/units.js'
import type { Get } from '../../core/protocol/read.js'
import type { PriorRead, Put } from '../../core/protocol/write.js'
import type { Ring } from '../../core/ring/ring.js'
import { latestTimestamp } from '../../core/versions/encoded-object.js'
import { merge } from '../../core/versions/merge.js'
import type { Conflicts, StoredObject } from '../../core/versions/object.js'
import { decodeObject, encodeObject } from '../../core/versions/object-codec.js'
import type { GatewayTurn } from '../actor.js'
import { type Deciders, isFinalIn, type SettledTerm } from '../deciders.js'

export type ReplicaRead = Omit<PriorRead, 'term'>

/** Returns what messaging all primaries could find right now, or undefined if the read must use messages. */
export function readMemory(
  ring: Ring,
  message: Get | Put,
  primaries: readonly NodeId[],
  turn: GatewayTurn,
): ReplicaRead | undefined {
  const { key, hash, conflicts, n, w = n } = message
  const isAlone =
    !mayHaveSurplus(turn.deciders, ring, key, n) ||
    hasNoSurplus(turn.primaryCopies(key, hash, ring.nodes.length), n)
  const copies = turn.rarely('read-by-messages') ? undefined : turn.primaryCopies(key, hash, n)
  const latest = copies && latestAmong(copies, hash, conflicts)
  if (latest === undefined) return undefined
  const { object, holders } = latest
  const isAgreed = holders >= w && (object !== undefined || isAlone)
  const isSyncedOnAll =
    isAlone &&
    object !== undefined &&
    holders === n &&
    turn.deciders.areSynced(primaries, latestTimestamp(object))
  return { object, travelEnd: turn.transitDeadline, isAgreed, isSyncedOnAll }
}

/**
 * Whether the bucket may have had a greater n. A former replica can then hold an unfinished write that no
 * primary has, and will hand it back, so the agreement of all primaries does not make a version final.
 */
export function mayHaveSurplus(
  { changed }: Pick<Deciders, 'changed'>,
  ring: Ring,
  key: Key,
  n: number,
): boolean {
  return n < ring.nodes.length && changed.of(key)?.w !== undefined
}

/** `copies` are those of all nodes. Read them before the primaries, to which a surplus copy moves. */
export function hasNoSurplus(copies: readonly (Uint8Array | undefined)[] | undefined, n: number): boolean {
  return copies?.every((copy, place) => place < n || copy === undefined) === true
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
