// The way of a copy into the store: puts, read repair, syncs, hints, transfers and bulk load all send `replicate`. It merges the object
// that comes with the stored one. It is idempotent, so each sender may repeat it.

import { assert } from '../../base/assert.js'
import { onlyMalformed } from '../../base/bytes.js'
import type { ErrorCode } from '../../base/errors.js'
import type { Key, Partition } from '../../base/units.js'
import { type Address, threadName } from '../../core/protocol/address.js'
import type { Envelope } from '../../core/protocol/envelope.js'
import type { RaiseCopies } from '../../core/protocol/raise-copies.js'
import { replicatedMessage } from '../../core/protocol/replicated-codec.js'
import type { Level, Replicate, Replicated, ReplicateFailed } from '../../core/protocol/write.js'
import {
  isLive,
  isTombstone,
  isVolatileEncoded,
  modeOf,
  replaces,
  stampOf,
} from '../../core/versions/encoded-object.js'
import { isLater as isLaterSibling, latestOf, merge } from '../../core/versions/merge.js'
import { conflictsOf, isVolatile, withCopies } from '../../core/versions/mode.js'
import type { StoredObject } from '../../core/versions/object.js'
import { decodeObject, encodeObject, hasValidChecksum } from '../../core/versions/object-codec.js'
import { liveSiblings } from '../../core/versions/read.js'
import { type Turn, unreadable } from '../actor.js'
import { catchUpAfterCorruption } from './catch-up.js'
import { forwardToReceivers, isFromSuccessor, relay, successorFor } from './handoff/giver.js'
import { isAmong, newActor, type VnodeState } from './state.js'

export function replicate(state: VnodeState, envelope: Envelope, message: Replicate, turn: Turn): void {
  // A direct put had no coordinator to check its ring and its size.
  if (isDirect(envelope)) {
    const code = isSettled(state, message)
      ? message.object.length > turn.objectBytesMax && 'value-too-large'
      : 'unavailable'
    if (code !== false) {
      refuse(envelope, code, turn)
      return
    }
  }
  const successor =
    state.transfers.length === 0 ? undefined : successorFor(state, modeOf(message.object).copies)
  if (successor !== undefined && !isFromSuccessor(successor, envelope)) {
    // The successor's answer goes to the sender. This node stores the object too, and answers itself under no number.
    relay(state, envelope, successor, turn)
    const own = { ...envelope, from: state.self, request: 0 }
    storeCopy(state.self.partition, message.key, own, message, turn)
    return
  }
  const { self, isUnsure } = state
  const outcome = storeCopy(self.partition, message.key, envelope, message, turn, isUnsure)
  if (outcome !== 'refused') forwardToReceivers(state, message, turn)
  if (outcome !== 'replaced') return
  // The damaged object may have held versions that this vnode has counted: it must not count on under the same name.
  state.actor = newActor(state)
  catchUpAfterCorruption(state, turn)
}

/** True for a put that a gateway sends to the replicas itself. Its read repairs have no request number. */
function isDirect({ from, request }: Envelope): boolean {
  return from.kind === 'gateway' && request !== 0
}

/** True when this node is a replica of the object, and no ring change is under way. */
function isSettled({ ring, transfers, preference, self }: VnodeState, { object }: Replicate): boolean {
  return (
    ring?.change === undefined &&
    transfers.length === 0 &&
    isAmong(preference, modeOf(object).copies, self.node)
  )
}

/** An object, or a hint, which is stored under a key of its own. */
interface Copy {
  readonly hash: number
  readonly object: Uint8Array
  readonly level: Level
}

/**
 * Merges the copy with the object stored under `key`, and answers. 'replaced': the stored object was damaged, and the copy is now in
 * its place.
 */
export function storeCopy(
  partition: Partition,
  key: Key,
  envelope: Envelope,
  copy: Copy,
  turn: Turn,
  astray = false,
): 'stored' | 'replaced' | 'refused' {
  assert(envelope.deadline !== 0, 'a copy has a deadline')
  if (turn.now > envelope.deadline) return refuse(envelope, 'expired', turn)
  const bytesMax = Math.max(turn.objectBytesMax, turn.mergedBytesMax)
  const tooLarge = copy.object.length > bytesMax
  const isFull = turn.overloaded || turn.rarely('copy-overloaded')
  if (tooLarge || isFull) return refuse(envelope, tooLarge ? 'value-too-large' : 'overloaded', turn)
  if (replaceLatest(partition, key, envelope, copy, astray, turn)) return 'stored'
  let incoming: StoredObject
  try {
    incoming = decodeObject(copy.object, copy.hash)
  } catch (error) {
    onlyMalformed(error)
    return refuse(envelope, 'unreadable', turn)
  }
  const found = turn.get(key, copy.hash)
  // A damaged object is replaced (a damaged hint is not: `storeHint`). Siblings that it alone had here are on other
  // replicas: the clock of the copy does not cover them, so catching up brings them back.
  const local = found === unreadable ? undefined : found
  let merged = merge(local, incoming, conflictsOf(incoming, local))
  // A gateway has no copy of its own to see that from.
  const isForGateway = isDirect(envelope)
  const overtaken = isForGateway && local !== undefined && isLater(local, incoming)
  // A put replaces operations that it has not seen (core/versions/merge.ts). A coordinator gives it a later stamp than theirs, for which this
  // replica keeps them. Hints have no coordinator.
  const isHint = envelope.message.type === 'store-hint'
  if (overtaken && !isHint && merged === incoming) merged = local
  if (merged !== local && encodeObject(merged, copy.hash).length > bytesMax) {
    return refuse(envelope, 'value-too-large', turn)
  }
  const level = isVolatile(incoming) ? 'memory' : copy.level
  if (merged !== local) turn.put(partition, key, copy.hash, merged, level)
  else if (level !== 'memory') turn.persist(level)
  const existed = isForGateway && local !== undefined && liveSiblings(local, turn.wall).length > 0
  const before =
    isForGateway && local !== undefined && isTombstone(copy.object) ? latestOf(local).stamp : undefined
  acknowledge(envelope, replicatedMessage(level, existed, overtaken, astray, before), turn)
  return found === unreadable ? 'replaced' : 'stored'
}

function refuse(envelope: Envelope, code: ErrorCode, turn: Turn): 'refused' {
  turn.note(`refuses a copy from ${threadName(envelope.from.node)}: ${code}`)
  turn.send(envelope.from as Address<'vnode'>, { type: 'replicate-failed', code }, envelope.request)
  return 'refused'
}

/** The common case, without decoding: a last-write-wins value replaces an older one, or is the first. False when it is not that. */
function replaceLatest(
  partition: Partition,
  key: Key,
  envelope: Envelope,
  copy: Copy,
  astray: boolean,
  turn: Turn,
): boolean {
  const volatile = isVolatileEncoded(copy.object)
  if (volatile === undefined) return false
  const local = turn.locate(key, copy.hash)
  if (local === unreadable) return false
  if (local !== undefined && !replaces(copy.object, local)) return false
  if (!hasValidChecksum(copy.object, copy.hash)) return false
  const level = volatile ? 'memory' : copy.level
  const isKnown = isDirect(envelope) && local !== undefined
  const existed = isKnown && isLive(local, turn.wall)
  const before = isKnown && isTombstone(copy.object) ? stampOf(local) : undefined
  turn.putEncoded(partition, key, copy.hash, copy.object, level, volatile)
  acknowledge(envelope, replicatedMessage(level, existed, false, astray, before), turn)
  return true
}

function isLater(a: StoredObject, b: StoredObject): boolean {
  return isLaterSibling(latestOf(a), latestOf(b))
}

const notStored: ReplicateFailed = { type: 'replicate-failed', code: 'storage-failed' }

function acknowledge({ from, request }: Envelope, message: Replicated, turn: Turn): void {
  turn.sendDurable(message.level, from as Address<'vnode'>, message, notStored, request)
}

// The `n` of a bucket was raised: its stored objects get the new number of copies, and anti-entropy then finds that the new replicas
// lack them. The versions stay the same; merging keeps the greater number (versions/merge).

/** An object that is skipped comes again: anti-entropy sends `raise-copies` until none is left. */
export function raiseCopies(state: VnodeState, { key, hash, copies }: RaiseCopies, turn: Turn): void {
  // A receiver would not get the change: only writes are forwarded.
  if (turn.overloaded || state.transfers.length > 0) return
  const found = turn.get(key, hash)
  if (found === undefined || found === unreadable) return
  const raised = withCopies(found, copies)
  if (raised !== found) turn.put(state.self.partition, key, hash, raised, 'memory')
}
