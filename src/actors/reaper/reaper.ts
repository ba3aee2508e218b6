// The reaper deletes tombstones and expired values for good. Each node has one, for the partitions of which it is the first
// replica. Most stores delete a tombstone after some time, and old values come back from a replica that was away for longer; here
// time alone is never a reason. core/protocol/reap.ts shows the steps.
//
// Invariant: a dead object is deleted only when all its replicas hold just this object, fsynced, and no other node, no hint and no
// message holds an older version. When a node or the ring changes meanwhile, the steps begin again.

import { unreachable } from '../../base/assert.js'
import { onlyMalformed } from '../../base/bytes.js'
import { limits } from '../../base/limits.js'
import type { Key, Millis, NodeId, Partition, RequestId } from '../../base/units.js'
import { type Signature, sign } from '../../core/merkle/tree.js'
import { type Address, singleAddress, vnodeAddress } from '../../core/protocol/address.js'
import type { Envelope, ReaperMessage } from '../../core/protocol/envelope.js'
import type { NodesChanged, NodeView, RingChanged } from '../../core/protocol/nodes.js'
import type { RowsRead } from '../../core/protocol/pages.js'
import type { HintsChecked, ReapVoted } from '../../core/protocol/reap.js'
import { preferenceList } from '../../core/ring/preference.js'
import { hashOf, type Ring } from '../../core/ring/ring.js'
import { copiesOf, isVolatile } from '../../core/versions/mode.js'
import type { StoredObject, Timestamp } from '../../core/versions/object.js'
import { decodeObject } from '../../core/versions/object-codec.js'
import { contextOf } from '../../core/versions/read.js'
import { timestampMillis } from '../../core/versions/timestamp.js'
import { takesWrites } from '../active-preference.js'
import { type Actor, firstRequest, nextRequest, type Turn } from '../actor.js'
import { awaitsPage, hasEnded, newWalk, type PageWalk, takePage } from '../page-walk.js'

// State of a reaper: the dead objects that it is about to have deleted, each at one of three stages, and how far it has searched.
// All of it may be lost at any time: the next round finds the objects again.

/**
 * voting: all nodes are asked what they hold. agreed: all replicas hold just this object, all other nodes nothing. no-hints: after
 * that, no node kept a hint.
 */
export type Stage = 'voting' | 'agreed' | 'no-hints'

export interface Candidate {
  /** The request of its votes. */
  readonly request: RequestId
  readonly partition: Partition
  readonly key: Key
  readonly hash: number
  /** Signature of the dead object (core/merkle/tree.ts). */
  readonly high: number
  readonly low: number
  readonly stamp: Timestamp
  /** The n that the object was written with. */
  readonly copies: number
  stage: Stage
  /** When this stage began. */
  since: Millis
  /** Nodes that have not voted yet. */
  waiting: readonly NodeId[]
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
  /** The candidates at each stage, in the order in which they reached it. */
  readonly stages: Readonly<Record<Stage, Set<Candidate>>>
  /** The keys of all candidates, and their total length. */
  readonly keys: Set<Key>
  keyBytes: number
  hintCheck: HintCheck | undefined
  /** The earliest time of the next hint check. */
  hintCheckDue: Millis
  /** The rest of this round of the search. */
  walk: PageWalk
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
  for (const candidates of Object.values(state.stages)) candidates.clear()
  state.keys.clear()
  state.keyBytes = 0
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
      stages: { voting: new Set(), agreed: new Set(), 'no-hints': new Set() },
      keys: new Set(),
      keyBytes: 0,
      hintCheck: undefined,
      hintCheckDue: 0,
      walk: newWalk('objects'),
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
  const { stages, hintCheckDue } = state
  const resumesAt = resumeTime(state, turn)
  if (turn.now < resumesAt) return Math.max(stepEveryMs, resumesAt - turn.now)
  if (!hasEnded(state.walk)) return stepEveryMs
  let due = state.roundDue
  for (const [oldest] of Object.values(stages)) {
    if (oldest === undefined) continue
    const waitEnd = oldest.since + turn.travelMsMax
    due = Math.min(due, oldest.stage === 'agreed' ? Math.max(waitEnd, hintCheckDue) : waitEnd)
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

// Finds dead objects in the partitions of which this node is the first replica. The host knows when the first
// object of each partition dies, so a round reads only partitions in which something is due, and there only
// the dead objects. Pages are spaced out so that requests do not slow down.

const roundEveryMsMax: Millis = 60_000
/** Bounds the heap that candidates with very long keys take. */
const keyBytesMax = 64 * 1024 * 1024

/** Requests the next page, unless one is being read, there are too many candidates, or no round is due. */
function readPage(state: ReaperState, turn: Turn): void {
  const { ring, self: asker, keys: known } = state
  if (ring === undefined || state.walk.request !== 0) return
  if (state.candidates.size + 2 * limits.walkRowsMax > limits.reapsMax || state.keyBytes > keyBytesMax) return
  if (hasEnded(state.walk) && !beginRound(state, ring, turn)) return
  const request = nextRequest(state)
  state.walk.request = request
  const { parts, after, begunAt = turn.now } = state.walk
  const diedBy = turn.wall - turn.reapAfterMs
  turn.walkDead({ asker, request, partition: parts[0] as Partition, after, diedBy, known, begunAt })
}

/** Returns false if there is nothing to read. */
function beginRound(state: ReaperState, ring: Ring, turn: Turn): boolean {
  if (turn.now < state.roundDue) return false
  state.roundDue = turn.now + Math.min(turn.reapAfterMs, roundEveryMsMax)
  state.walk = newWalk('objects', [], turn.now)
  for (let partition = 0; partition < ring.partitions; partition++) {
    const isDue = turn.earliestDeath(partition) + turn.reapAfterMs <= turn.wall
    if (isDue && preferenceList(ring, partition)[0] === state.self.node) state.walk.parts.push(partition)
  }
  return !hasEnded(state.walk)
}

function rowsRead(state: ReaperState, envelope: Envelope, message: RowsRead, turn: Turn): void {
  const { walk, ring } = state
  if (!awaitsPage(walk, envelope.request) || ring === undefined) return
  // After a failed page the partition stays due, so the next round tries it again.
  const partition = takePage(walk, message)
  const nodes = nodesToAsk(state)
  if (nodes === undefined) return
  for (const { key, object } of message.rows) {
    if (state.keys.has(key) || turn.isCleared(key)) continue
    const hash = hashOf(ring, key)
    const dead = decodeDead(object, hash, turn)
    if (dead === undefined) continue
    const { stamp } = contextOf(dead)
    if (turn.isKept(key, stamp)) continue
    const signature: Signature = { high: 0, low: 0 }
    sign(object, hash, signature)
    const { high, low } = signature
    const candidate: Candidate = {
      request: nextRequest(state),
      partition,
      key,
      hash,
      high,
      low,
      stamp,
      copies: copiesOf(dead),
      stage: 'voting',
      since: turn.now,
      waiting: nodes,
    }
    requestVotes(state, ring, candidate, turn)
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
    const diedAt = deleted ? timestampMillis(stamp) : expires
    if (turn.wall < diedAt + turn.reapAfterMs) return undefined
  }
  return object
}

// The last steps of a reap. After the vote the reaper waits until no older copy can be under way any more; then it checks that no
// node keeps a hint, and waits once more for copies that came out of hints. Then all nodes delete the object.

/** The least time between two hint checks. */
const hintCheckEveryMs: Millis = 1_000
/** The most objects that one step deletes, so that a burst does not fill the mailboxes. */
const reapsPerStepMax = 1024

/** Asks all nodes whether they keep hints, if a candidate has waited long enough for that. */
function checkForHints(state: ReaperState, nodes: readonly NodeId[], turn: Turn): void {
  const { hintCheck } = state
  if (turn.now < state.hintCheckDue) return
  if (hintCheck !== undefined && turn.now < hintCheck.askedAt + turn.travelMsMax) return
  const [oldest] = state.stages.agreed
  if (oldest === undefined || !hasWaited(oldest, turn.now, turn)) return
  state.hintCheckDue = turn.now + hintCheckEveryMs
  const request = nextRequest(state)
  state.hintCheck = { request, askedAt: turn.now, waiting: new Set(nodes) }
  for (const node of nodes) turn.send(singleAddress('hinted-handoff', node), { type: 'check-hints' }, request)
}

/** By `at`, copies that were in transit when the candidate reached its stage have arrived, or never will. */
function hasWaited(candidate: Candidate, at: Millis, turn: Turn): boolean {
  return at >= candidate.since + turn.travelMsMax
}

function advance(state: ReaperState, candidate: Candidate, stage: Stage, turn: Turn): void {
  state.stages[candidate.stage].delete(candidate)
  state.stages[stage].add(candidate)
  candidate.stage = stage
  candidate.since = turn.now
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
  for (const candidate of state.stages.agreed) {
    if (!hasWaited(candidate, hintCheck.askedAt, turn)) break
    advance(state, candidate, 'no-hints', turn)
  }
}

/** Has all nodes delete the objects that have passed every stage. */
function reapAgreed(state: ReaperState, nodes: readonly NodeId[], turn: Turn): void {
  for (const candidate of state.stages.voting) {
    if (!hasWaited(candidate, turn.now, turn)) break
    // A vote or its request was lost.
    dropCandidate(state, candidate)
  }
  let left = reapsPerStepMax
  for (const candidate of state.stages['no-hints']) {
    if (left-- === 0 || !hasWaited(candidate, turn.now, turn)) break
    const { partition, key, hash, high, low, stamp } = candidate
    dropCandidate(state, candidate)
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

function requestVotes(state: ReaperState, ring: Ring, candidate: Candidate, turn: Turn): void {
  const { request, partition, key, hash, high, low, stamp, waiting: nodes } = candidate
  state.candidates.set(request, candidate)
  state.stages.voting.add(candidate)
  state.keys.add(key)
  state.keyBytes += key.length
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
    return dropCandidate(state, candidate)
  }
  candidate.waiting = candidate.waiting.filter((other) => other !== node)
  if (candidate.waiting.length === 0) advance(state, candidate, 'agreed', turn)
}

/** If the object is still there, the next round finds it again. */
function dropCandidate(state: ReaperState, candidate: Candidate): void {
  state.candidates.delete(candidate.request)
  state.stages[candidate.stage].delete(candidate)
  state.keys.delete(candidate.key)
  state.keyBytes -= candidate.key.length
}
