// The reaper deletes tombstones and expired values for good. Each node has one, for the partitions of which it is the first
// replica. Most stores delete a tombstone after some time, and old values come back from a replica that was away for longer; here
// time alone is never a reason. protocol/reap.ts shows the steps.
//
// Invariant: a dead object is deleted only when all its replicas hold just this object, fsynced, and no other node, no hint and no
// message holds an older version. When a node or the ring changes meanwhile, the steps begin again.

import { unreachable } from '../../base/assert.js'
import { onlyMalformed } from '../../base/bytes.js'
import { limits } from '../../base/limits.js'
import type { Key, Millis, NodeId, Partition, RequestId } from '../../base/units.js'
import { type Signature, sign } from '../../merkle/tree.js'
import { type Address, singleAddress, vnodeAddress } from '../../protocol/address.js'
import type { Envelope, ReaperMessage } from '../../protocol/envelope.js'
import type { NodesChanged, NodeView, RingChanged } from '../../protocol/nodes.js'
import type { RowsRead } from '../../protocol/pages.js'
import type { HintsChecked, ReapVoted } from '../../protocol/reap.js'
import { preferenceList } from '../../ring/preference.js'
import { hashOf, type Ring } from '../../ring/ring.js'
import { isMortal } from '../../versions/encoded-object.js'
import { copiesOf, isVolatile } from '../../versions/mode.js'
import type { Stamp, StoredObject } from '../../versions/object.js'
import { decodeObject } from '../../versions/object-codec.js'
import { contextOf } from '../../versions/read.js'
import { stampMillis } from '../../versions/stamp.js'
import { takesWrites } from '../active-preference.js'
import { type Actor, firstRequest, nextRequest, type Turn } from '../actor.js'
import { askPage, awaitsPage, hasEnded, newWalk, type PageWalk, pageMsMax, takePage } from '../page-walk.js'

// State of a reaper: the dead objects that it is about to have deleted, each at one of three stages, and how far it has searched.
// All of it may be lost at any time: the next round finds the objects again.

/**
 * voting: all nodes are asked what they hold. agreed: all replicas hold just this object, all other nodes nothing. no-hints: after
 * that, no node kept a hint.
 */
export type Stage = 'voting' | 'agreed' | 'no-hints'

export interface Candidate {
  readonly partition: Partition
  readonly key: Key
  readonly hash: number
  /** Signature of the dead object (merkle/tree.ts). */
  readonly high: number
  readonly low: number
  readonly stamp: Stamp
  /** The n that the object was written with. */
  readonly copies: number
  stage: Stage
  /** When this stage began. */
  since: Millis
  /** Nodes that have not voted yet. */
  readonly waiting: Set<NodeId>
}

/** One `check-hints` to all nodes. */
interface HintCheck {
  readonly request: RequestId
  readonly askedAt: Millis
  /** Nodes that have not answered yet. */
  readonly waiting: Set<NodeId>
}

export interface ReaperState {
  readonly self: Address<'reaper'>
  ring: Ring | undefined
  nodes: readonly (NodeView | undefined)[]
  /** Number, generation and liveness of each node, as one text to compare. */
  lives: string
  /** When `lives` or the ring changed last. Votes and hint checks from before do not count. */
  changedAt: Millis
  lastRequest: RequestId
  /** By the request of their votes. */
  readonly candidates: Map<RequestId, Candidate>
  /** The keys of all candidates. */
  readonly keys: Set<Key>
  hintCheck: HintCheck | undefined
  /** The earliest time of the next hint check. */
  hintCheckDue: Millis
  /** The rest of this round of the search. */
  walk: PageWalk
  /** This round has found an object that is dead or expires. */
  hasFoundMortal: boolean
  /** `turn.mortalWrites` when this round began. */
  mortalsBefore: number
  roundDue: Millis
  /** Wall clock minus monotonic clock. It changes when the wall clock is set. */
  clockOffset: Millis | undefined
  /** Nothing is deleted before this time, because the wall clock was set. */
  pausedUntil: Millis
  isArmed: boolean
  /** Number of objects that this reaper has had deleted. */
  reaped: number
}

function dropAllCandidates(state: ReaperState): void {
  state.candidates.clear()
  state.keys.clear()
  state.hintCheck = undefined
}

/**
 * All members and all other nodes that the supervisor knows. Undefined while one of them does not take writes, because it may hold
 * an older version, and while the ring changes.
 */
function nodesToAsk(state: ReaperState): readonly NodeId[] | undefined {
  const { ring, nodes } = state
  if (ring === undefined || ring.change !== undefined) return undefined
  const all = new Set(ring.nodes)
  for (const view of nodes) {
    if (view !== undefined) all.add(view.node)
  }
  for (const node of all) if (!takesWrites(state, node)) return undefined
  return [...all]
}

/** The least time between two steps, and so between two pages. */
const stepEveryMs: Millis = 50
/** When the wall clock moves by more than this against the monotonic clock, it was set: what has expired is in doubt. */
const clockJumpMs: Millis = 10_000

export const reaperActor: Actor<ReaperState, ReaperMessage> = {
  start(self: Address, turn: Turn): ReaperState {
    return {
      self: self as Address<'reaper'>,
      ring: undefined,
      nodes: [],
      lives: '',
      changedAt: 0,
      lastRequest: firstRequest(turn),
      candidates: new Map(),
      keys: new Set(),
      hintCheck: undefined,
      hintCheckDue: 0,
      walk: newWalk('objects'),
      hasFoundMortal: false,
      mortalsBefore: 0,
      roundDue: 0,
      clockOffset: undefined,
      pausedUntil: 0,
      isArmed: false,
      reaped: 0,
    }
  },

  receive(state: ReaperState, envelope: Envelope<ReaperMessage>, turn: Turn): void {
    const message = envelope.message
    switch (message.type) {
      case 'reap-due':
        return reapDue(state, turn)
      case 'rows-read':
        return rowsRead(state, envelope, message, turn)
      case 'reap-voted':
        return reapVoted(state, envelope, message, turn)
      case 'hints-checked':
        return hintsChecked(state, envelope, message, turn)
      case 'nodes-changed':
        return nodesChanged(state, message, turn)
      case 'ring-changed':
        return ringChanged(state, message, turn)
    }
    return unreachable(message)
  },
}

function nodesChanged(state: ReaperState, message: NodesChanged, turn: Turn): void {
  const nodes = []
  for (const view of message.nodes) nodes[view.node] = view
  state.nodes = nodes
  const lives = message.nodes
    .map(({ node, generation }) => `${node}:${generation}:${takesWrites(state, node)}`)
    .join(' ')
  if (lives !== state.lives) beginAgain(state, turn)
  state.lives = lives
  arm(state, turn)
}

function ringChanged(state: ReaperState, message: RingChanged, turn: Turn): void {
  state.ring = message.ring
  state.walk = newWalk('objects')
  // This node may now be the first replica of partitions that it has not searched, and a round may have been cut short.
  state.hasFoundMortal = turn.mortalWrites > 0
  beginAgain(state, turn)
  arm(state, turn)
}

function beginAgain(state: ReaperState, turn: Turn): void {
  dropAllCandidates(state)
  state.changedAt = turn.now
}

function arm(state: ReaperState, turn: Turn): void {
  if (state.isArmed || turn.reapAfterMs === 0) return
  state.isArmed = true
  turn.after(pauseMs(state, turn), state.self, { type: 'reap-due' })
}

/** Time until the next step: a page to read, a candidate that has waited long enough, or a new round. */
function pauseMs(state: ReaperState, turn: Turn): Millis {
  const { candidates, hintCheckDue } = state
  const resumesAt = resumeTime(state, turn)
  if (turn.now < resumesAt) return Math.max(stepEveryMs, resumesAt - turn.now)
  if (!hasEnded(state.walk)) return stepEveryMs
  let due = state.roundDue
  for (const { stage, since } of candidates.values()) {
    const waitEnd = since + turn.travelMsMax
    due = Math.min(due, stage === 'agreed' ? Math.max(waitEnd, hintCheckDue) : waitEnd)
  }
  return Math.max(stepEveryMs, due - turn.now)
}

/** After a change of nodes or ring, copies that nodes sent before it may still be under way for travelMsMax. */
function resumeTime({ changedAt, pausedUntil }: ReaperState, turn: Turn): Millis {
  return Math.max(changedAt + turn.travelMsMax, pausedUntil)
}

function reapDue(state: ReaperState, turn: Turn): void {
  state.isArmed = false
  if (wasClockSet(state, turn)) {
    dropAllCandidates(state)
    state.pausedUntil = turn.now + turn.reapAfterMs
  }
  const nodes = nodesToAsk(state)
  // `nodes-changed` or `ring-changed` sets the timer again.
  if (nodes === undefined) return
  if (turn.now >= resumeTime(state, turn)) {
    reapAgreed(state, nodes, turn)
    checkForHints(state, nodes, turn)
    if (!turn.overloaded) readPage(state, turn)
  }
  arm(state, turn)
}

function wasClockSet(state: ReaperState, turn: Turn): boolean {
  const offset = turn.wall - turn.now
  const before = state.clockOffset ?? offset
  state.clockOffset = offset
  return Math.abs(offset - before) > clockJumpMs
}

// Finds dead objects: reads through the partitions of which this node is the first replica, page by page, with pauses so that
// requests do not get slower. After a round without any object that is dead or expires, the next round waits until one is written.

const roundEveryMsMax: Millis = 60_000

/** Asks for the next page, unless one is being read, the candidates are too many, or the next round is not due yet. */
function readPage(state: ReaperState, turn: Turn): void {
  const { ring, walk } = state
  if (ring === undefined || (walk.request !== 0 && turn.now < walk.askedAt + pageMsMax)) return
  walk.request = 0
  if (state.candidates.size + limits.walkRowsMax > limits.reapsMax) return
  if (hasEnded(walk) && !beginRound(state, ring, turn)) return
  askPage(walk, state.self, nextRequest(state), turn, limits.walkRowsMax)
}

/** False when there is nothing to read. */
function beginRound(state: ReaperState, ring: Ring, turn: Turn): boolean {
  if (turn.now < state.roundDue) return false
  state.roundDue = turn.now + Math.min(turn.reapAfterMs, roundEveryMsMax)
  if (!state.hasFoundMortal && state.mortalsBefore === turn.mortalWrites) return false
  state.hasFoundMortal = false
  state.mortalsBefore = turn.mortalWrites
  for (let partition = 0; partition < ring.partitions; partition++) {
    if (preferenceList(ring, partition)[0] === state.self.node) state.walk.parts.push(partition)
  }
  return !hasEnded(state.walk)
}

function rowsRead(state: ReaperState, envelope: Envelope, message: RowsRead, turn: Turn): void {
  const { walk, ring } = state
  if (!awaitsPage(walk, envelope.request)) return
  walk.request = 0
  // A page that has failed is read again.
  if (ring === undefined || message.failed) return
  const partition = takePage(walk, message)
  for (const { key, object } of message.rows) {
    if (!isMortal(object) || turn.isCleared(key)) continue
    state.hasFoundMortal = true
    if (state.keys.has(key)) continue
    const hash = hashOf(ring, key)
    const dead = decodeDead(object, hash, turn)
    if (dead === undefined) continue
    const signature: Signature = { high: 0, low: 0 }
    sign(object, hash, signature)
    const { stamp } = contextOf(dead)
    if (turn.isKept(key, stamp)) continue
    const copies = copiesOf(dead)
    requestVotes(state, { partition, key, hash, ...signature, stamp, copies }, turn)
  }
}

/** Undefined unless every version has been dead for reapAfterMs. Volatile objects disappear from memory by themselves. */
function decodeDead(bytes: Uint8Array, hash: number, turn: Turn): StoredObject | undefined {
  let object: StoredObject
  try {
    object = decodeObject(bytes, hash)
  } catch (error) {
    onlyMalformed(error)
    return undefined
  }
  if (isVolatile(object)) return undefined
  for (const { deleted, expires, stamp } of object.siblings) {
    if (!deleted && expires === 0) return undefined
    const diedAt = deleted ? stampMillis(stamp) : expires
    if (turn.wall < diedAt + turn.reapAfterMs) return undefined
  }
  return object
}

// The last steps of a reap. After the vote the reaper waits until no older copy can be under way any more; then it checks that no
// node keeps a hint, and waits once more for copies that came out of hints. Then all nodes delete the object.

/** The least time between two hint checks. */
const hintCheckEveryMs: Millis = 1_000

/** Asks all nodes whether they keep hints, if a candidate has waited long enough for that. */
function checkForHints(state: ReaperState, nodes: readonly NodeId[], turn: Turn): void {
  const { hintCheck } = state
  if (turn.now < state.hintCheckDue) return
  if (hintCheck !== undefined && turn.now < hintCheck.askedAt + turn.travelMsMax) return
  if (![...state.candidates.values()].some((candidate) => hasWaited(candidate, 'agreed', turn))) return
  state.hintCheckDue = turn.now + hintCheckEveryMs
  const request = nextRequest(state)
  state.hintCheck = { request, askedAt: turn.now, waiting: new Set(nodes) }
  for (const node of nodes) turn.send(singleAddress('hinted-handoff', node), { type: 'check-hints' }, request)
}

/** The candidate has been at this stage for travelMsMax: copies that were under way have arrived, or never will. */
function hasWaited(candidate: Candidate, stage: Stage, turn: Turn): boolean {
  return candidate.stage === stage && turn.now >= candidate.since + turn.travelMsMax
}

function hintsChecked(state: ReaperState, envelope: Envelope, message: HintsChecked, turn: Turn): void {
  const { hintCheck } = state
  if (hintCheck === undefined || hintCheck.request !== envelope.request) return
  if (!message.noHints) {
    state.hintCheck = undefined
    return
  }
  hintCheck.waiting.delete(envelope.from.node)
  if (hintCheck.waiting.size > 0) return
  state.hintCheck = undefined
  for (const candidate of state.candidates.values()) {
    const { stage, since } = candidate
    if (stage !== 'agreed' || since + turn.travelMsMax > hintCheck.askedAt) continue
    candidate.stage = 'no-hints'
    candidate.since = turn.now
  }
}

/** Has all nodes delete the objects that have passed every stage. */
function reapAgreed(state: ReaperState, nodes: readonly NodeId[], turn: Turn): void {
  for (const [request, candidate] of state.candidates) {
    // A vote or its request was lost.
    if (hasWaited(candidate, 'voting', turn)) dropCandidate(state, request, candidate)
    if (!hasWaited(candidate, 'no-hints', turn)) continue
    const { partition, key, hash, high, low, stamp } = candidate
    dropCandidate(state, request, candidate)
    // Its bucket may have got a home since it was found.
    if (turn.isKept(key, stamp)) continue
    for (const node of nodes) {
      turn.send(vnodeAddress(node, partition), { type: 'reap', key, hash, high, low })
    }
    state.reaped++
  }
}

// The vote on a dead object: each node says what it holds under the key. The object may go only if all its replicas hold just this
// object, and all other nodes nothing.

function requestVotes(
  state: ReaperState,
  found: Omit<Candidate, 'stage' | 'since' | 'waiting'>,
  turn: Turn,
): void {
  const { ring } = state
  const nodes = nodesToAsk(state)
  if (ring === undefined || nodes === undefined) return
  const request = nextRequest(state)
  const { partition, key, hash, high, low, stamp } = found
  state.candidates.set(request, { ...found, stage: 'voting', since: turn.now, waiting: new Set(nodes) })
  state.keys.add(key)
  const question = { type: 'request-reap-vote', key, hash, high, low, stamp, epoch: ring.epoch } as const
  for (const node of nodes) turn.send(vnodeAddress(node, partition), question, request, turn.travelEnd)
}

function reapVoted(state: ReaperState, envelope: Envelope, message: ReapVoted, turn: Turn): void {
  const candidate = state.candidates.get(envelope.request)
  if (candidate?.stage !== 'voting' || state.ring === undefined) return
  const { node } = envelope.from
  const place = preferenceList(state.ring, candidate.partition).indexOf(node)
  const isReplica = place >= 0 && place < candidate.copies
  const { verdict } = message
  // The replicas differ, or one is in doubt: anti-entropy must repair them first.
  if (verdict === 'other' || (verdict === 'absent' && isReplica) || turn.rarely('reap-later')) {
    return dropCandidate(state, envelope.request, candidate)
  }
  candidate.waiting.delete(node)
  if (candidate.waiting.size > 0) return
  candidate.stage = 'agreed'
  candidate.since = turn.now
}

/** If the object is still there, the next round finds it again. */
function dropCandidate(state: ReaperState, request: number, candidate: Candidate): void {
  state.candidates.delete(request)
  state.keys.delete(candidate.key)
}
