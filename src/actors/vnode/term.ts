// Manages a decider's term, the period in which this node is the partition's leader. The term starts when the
// node takes the partition's ownership word by compare-and-swap (actors/deciders.ts), and ends when another
// node takes it. The node is not notified of that, so it checks the word before it creates each version and
// before each response.
//
// Invariants: every version of a term has a later timestamp than all versions of earlier terms. A restarted
// node must start a new term, even if the ownership word still names it: it may have lost writes that its
// previous incarnation decided.

import type { Millis, NodeId } from '../../base/units.js'
import type { Address } from '../../core/protocol/address.js'
import type { Envelope } from '../../core/protocol/envelope.js'
import type { Put } from '../../core/protocol/write.js'
import { latestOf } from '../../core/versions/merge.js'
import type { StoredObject, Timestamp } from '../../core/versions/object.js'
import { nextTimestamp } from '../../core/versions/timestamp.js'
import { isHealthy } from '../active-preference.js'
import type { VnodeTurn } from '../actor.js'
import { type DeciderWord, deciderWord, nodeIn, noneYet, stripeOf, timestampIn } from '../deciders.js'
import type { PendingPut } from './pending.js'
import type { Term, VnodeState } from './state.js'

/** How long a node that is no longer a primary keeps the word while puts that it has decided are pending. */
const leaveMs: Millis = 300
/** With more keys in doubt than this, the node starts a new term. */
const doubtedMax = 1_000

/** Whether this node may decide the put now. If not, it is refused without effect and the gateway retries. */
export function decides(
  state: VnodeState,
  envelope: Envelope,
  message: Put,
  isPrimary: boolean,
  turn: VnodeTurn,
): boolean {
  const word = turn.deciders.read(state.self.partition)
  if (!isPrimary) leaveWhenIdle(state, message, turn)
  else if (!isOwnWord(state, word)) takeWord(state, message, word, turn)
  else if (isReadInTerm(state, message) && hasCurrentQuorums(message, turn)) return true
  refuseAsNonDecider(envelope, turn)
  return false
}

export function refuseAsNonDecider(envelope: Envelope, turn: VnodeTurn): void {
  const refusal = { type: 'put-failed', code: 'decider-changed', details: {} } as const
  turn.send(envelope.from as Address<'gateway'>, refusal, envelope.request)
}

export function isOfEarlierTerm({ term }: VnodeState, object: StoredObject): boolean {
  return latestOf(object).stamp < term.since
}

function isOwnWord({ term }: VnodeState, word: DeciderWord): boolean {
  return word === term.word
}

/** The quorums or the mode of an exact bucket may have changed since the gateway read the replicas. */
function hasCurrentQuorums({ key, exact, n, w }: Put, turn: VnodeTurn): boolean {
  if (!exact) return true
  const current = turn.deciders.quorumsOf(key)
  if (current === undefined) return turn.deciders.changed.of(key)?.wasExact !== true
  return current.n === n && current.w === w
}

/** Whether the gateway read the replicas after this node took the word. */
function isReadInTerm({ term }: VnodeState, { priorRead }: Put): boolean {
  return priorRead !== undefined && priorRead.travelEnd !== 0 && priorRead.term >= term.since
}

/**
 * Takes the word from a node that the gateway has found to be inactive. If that node has made a decision
 * since then, it keeps the word. A wrong takeover costs only time: the other node's pending puts need an
 * inquiry (gateway/inquiry.ts).
 */
function takeWord(state: VnodeState, { priorRead }: Put, word: DeciderWord, turn: VnodeTurn): void {
  const { self, term } = state
  const holder = nodeIn(word)
  const isFree = holder === 0 || holder === noneYet
  if (!isFree && holder !== self.node && priorRead?.term !== timestampIn(word)) return
  const stamp = nextTimestamp(Math.max(state.lastStamp, timestampIn(word)), turn.wall)
  const taken = deciderWord(stamp, self.node)
  if (!turn.deciders.replace(self.partition, word, taken)) return
  turn.deciders.publishEnded(self.partition, word)
  state.lastStamp = stamp
  if (!isFree && holder !== self.node)
    turn.note(
      `takes over as decider from node ${holder}, which is not healthy`,
      `, starting with partition ${self.partition}`,
    )
  term.word = taken
  term.since = stamp
  term.strayUntil = holder === noneYet ? 0 : turn.transitDeadline
  term.leavesSince = 0
  term.open.clear()
  term.doubted.clear()
  term.unfinished.fill(0)
  term.inherited.clear()
  turn.deciders.publishTerm(self.partition, stamp, term.strayUntil)
}

/**
 * Raises the word to the last timestamp that this vnode has issued, before a version with that timestamp is
 * stored or sent. Returns false if the version must not be created: another node has taken the word, or the
 * request's deadline has passed.
 */
export function raiseWord(state: VnodeState, { deadline, message }: Envelope, turn: VnodeTurn): boolean {
  const { self, term, lastStamp } = state
  if (term.word === undefined) return false
  const { exact, hash } = message as Put
  if (exact) turn.deciders.openStripe(self.partition, hash, term.since)
  const raised = deciderWord(lastStamp, self.node)
  if (turn.deciders.replace(self.partition, term.word, raised)) {
    term.word = raised
    // The thread may have hung since the turn began. A client that timed out in the meantime may have read
    // the key from shared memory, and concluded that its write will never take effect.
    if (deadline === 0 || turn.readClock() <= deadline) return true
  }
  publishIfSettled(state, hash, turn)
  return false
}

/**
 * Lets exact gets of this hash's stripe use shared memory, unless an exact write of this term to the stripe
 * is pending or may be on too few disks ("in doubt").
 */
function publishIfSettled({ self, term }: VnodeState, hash: number, turn: VnodeTurn): void {
  if (term.unfinished[stripeOf(hash)] === 0) turn.deciders.settleStripe(self.partition, hash, term.since)
}

/**
 * Whether the term that started at `since` is still current. A response is valid only in that case. A `since`
 * of 0 means that the put needed no decider.
 */
export function isInTerm({ self, term }: VnodeState, since: Timestamp, turn: VnodeTurn): boolean {
  return since === 0 || (term.since === since && turn.deciders.read(self.partition) === term.word)
}

/**
 * Registers a pending exact put, so that responses that depend on its version can wait for it
 * (conditional-puts.ts).
 */
export function notePutStarted({ term }: VnodeState, put: PendingPut): void {
  const { key, hash, exact } = put.envelope.message as Put
  if (!exact || put.term !== term.since) return
  if (!term.open.has(key)) countUnfinished(term, hash, 1)
  term.open.set(key, put)
}

/** Records that the key's latest version may be on too few disks. */
export function noteDoubted({ term }: VnodeState, { key, hash }: Put): void {
  if (!term.doubted.has(key)) countUnfinished(term, hash, 1)
  term.doubted.add(key)
}

function countUnfinished({ unfinished }: Term, hash: number, change: number): void {
  const stripe = stripeOf(hash)
  unfinished[stripe] = (unfinished[stripe] as number) + change
}

/** Records the outcome of a put. `isKept` means that w replicas have the version on disk. */
export function notePutEnded(state: VnodeState, put: PendingPut, isKept: boolean, turn: VnodeTurn): void {
  const message = put.envelope.message as Put
  const { key, hash } = message
  const { term } = state
  if (term.open.get(key) !== put) return
  term.open.delete(key)
  countUnfinished(term, hash, -1)
  if (!isKept) noteDoubted(state, message)
  else if (term.doubted.delete(key)) countUnfinished(term, hash, -1)
  // A new term treats all existing versions as in doubt, so it needs no list of them.
  if (term.doubted.size > doubtedMax) releaseWord(state, turn)
  publishIfSettled(state, hash, turn)
}

/**
 * Ends the term of a node that is not a primary of the put's key, once none of its decided puts is pending or
 * a short grace period has passed.
 */
function leaveWhenIdle(state: VnodeState, { n }: Put, turn: VnodeTurn): void {
  if (!mayLeave(state, turn)) return
  const { ring, preference } = state
  if (ring === undefined || ring.change !== undefined) return releaseWord(state, turn)
  // This node may still be a primary in buckets with a greater n. Their next put would take a free word back,
  // and the two puts could end each other's terms until their deadlines.
  releaseWord(state, turn, preference.slice(0, n).find((node) => isHealthy(state, node)) ?? preference[0])
}

/**
 * Whether the node may release the word. It waits briefly for its pending decided puts, which would otherwise
 * need an inquiry.
 */
export function mayLeave(state: VnodeState, turn: VnodeTurn): boolean {
  const { term } = state
  if (term.leavesSince === 0) term.leavesSince = turn.now
  return !hasOpenDecisions(state) || turn.now >= term.leavesSince + leaveMs
}

function hasOpenDecisions({ pending }: VnodeState): boolean {
  for (const [, each] of pending)
    if (each.type === 'put' && each.term !== 0 && !each.hasResponded) return true
  return false
}

/**
 * Releases the ownership word. Call it before deleting the node's copies, which the node needs to decide. If
 * the word names a `successor`, all gateways ask that node to start the next term.
 */
export function releaseWord({ self, term }: VnodeState, turn: VnodeTurn, successor: NodeId = 0): void {
  const word = turn.deciders.read(self.partition)
  const stamp = timestampIn(word) + (successor === 0 ? 0 : 1)
  if (nodeIn(word) === self.node) turn.deciders.replace(self.partition, word, deciderWord(stamp, successor))
  term.word = undefined
  term.leavesSince = 0
}
