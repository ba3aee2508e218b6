// Reads a key of an exact bucket from the shared memory of its primaries, without a message. The result
// either goes to the decider (decided.ts), or answers a get if the decider has published that its term is
// settled (actors/deciders.ts). docs/internals/shared-reads.md has the argument, and a model checks it
// (test/models/exact-gets.ts).
//
// Invariant: all n primaries are read, so the result includes every acknowledged write, whichever replicas
// may have lost it.

import { onlyMalformed } from '../../base/bytes.js'
import type { Get } from '../../core/protocol/read.js'
import type { PriorRead, Put } from '../../core/protocol/write.js'
import { latestTimestamp } from '../../core/versions/encoded-object.js'
import { merge } from '../../core/versions/merge.js'
import type { StoredObject } from '../../core/versions/object.js'
import { decodeObject, encodeObject } from '../../core/versions/object-codec.js'
import type { GatewayTurn } from '../actor.js'
import type { SettledTerm } from '../deciders.js'

export type ReplicaRead = Omit<PriorRead, 'term'>

/** Returns what messaging all primaries could find right now, or undefined if the read must use messages. */
export function readMemory(message: Get | Put, turn: GatewayTurn): ReplicaRead | undefined {
  const { key, hash, conflicts, n, w = n } = message
  const copies = turn.rarely('read-by-messages') ? undefined : turn.primaryCopies(key, hash, n)
  if (copies === undefined) return undefined
  const travelEnd = turn.transitDeadline
  const [first] = copies
  // Equal copies verify each other. A single copy needs its checksum, which decoding verifies.
  const isVerified = n > 1 || first === undefined
  if (isVerified && copies.every((copy) => copy === first))
    return { object: first, travelEnd, isAgreed: true }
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
  return { object, travelEnd, isAgreed: equal.length >= w }
}

/**
 * Returns true if the decider would answer a get with this read, and would write nothing first. `term` must
 * have been loaded before the replicas were read.
 */
export function isFinal({ object, isAgreed }: ReplicaRead, term: SettledTerm, turn: GatewayTurn): boolean {
  if (!isAgreed) return false
  if (object === undefined) return turn.now >= term.strayUntil
  const stamp = latestTimestamp(object)
  return stamp >= term.since && stamp <= term.until
}
