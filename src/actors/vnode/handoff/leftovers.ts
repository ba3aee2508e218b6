// Hands back leftovers: objects that this node used to replicate, and still holds because their bucket's n
// was lowered or because it was down when `drop-partition` was sent. A leftover may be the only copy of an
// acknowledged write, so each one is sent to a replica and is deleted only after that replica has stored it.

import { limits } from '../../../base/limits.js'
import type { Key, Millis, NodeId } from '../../../base/units.js'
import { type Signature, sign } from '../../../core/merkle/signature.js'
import { vnodeAddress } from '../../../core/protocol/address.js'
import type { Envelope } from '../../../core/protocol/envelope.js'
import type { RowsRead } from '../../../core/protocol/pages.js'
import type { Replicated, ReplicateFailed } from '../../../core/protocol/write.js'
import { hashOf } from '../../../core/ring/ring.js'
import { modeOf } from '../../../core/versions/encoded-object.js'
import { isHealthy } from '../../active-preference.js'
import type { VnodeTurn } from '../../actor.js'
import { isWalkDone, newWalk, requestPage, takePage } from '../../page-walk.js'
import { addPending, type PendingLeftover } from '../pending.js'
import { isAmong, newActor, type VnodeState } from '../state.js'
import { releaseWord } from '../term.js'
import type { Handback } from './state.js'

/**
 * A handback that has not finished within this time has lost a message, and the next handback starts over.
 */
const responseMs: Millis = 20_000

export function returnLeftovers(state: VnodeState, turn: VnodeTurn): void {
  const { ring, receiving, clearing, leftovers } = state
  if (ring === undefined || ring.change !== undefined || receiving !== undefined || clearing !== 0) return
  if (leftovers !== undefined) {
    if (turn.now < leftovers.endsAt) return
    dropHandback(state, leftovers)
  }
  if (!isAmong(state.preference, ring.copies, state.self.node)) releaseWord(state, turn)
  const walk = newWalk('objects', [state.self.partition], turn.now)
  state.leftovers = { walk, endsAt: turn.now + responseMs, epoch: ring.epoch, inFlight: 0 }
  continueHandback(state, state.leftovers, turn)
}

function dropHandback(state: VnodeState, handback: Handback): void {
  state.pending.delete(handback.walk.request)
  if (handback.inFlight === 0) return
  for (const [request, { type }] of state.pending) if (type === 'leftover') state.pending.delete(request)
}

export function returnPage(state: VnodeState, handback: Handback, message: RowsRead, turn: VnodeTurn): void {
  const { ring, preference, self } = state
  takePage(handback.walk, message)
  const place = preference.indexOf(self.node)
  const isStale = ring === undefined || ring.epoch !== handback.epoch || message.failed
  const target = isStale ? undefined : preference.slice(0, ring.copies).find((node) => isHealthy(state, node))
  if (ring === undefined || target === undefined || target === self.node) {
    state.leftovers = undefined
    return
  }
  for (const { key, object } of message.rows) {
    const { replicaCount, volatile } = modeOf(object)
    const changed = turn.deciders.changed.of(key)
    // This node is still a replica of the object, or of its bucket.
    if (place >= 0 && place < Math.max(replicaCount, changed?.n ?? ring.copies)) continue
    const hash = hashOf(ring, key)
    const signature: Signature = { high: 0, low: 0 }
    sign(object, hash, signature)
    // This vnode may coordinate the key again, and an actor may count on only while it holds all its events.
    if (changed !== undefined) state.actor = newActor(state)
    // The replicas have had this version, and may have evicted the tombstone that replaced it.
    if (volatile && changed?.isJoint === false) turn.send(self, { type: 'reap', key, hash, ...signature })
    else sendLeftover(state, handback, target, { key, hash, object, ...signature }, turn)
  }
  continueHandback(state, handback, turn)
}

function sendLeftover(
  state: VnodeState,
  handback: Handback,
  target: NodeId,
  row: { readonly key: Key; readonly hash: number; readonly object: Uint8Array } & Signature,
  turn: VnodeTurn,
): void {
  const { key, hash, object, high, low } = row
  const request = addPending(state, { type: 'leftover', handback, key, hash, high, low })
  handback.inFlight++
  const copy = { type: 'replicate', key, hash, object, level: 'disk' } as const
  turn.send(vnodeAddress(target, state.self.partition), copy, request, handback.endsAt)
}

function continueHandback(state: VnodeState, handback: Handback, turn: VnodeTurn): void {
  if (handback.inFlight > 0) return
  if (isWalkDone(handback.walk)) state.leftovers = undefined
  else
    requestPage(
      handback.walk,
      state.self,
      addPending(state, { type: 'leftover-page', handback }),
      turn,
      limits.hintsInFlightMax,
    )
}

/** Handles a replica's acknowledgement or refusal of a leftover. */
export function leftoverEnded(
  state: VnodeState,
  { request }: Envelope,
  { handback, key, hash, high, low }: PendingLeftover,
  response: Replicated | ReplicateFailed,
  turn: VnodeTurn,
): void {
  state.pending.delete(request)
  handback.inFlight--
  // `reap` deletes it only if it is still the version that was sent.
  if (response.type === 'replicated') turn.send(state.self, { type: 'reap', key, hash, high, low })
  continueHandback(state, handback, turn)
}
