// Schedules anti-entropy (Dynamo 4.7), which continuously compares replicas, one pair at a time. For each
// partition of which a node is the first replica, that node compares itself with every other replica.
//
// Only one sync runs at a time, followed by a pause, so that requests do not slow down. Two equal replicas
// exchange just two short messages, but even these wake two threads, so the pause grows while no differences
// are found. It is longest in an idle cluster that has no reason to expect any.

import { unreachable } from '../../base/assert.js'
import { limits } from '../../base/limits.js'
import type { Millis, NodeId } from '../../base/units.js'
import { type Address, vnodeAddress } from '../../core/protocol/address.js'
import type { AntiEntropyMessage, Envelope } from '../../core/protocol/envelope.js'
import { oldRingMsMax } from '../../core/protocol/handoff.js'
import type { NodesChanged, NodeView, RingChanged } from '../../core/protocol/nodes.js'
import { addReports, emptyReport, type Synced, type WritesMissed } from '../../core/protocol/sync.js'
import { preferenceList } from '../../core/ring/preference.js'
import { type Actor, type AntiEntropyTurn, firstRequest, nextRequest, nodesById } from '../actor.js'
import { placeIn } from '../vnode/placement.js'
import {
  newReplicaCountScan,
  replicaCountsChanged,
  restartReplicaCountScan,
  rowsRead,
  updateReplicaCountDue,
} from './replica-count.js'
import type { AntiEntropyState, Pair } from './state.js'

/**
 * How often to check for leftover partitions. After a handoff the claimant tells the source to drop the
 * partition, but a source that misses the message has to find the leftovers itself.
 */
const leftoversEveryMs: Millis = 60_000
/** The longest pause while replicas match: about 3 minutes per round of 256 partitions on 3 nodes (n = 3). */
const equalPauseMsMax: Millis = 1_000
/**
 * The pause of a cluster without requests, for each node in the ring. With 256 partitions and n = 3, a round
 * thus takes 17 minutes on any number of nodes.
 */
const idlePausePerNodeMs: Millis = 2_000
/** A busy machine causes many stalls of up to this length, in which writes wait in the node's mailboxes. */
const shortStallMsMax: Millis = 2_000
/** The pause before an urgent sync while the node is overloaded, for example because its disk is full. */
const overloadedPauseMs: Millis = 1_000

export const antiEntropyActor: Actor<AntiEntropyState, AntiEntropyMessage, AntiEntropyTurn> = {
  start(self: Address, turn: AntiEntropyTurn): AntiEntropyState {
    return {
      self: self as Address<'anti-entropy'>,
      ring: undefined,
      nodes: [],
      pairs: [],
      urgent: [],
      lacking: new Set(),
      slowSince: new Map(),
      lastRequest: firstRequest(turn),
      syncRequest: 0,
      timer: undefined,
      expectsDifferences: false,
      equalRounds: -1,
      leftoversDue: 0,
      total: emptyReport,
      compared: 0,
      scan: newReplicaCountScan(),
    }
  },

  receive(state: AntiEntropyState, envelope: Envelope<AntiEntropyMessage>, turn: AntiEntropyTurn): void {
    const message = envelope.message
    switch (message.type) {
      case 'anti-entropy-due':
        return antiEntropyDue(state, turn)
      case 'writes-missed':
        return writesMissed(state, message, turn)
      case 'synced':
        return synced(state, envelope, message, turn)
      case 'nodes-changed':
        return nodesChanged(state, message, turn)
      case 'ring-changed':
        return ringChanged(state, message, turn)
      case 'copies-changed':
        return replicaCountsChanged(state, message, turn)
      case 'raise-copies-due':
        return updateReplicaCountDue(state, turn)
      case 'rows-read':
        return rowsRead(state, envelope, message, turn)
    }
    return unreachable(message)
  },
}

function writesMissed(state: AntiEntropyState, message: WritesMissed, turn: AntiEntropyTurn): void {
  state.lacking.add(message.owner)
  syncLaggingNodes(state, turn)
}

function nodesChanged(state: AntiEntropyState, message: NodesChanged, turn: AntiEntropyTurn): void {
  for (const view of message.nodes) noteView(state, view, turn.now)
  state.nodes = nodesById(message)
  state.equalRounds = -1
  syncLaggingNodes(state, turn)
  if (state.timer?.isIdlePause) arm(state, turn)
}

/** Expects differences when a node is back after a restart or a long stall. */
function noteView(state: AntiEntropyState, view: NodeView, now: Millis): void {
  const before = state.nodes[view.node]
  const slowSince = state.slowSince.get(view.node) ?? now
  if (view.state === 'slow') state.slowSince.set(view.node, slowSince)
  else state.slowSince.delete(view.node)
  if (view.state !== 'up') return
  const wasRunning =
    before?.generation === view.generation && (before.state === 'up' || before.state === 'slow')
  if (wasRunning ? now > slowSince + shortStallMsMax : view.generation > 1) state.expectsDifferences = true
}

function ringChanged(state: AntiEntropyState, message: RingChanged, turn: AntiEntropyTurn): void {
  state.expectsDifferences ||= state.ring !== undefined && state.ring.epoch !== message.ring.epoch
  state.ring = message.ring
  state.pairs = []
  state.equalRounds = -1
  state.leftoversDue = turn.now + oldRingMsMax
  // This node may have received objects that carry a smaller n.
  restartReplicaCountScan(state, turn)
  arm(state, turn)
}

function isRoutine(state: AntiEntropyState): boolean {
  return !state.expectsDifferences && state.urgent.length === 0
}

/**
 * Sets the timer for the next sync, unless it is already set or a sync is in progress. An idle pause is cut
 * short if replicas may differ.
 */
function arm(state: AntiEntropyState, turn: AntiEntropyTurn): void {
  const isDisabled = turn.antiEntropyEveryMs === 0 && state.urgent.length === 0
  const isArmed = state.timer !== undefined && (!state.timer.isIdlePause || isRoutine(state))
  if (isArmed || state.syncRequest !== 0 || isDisabled) return
  const isIdlePause = isRoutine(state) && turn.isIdle
  const equalPause = Math.min(turn.antiEntropyEveryMs * 4 ** Math.max(0, state.equalRounds), equalPauseMsMax)
  const mean = Math.max(turn.antiEntropyEveryMs, equalPause, isIdlePause ? idlePauseOf(state, turn) : 0)
  // Jitter keeps nodes that started together from running in lockstep.
  const urgentPause = turn.objects.overloaded ? overloadedPauseMs : 0
  const pause = state.urgent.length > 0 ? urgentPause : mean * (0.5 + turn.random())
  state.timer = { due: turn.now + pause, isIdlePause }
  turn.after(pause, state.self, { type: 'anti-entropy-due' })
}

/** Light traffic gets the pace at which heavy traffic settles once the replicas have proved equal. */
function idlePauseOf({ ring }: AntiEntropyState, turn: AntiEntropyTurn): Millis {
  return turn.hasRecentRequests ? equalPauseMsMax : idlePausePerNodeMs * (ring?.nodes.length ?? 1)
}

function antiEntropyDue(state: AntiEntropyState, turn: AntiEntropyTurn): void {
  const { timer } = state
  if (timer === undefined || turn.now < timer.due) return
  state.timer = undefined
  if (turn.now >= state.leftoversDue) returnLeftovers(state, turn)
  const pair = nextPair(state, turn)
  if (pair === undefined) return arm(state, turn)
  state.syncRequest = nextRequest(state)
  const { partition, peer } = pair
  const message = { type: 'sync', peer, repairs: true, deep: false, isRoutine: true, replicasMin: 0 } as const
  turn.send(vnodeAddress(state.self.node, partition), message, state.syncRequest)
}

/** Returns the next pair whose peer is up, or undefined if the round is over or the node is overloaded. */
function nextPair(state: AntiEntropyState, turn: AntiEntropyTurn): Pair | undefined {
  if (turn.objects.overloaded) return undefined
  for (const list of [state.urgent, state.pairs]) {
    for (let pair = list.shift(); pair !== undefined; pair = list.shift()) {
      if (state.nodes[pair.peer]?.state === 'up') return pair
    }
  }
  state.pairs = pairsOf(state, turn)
  if (state.pairs.length > 0) state.equalRounds++
  if (state.equalRounds > 0 || state.pairs.length === 0) state.expectsDifferences = false
  return undefined
}

/**
 * Pairs each partition of which this node is the first replica with every other replica. If `peer` is given,
 * returns all partitions shared with that peer instead. Positions beyond `ring.copies` count only if this
 * node holds objects with that many copies.
 */
function pairsOf(state: AntiEntropyState, turn: AntiEntropyTurn, peer: NodeId = 0): Pair[] {
  const { ring, self } = state
  const pairs: Pair[] = []
  if (ring === undefined) return pairs
  for (let partition = 0; partition < ring.partitions; partition++) {
    const replicas = preferenceList(ring, partition).slice(0, limits.replicasMax)
    const isFirst = replicas[0] === self.node
    for (let place = 0; place < replicas.length; place++) {
      const node = replicas[place] as NodeId
      if (node === self.node) continue
      if (place >= ring.copies && !turn.partitions.holds(partition, place + 1, limits.replicasMax)) break
      if (peer === 0 ? isFirst : node === peer && replicas.includes(self.node))
        pairs.push({ partition, peer: node })
    }
  }
  return pairs
}

/** Asks the vnodes whose hash trees show leftovers to sweep their partitions. */
function returnLeftovers(state: AntiEntropyState, turn: AntiEntropyTurn): void {
  const { ring, self } = state
  state.leftoversDue = turn.now + leftoversEveryMs
  if (ring === undefined || ring.change !== undefined) return
  for (let partition = 0; partition < ring.partitions; partition++) {
    if (turn.partitions.holds(partition, 1, placeIn(preferenceList(ring, partition), self.node)))
      turn.send(vnodeAddress(self.node, partition), { type: 'return-leftovers' })
  }
}

/** Schedules syncs with nodes that missed writes as soon as they are up, ahead of all other pairs. */
function syncLaggingNodes(state: AntiEntropyState, turn: AntiEntropyTurn): void {
  for (const node of state.lacking) {
    if (state.nodes[node]?.state !== 'up') continue
    state.lacking.delete(node)
    state.urgent = state.urgent.filter((pair) => pair.peer !== node)
    state.urgent.push(...pairsOf(state, turn, node))
  }
  if (state.urgent.length > 0) arm(state, turn)
}

function synced(state: AntiEntropyState, envelope: Envelope, message: Synced, turn: AntiEntropyTurn): void {
  if (envelope.request !== state.syncRequest) return
  state.syncRequest = 0
  state.compared++
  // Equal replicas exchange only their roots, in two messages. Any longer sync may have left some differences
  // for the next round.
  if (message.failure !== undefined || message.report.messages > 2) state.equalRounds = -1
  if (message.report.messages > 2) state.expectsDifferences = true
  state.total = addReports(state.total, { ...message.report, keys: [] })
  arm(state, turn)
}
