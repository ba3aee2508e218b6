// Brings the replica count of stored objects in line with their bucket's `n`. Every node scans its objects
// page by page at background priority, and asks the vnodes to write the new count. A lower count turns the
// surplus copies into leftovers (vnode/handoff/leftovers.ts). A higher one makes anti-entropy copy an object
// that no transition has covered, for example because an earlier release raised n.
//
// Progress is not persisted. The hash trees show which replica counts occur in a partition, so a new
// incarnation scans only the partitions that still have objects to update.

import { bucketOf, cacheBucketPrefix, outcomesBucket } from '../../base/internal-key.js'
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
import type { AntiEntropyState, ReplicaCountScan } from './state.js'

/** The pause between pages, which leaves time for the writes that a page causes. */
const pageEveryMs: Millis = 20
const roundEveryMs: Millis = 1_000
/** How long after the change a put with the old n may arrive, and how long unreadable objects are retried. */
const oldPutMsMax: Millis = 10_000

export function newReplicaCountScan(): ReplicaCountScan {
  return {
    defaultN: undefined,
    nByBucket: new Map(),
    walk: newWalk('objects'),
    hasFound: false,
    singles: 'unknown',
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
  const { scan } = state
  // This also applies to an incarnation's first message, because n may have changed just before the previous
  // incarnation stopped.
  scan.repeatUntil = turn.now + oldPutMsMax
  scan.defaultN = defaultN
  scan.nByBucket = new Map(nByBucket)
  if (defaultN === 1 || nByBucket.some(([bucket, n]) => n === 1 && bucket !== outcomesBucket))
    scan.singles = 'any'
  restartRound(state, turn)
}

/** Restarts the scan at the first partition, because the node may have received any objects. */
export function restartReplicaCountScan(state: AntiEntropyState, turn: AntiEntropyTurn): void {
  if (state.scan.singles === 'only-caches') state.scan.singles = 'unknown'
  restartRound(state, turn)
}

function restartRound(state: AntiEntropyState, turn: AntiEntropyTurn): void {
  const { scan } = state
  scan.walk = newWalk('objects')
  scan.roundDue = turn.now
  armScan(state, 0, turn)
}

/** Sets the `raise-copies-due` timer, unless it is already set to fire earlier. */
function armScan({ scan, self }: AntiEntropyState, pause: Millis, turn: AntiEntropyTurn): void {
  const at = turn.now + pause
  if (scan.defaultN === undefined || (scan.timerAt ?? Number.POSITIVE_INFINITY) <= at) return
  scan.timerAt = at
  turn.after(pause, self, { type: 'raise-copies-due' })
}

export function updateReplicaCountDue(state: AntiEntropyState, turn: AntiEntropyTurn): void {
  const { ring, scan } = state
  const { roundDue, timerAt } = scan
  // Ignore a timer that was superseded by an earlier one.
  if (timerAt === undefined || turn.now < timerAt) return
  scan.timerAt = undefined
  // The dispatcher responds to every page request, however slow the disk is, and the response sets the next
  // timer.
  if (scan.walk.request !== 0) return
  // `ring-changed` restarts the scan when the ring change is over.
  if (ring === undefined || ring.change !== undefined) return
  if (turn.objects.overloaded) return armScan(state, roundEveryMs, turn)
  if (isWalkDone(scan.walk)) {
    if (turn.now < roundDue) return armScan(state, roundDue - turn.now, turn)
    if (!startRound(scan, ring, turn)) return endRound(state, turn)
  }
  requestPage(scan.walk, state.self, nextRequest(state), turn, limits.repairRowsMax)
}

/** Starts a round. Returns false if no partition can hold an object with the wrong n. */
function startRound(scan: ReplicaCountScan, ring: Ring, turn: AntiEntropyTurn): boolean {
  scan.hasFound = false
  let nMax = scan.defaultN ?? 1
  let nMin = nMax
  for (const n of scan.nByBucket.values()) [nMin, nMax] = [Math.min(nMin, n), Math.max(nMax, n)]
  const { partitions, deciders } = turn
  const lowest = scan.singles === 'only-caches' && deciders.changed.isEmpty ? 2 : 1
  for (let partition = 0; partition < ring.partitions; partition++) {
    const mayHaveSurplus =
      !deciders.changed.isEmpty && partitions.holds(partition, nMin + 1, limits.replicasMax)
    if (mayHaveSurplus || (nMax > lowest && partitions.holds(partition, lowest, nMax - 1)))
      scan.walk.parts.push(partition)
  }
  return !isWalkDone(scan.walk)
}

function endRound(state: AntiEntropyState, turn: AntiEntropyTurn): void {
  const { scan } = state
  if (scan.singles === 'unknown') scan.singles = 'only-caches'
  const mustRepeat = scan.roundDue < scan.repeatUntil
  if (!scan.hasFound && !mustRepeat) return
  scan.roundDue = scan.hasFound ? turn.now + roundEveryMs : Math.max(turn.now, scan.repeatUntil)
  armScan(state, scan.roundDue - turn.now, turn)
}

export function rowsRead(
  state: AntiEntropyState,
  envelope: Envelope,
  message: RowsRead,
  turn: AntiEntropyTurn,
): void {
  const { scan, ring, self } = state
  if (!awaitsPage(scan.walk, envelope.request) || ring === undefined) return
  const partition = takePage(scan.walk, message)
  scan.timerAt = undefined
  if (message.failed) scan.repeatUntil = turn.now + oldPutMsMax
  for (const { key, object } of message.rows) {
    const stored = modeOf(object).replicaCount
    const replicaCount = currentReplicaCount(key, stored, replicaCountOf(scan, key), turn)
    if (stored === replicaCount || turn.objects.isCleared(key)) continue
    const hash = hashOf(ring, key)
    // Anti-entropy replaces a corrupt copy with a good one, whose n is then updated if necessary.
    if (!hasValidChecksum(object, hash)) continue
    scan.hasFound = true
    // Reads that started with the old n still need the surplus copies.
    if (replicaCount < stored) state.leftoversDue = turn.now + oldPutMsMax
    turn.send(vnodeAddress(self.node, partition), { type: 'raise-copies', key, hash, copies: replicaCount })
  }
  if (scan.hasFound || message.failed) scan.singles = 'any'
  // The replicas are about to differ, so reset the anti-entropy backoff.
  if (scan.hasFound) state.equalRounds = -1
  if (isWalkDone(scan.walk)) endRound(state, turn)
  else armScan(state, pageEveryMs, turn)
}

/** Returns the n of the key's bucket. */
function replicaCountOf({ defaultN = 1, nByBucket }: ReplicaCountScan, key: Key): number {
  return key.startsWith(cacheBucketPrefix) ? 1 : (nByBucket.get(bucketOf(key)) ?? defaultN)
}
