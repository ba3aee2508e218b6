// Brings the replica count of stored objects in line with their bucket's `n`. Every node scans its objects
// page by page at background priority, and asks the vnodes to write the new count. A lower count turns the
// surplus copies into leftovers (vnode/handoff/leftovers.ts). A higher one makes anti-entropy copy an object
// that no transition has covered, for example because an earlier release raised n.
//
// Progress is not persisted. The hash trees show which replica counts occur in a partition, so a new
// incarnation scans only the partitions that still have objects to update.

import { bucketOf, cacheBucketPrefix } from '../../base/internal-key.js'
import { limits } from '../../base/limits.js'
import type { Key, Millis } from '../../base/units.js'
import { vnodeAddress } from '../../core/protocol/address.js'
import type { Envelope } from '../../core/protocol/envelope.js'
import type { RowsRead } from '../../core/protocol/pages.js'
import type { ReplicaCountsChanged } from '../../core/protocol/replica-count.js'
import { hashOf, type Ring } from '../../core/ring/ring.js'
import { modeOf } from '../../core/versions/encoded-object.js'
import { hasValidChecksum } from '../../core/versions/object-codec.js'
import { type AntiEntropyTurn, nextRequest } from '../actor.js'
import { currentReplicaCount } from '../current-quorums.js'
import { awaitsPage, isWalkDone, newWalk, requestPage, takePage } from '../page-walk.js'
import type { AntiEntropyState, RaiseScan } from './state.js'

/** The pause between pages, which leaves time for the writes that a page causes. */
const pageEveryMs: Millis = 20
const roundEveryMs: Millis = 1_000
/** How long after the change a put with the old n may arrive, and how long unreadable objects are retried. */
const oldPutMsMax: Millis = 10_000

export function newRaiseScan(): RaiseScan {
  return {
    defaultN: undefined,
    nByBucket: new Map(),
    walk: newWalk('objects'),
    hasFound: false,
    roundDue: 0,
    repeatUntil: 0,
    timerAt: undefined,
  }
}

export function replicaCountsChanged(
  state: AntiEntropyState,
  { defaultN, nByBucket }: ReplicaCountsChanged,
  turn: AntiEntropyTurn,
): void {
  const { raising } = state
  // This also applies to an incarnation's first message, because n may have changed just before the previous
  // incarnation stopped.
  raising.repeatUntil = turn.now + oldPutMsMax
  raising.defaultN = defaultN
  raising.nByBucket = new Map(nByBucket)
  restartRaiseScan(state, turn)
}

/** Restarts the scan at the first partition. */
export function restartRaiseScan(state: AntiEntropyState, turn: AntiEntropyTurn): void {
  const { raising } = state
  raising.walk = newWalk('objects')
  raising.roundDue = turn.now
  armRaiseScan(state, 0, turn)
}

/** Sets the `raise-copies-due` timer, unless it is already set to fire earlier. */
function armRaiseScan({ raising, self }: AntiEntropyState, pause: Millis, turn: AntiEntropyTurn): void {
  const at = turn.now + pause
  if (raising.defaultN === undefined || (raising.timerAt ?? Number.POSITIVE_INFINITY) <= at) return
  raising.timerAt = at
  turn.after(pause, self, { type: 'raise-copies-due' })
}

export function raiseReplicaCountDue(state: AntiEntropyState, turn: AntiEntropyTurn): void {
  const { ring, raising } = state
  const { roundDue, timerAt } = raising
  // Ignore a timer that was superseded by an earlier one.
  if (timerAt === undefined || turn.now < timerAt) return
  raising.timerAt = undefined
  // The dispatcher responds to every page request, however slow the disk is, and the response sets the next
  // timer.
  if (raising.walk.request !== 0) return
  // `ring-changed` restarts the scan when the ring change is over.
  if (ring === undefined || ring.change !== undefined) return
  if (turn.objects.overloaded) return armRaiseScan(state, roundEveryMs, turn)
  if (isWalkDone(raising.walk)) {
    if (turn.now < roundDue) return armRaiseScan(state, roundDue - turn.now, turn)
    if (!startRound(raising, ring, turn)) return endRound(state, turn)
  }
  requestPage(raising.walk, state.self, nextRequest(state), turn, limits.repairRowsMax)
}

/** Starts a round. Returns false if no partition can hold an object with the wrong n. */
function startRound(raising: RaiseScan, ring: Ring, turn: AntiEntropyTurn): boolean {
  raising.hasFound = false
  let nMax = raising.defaultN ?? 1
  let nMin = nMax
  for (const n of raising.nByBucket.values()) [nMin, nMax] = [Math.min(nMin, n), Math.max(nMax, n)]
  const { partitions, deciders } = turn
  for (let partition = 0; partition < ring.partitions; partition++) {
    const mayHaveSurplus =
      !deciders.changed.isEmpty && partitions.holds(partition, nMin + 1, limits.replicasMax)
    if (mayHaveSurplus || (nMax > 1 && partitions.holds(partition, 1, nMax - 1)))
      raising.walk.parts.push(partition)
  }
  return !isWalkDone(raising.walk)
}

function endRound(state: AntiEntropyState, turn: AntiEntropyTurn): void {
  const { raising } = state
  const mustRepeat = raising.roundDue < raising.repeatUntil
  if (!raising.hasFound && !mustRepeat) return
  raising.roundDue = raising.hasFound ? turn.now + roundEveryMs : Math.max(turn.now, raising.repeatUntil)
  armRaiseScan(state, raising.roundDue - turn.now, turn)
}

export function rowsRead(
  state: AntiEntropyState,
  envelope: Envelope,
  message: RowsRead,
  turn: AntiEntropyTurn,
): void {
  const { raising, ring, self } = state
  if (!awaitsPage(raising.walk, envelope.request) || ring === undefined) return
  const partition = takePage(raising.walk, message)
  raising.timerAt = undefined
  if (message.failed) raising.repeatUntil = turn.now + oldPutMsMax
  for (const { key, object } of message.rows) {
    const stored = modeOf(object).replicaCount
    const replicaCount = currentReplicaCount(key, stored, replicaCountOf(raising, key), turn)
    if (stored === replicaCount || turn.objects.isCleared(key)) continue
    const hash = hashOf(ring, key)
    // Anti-entropy replaces a corrupt copy with a good one, whose n is then raised if necessary.
    if (!hasValidChecksum(object, hash)) continue
    raising.hasFound = true
    // Reads that started with the old n still need the surplus copies.
    if (replicaCount < stored) state.leftoversDue = turn.now + oldPutMsMax
    turn.send(vnodeAddress(self.node, partition), { type: 'raise-copies', key, hash, copies: replicaCount })
  }
  // The replicas are about to differ, so reset the anti-entropy backoff.
  if (raising.hasFound) state.equalRounds = -1
  if (isWalkDone(raising.walk)) endRound(state, turn)
  else armRaiseScan(state, pageEveryMs, turn)
}

/** Returns the n of the key's bucket. */
function replicaCountOf({ defaultN = 1, nByBucket }: RaiseScan, key: Key): number {
  return key.startsWith(cacheBucketPrefix) ? 1 : (nByBucket.get(bucketOf(key)) ?? defaultN)
}
