// The reaper deletes tombstones and expired values for good. Each node has one, for the partitions of which it is the first
// replica. Most stores delete a tombstone after some time, and old values come back from a replica that was away for longer; here
// time alone is never a reason. protocol/reap.ts shows the steps.
//
// Invariant: a dead object is deleted only when all its replicas hold just this object, fsynced, and no other node, no hint and no
// message holds an older version. When a node or the ring changes meanwhile, the steps begin again.

import { unreachable } from '../../base/assert.js'
import type { Millis } from '../../base/units.js'
import type { Address } from '../../protocol/address.js'
import type { Envelope, ReaperMessage } from '../../protocol/envelope.js'
import type { NodesChanged, RingChanged } from '../../protocol/nodes.js'
import { takesWrites } from '../active-preference.js'
import { type Actor, firstRequest, type Turn } from '../actor.js'
import { hasEnded, newWalk } from '../page-walk.js'
import { readPage, rowsRead } from './find-dead.js'
import { checkForHints, hintsChecked, reapAgreed, reapVoted } from './reap-agreed.js'
import { dropAllCandidates, nodesToAsk, type ReaperState } from './state.js'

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
