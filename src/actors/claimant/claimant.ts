// The claimant (Dynamo 4.9) moves partitions between nodes after a membership change, until the ring matches
// the membership. A cluster has one claimant. It creates the successive rings of a change and runs the
// transfers.
//
// Invariant: a partition switches to its new replicas only after each of them has reported that it holds all
// the data for its position, and after the ring that records the switch is on disk.

import { assert, unreachable } from '../../base/assert.js'
import type { Millis, NodeId, Partition } from '../../base/units.js'
import { type Address, singleAddress, supervisorThread, vnodeAddress } from '../../core/protocol/address.js'
import type { ClaimantMessage, Envelope } from '../../core/protocol/envelope.js'
import {
  type ChangeOwners,
  oldRingMsMax,
  type RingPersisted,
  type TransferDone,
  type TransferFailed,
  type TransferProgress,
} from '../../core/protocol/handoff.js'
import type { NodesChanged, NodeView, RingChanged } from '../../core/protocol/nodes.js'
import { type Ring, startChange, widenedOrMoved, withMoved } from '../../core/ring/ring.js'
import { type Transfer, transfersOf } from '../../core/ring/transfers.js'
import { isAlive } from '../active-preference.js'
import { type Actor, type GatewayTurn, nodesById, startCountOf, type Turn } from '../actor.js'

// The progress of one transfer in the current ring change.

export interface TransferState {
  readonly transfer: Transfer
  stage: 'waiting' | 'running' | 'done'
  /** The start counts of both nodes when the transfer started. A restarted node knows nothing about it. */
  receiverStartCount: number
  sourceStartCount: number
  begunAt: Millis
  /** When the receiver last reported progress. */
  progressAt: Millis
  objects: number
  bytes: number
  /** How many times the transfer has been started. */
  tries: number
  /** Why the transfer is waiting. Shown to the operator. */
  reason: string
}

/** A source node that must delete its copy of a partition. */
export interface PendingDrop {
  readonly node: NodeId
  readonly partition: Partition
  /** The start count of the incarnation that transferred the partition. */
  readonly startCount: number
  readonly due: Millis
}

export interface ClaimantState {
  readonly self: Address<'claimant'>
  ring: Ring | undefined
  nodes: readonly (NodeView | undefined)[]
  /** Keyed by `transferKey`. Empty unless a ring change is in progress. */
  readonly transfers: Map<number, TransferState>
  /** Partitions whose transfers are all done, but which no ring marks as moved yet. */
  arrived: Partition[]
  /** The ring that the machine is writing to disk. No node learns of it until the write completes. */
  persisting: Ring | undefined
  drops: PendingDrop[]
  isArmed: boolean
}

type ClaimantTurn = Turn & Pick<GatewayTurn, 'hasHintsBeside'>

const positionsMax = 64

function transferKey(partition: Partition, place: number): number {
  return partition * positionsMax + place
}

/** Whether all transfers of the partition are done. */
function isPartitionDone({ transfers }: ClaimantState, partition: Partition): boolean {
  for (let place = 0; place < positionsMax; place++) {
    const each = transfers.get(transferKey(partition, place))
    if (each !== undefined && each.stage !== 'done') return false
  }
  return true
}

/** The interval between steps. All partitions that arrive within one interval share a new ring. */
const stepEveryMs: Millis = 50

/** Sets the timer for the next step, if any work remains. */
function arm(state: ClaimantState, turn: Turn): void {
  const isBusy = state.transfers.size > 0 || state.drops.length > 0 || state.persisting !== undefined
  if (state.isArmed || !isBusy) return
  state.isArmed = true
  turn.after(stepEveryMs, state.self, { type: 'claim-due' })
}

export const claimantActor: Actor<ClaimantState, ClaimantMessage, ClaimantTurn> = {
  start(self: Address): ClaimantState {
    return {
      self: self as Address<'claimant'>,
      ring: undefined,
      nodes: [],
      transfers: new Map(),
      arrived: [],
      persisting: undefined,
      drops: [],
      isArmed: false,
    }
  },

  receive(state: ClaimantState, envelope: Envelope<ClaimantMessage>, turn: ClaimantTurn): void {
    const message = envelope.message
    switch (message.type) {
      case 'change-owners':
        return changeOwners(state, message, turn)
      case 'ring-persisted':
        return ringPersisted(state, message, turn)
      case 'transfer-done':
        return transferDone(state, message, turn)
      case 'transfer-failed':
        return transferFailed(state, envelope, message, turn)
      case 'transfer-progress':
        return transferProgress(state, message, turn)
      case 'claim-due':
        return claimDue(state, turn)
      case 'ring-changed':
        return ringChanged(state, message, turn)
      case 'nodes-changed':
        return nodesChanged(state, message, turn)
    }
    return unreachable(message)
  },
}

function ringChanged(state: ClaimantState, message: RingChanged, turn: Turn): void {
  // The claimant needs only the initial ring, because it creates all later ones.
  state.ring ??= message.ring
  resumeChange(state, turn)
}

function nodesChanged(state: ClaimantState, message: NodesChanged, turn: Turn): void {
  state.nodes = nodesById(message)
  arm(state, turn)
}

function claimDue(state: ClaimantState, turn: ClaimantTurn): void {
  state.isArmed = false
  dropTransferred(state, turn)
  recheckTransfers(state, turn)
  startTransfers(state, turn)
  persistArrived(state, turn)
  arm(state, turn)
}

// Publishing rings. The machine writes each ring to disk before any node is notified of it. The first ring of
// a change names the new owners, later rings record which partitions have arrived, and the last one ends the
// change.

function changeOwners(state: ClaimantState, message: ChangeOwners, turn: Turn): void {
  const { ring } = state
  if (ring === undefined || ring.change !== undefined || state.persisting !== undefined) return
  const next = startChange(ring, Uint16Array.from(message.owners), message.copies)
  turn.note(`starts a ring change from epoch ${ring.epoch}: the nodes, weights or replica count have changed`)
  persistRing(state, next, turn)
  arm(state, turn)
}

function persistRing(state: ClaimantState, ring: Ring, turn: Turn): void {
  state.persisting = ring
  turn.send(singleAddress('machine', supervisorThread), { type: 'persist-ring', ring })
}

function ringPersisted(state: ClaimantState, { epoch, copies }: RingPersisted, turn: Turn): void {
  const proposed = state.persisting
  if (proposed?.epoch !== epoch) return
  state.persisting = undefined
  // `changeOwners` persists nothing without a ring.
  const before = state.ring as Ring
  const ring = widenedOrMoved(before, proposed, copies)
  state.ring = ring
  turn.send(singleAddress('host', supervisorThread), { type: 'ring-changed', ring })
  // Nodes that have left the ring may still have objects to return.
  const known = state.nodes.flatMap((view) => (view as NodeView).node)
  for (const node of new Set([...before.nodes, ...ring.nodes, ...known])) {
    if (mayReceive(state, node)) turn.send(singleAddress('host', node), { type: 'ring-changed', ring })
  }
  if (ring.change === undefined) endChange(state, turn)
  else if (ring === proposed) resumeChange(state, turn)
  else {
    turn.note(`widens the ring change to ${copies} replicas, because the n of a bucket has risen`)
    planTransfers(state, ring, turn)
  }
}

/**
 * Whether the node may receive messages. This includes a suspected node, because the ring is not resent when
 * it responds again.
 */
function mayReceive(state: ClaimantState, node: NodeId): boolean {
  return isAlive(state, node) || state.nodes[node]?.state === 'starting'
}

function resumeChange(state: ClaimantState, turn: Turn): void {
  const { ring } = state
  if (ring?.change === undefined || state.transfers.size > 0) arm(state, turn)
  else planTransfers(state, ring, turn)
}

/** Lists the transfers that the change still needs. A partition that needs none has arrived. */
function planTransfers(state: ClaimantState, ring: Ring, turn: Turn): void {
  assert(ring.change !== undefined, 'transfers belong to a ring change')
  state.arrived = []
  for (let partition = 0; partition < ring.partitions; partition++) {
    if (ring.change.moved[partition] === 1) continue
    for (const transfer of transfersOf(ring, partition)) {
      const key = transferKey(partition, transfer.place)
      // A widening repeats only the transfers that it extends.
      if (state.transfers.get(key)?.transfer.until === transfer.until) continue
      state.transfers.set(key, {
        transfer,
        stage: 'waiting',
        receiverStartCount: 0,
        sourceStartCount: 0,
        begunAt: 0,
        progressAt: 0,
        objects: 0,
        bytes: 0,
        tries: 0,
        reason: 'not started yet',
      })
    }
    if (isPartitionDone(state, partition)) state.arrived.push(partition)
  }
  if (state.transfers.size === 0 && state.arrived.length > 0) persistArrived(state, turn)
  arm(state, turn)
}

/** Persists a ring in which the arrived partitions have switched to their new replicas. */
function persistArrived(state: ClaimantState, turn: Turn): void {
  const { ring, arrived } = state
  if (ring === undefined || arrived.length === 0 || state.persisting !== undefined) return
  state.arrived = []
  persistRing(state, withMoved(ring, arrived), turn)
}

function endChange(state: ClaimantState, turn: Turn): void {
  if (state.transfers.size > 0)
    turn.note(`the ring has changed: ${state.transfers.size} partition replicas have moved`)
  for (const { transfer, sourceStartCount: startCount } of state.transfers.values()) {
    const { source: node, partition } = transfer
    state.drops.push({ node, partition, startCount, due: turn.now + oldRingMsMax })
  }
  state.transfers.clear()
  state.arrived = []
  arm(state, turn)
}

// Running transfers. The claimant starts as many as the nodes can handle, monitors them, and finally tells
// the sources to delete the transferred data. Every waiting transfer records why it is waiting.

/** The maximum number of concurrent transfers that involve one node. */
const transfersPerNodeMax = 2
/** A transfer that makes no progress for this long is restarted. */
const stalledMsMax: Millis = 30_000

/** Requeues transfers that have stalled or whose nodes have restarted. */
function recheckTransfers(state: ClaimantState, turn: Turn): void {
  for (const each of state.transfers.values()) {
    if (each.stage === 'done') recheckDone(state, each)
    if (each.stage !== 'running') continue
    const isStalled = turn.now > each.progressAt + stalledMsMax
    const hasRestarted = state.nodes[each.transfer.receiver]?.generation !== each.receiverStartCount
    if (isStalled || hasRestarted) each.stage = 'waiting'
  }
}

/**
 * Requeues a finished transfer if either node has restarted before the ring marked the partition as moved. A
 * restarted source no longer relays to the receiver, which would therefore miss writes that the source
 * acknowledges.
 */
function recheckDone(state: ClaimantState, each: TransferState): void {
  const { source, receiver, partition } = each.transfer
  const ring = state.persisting ?? state.ring
  if (ring?.change === undefined || ring.change.moved[partition] === 1) return
  const isSameIncarnation = (node: NodeId, startCount: number) => state.nodes[node]?.generation === startCount
  const isSourceSame = isLost(state, source) || isSameIncarnation(source, each.sourceStartCount)
  if (isSourceSame && isSameIncarnation(receiver, each.receiverStartCount)) return
  each.stage = 'waiting'
  state.arrived = state.arrived.filter((arrived) => arrived !== partition)
}

function startTransfers(state: ClaimantState, turn: ClaimantTurn): void {
  const running = new Map<NodeId, number>()
  const count = ({ transfer }: TransferState) => {
    for (const node of [transfer.receiver, transfer.source]) running.set(node, (running.get(node) ?? 0) + 1)
  }
  let waiting = 0
  for (const each of state.transfers.values()) {
    if (each.stage === 'running') count(each)
    else if (each.stage === 'waiting') waiting++
  }
  for (const each of state.transfers.values()) {
    if (each.stage !== 'waiting') continue
    each.reason = reasonToWait(state, each, running)
    if (waiting === 1) each.reason ||= reasonToKeepMembers(state, turn)
    if (each.reason !== '') continue
    waiting--
    count(each)
    startTransfer(state, each, turn)
  }
}

/** Returns why the transfer has to wait, or '' if it can start. */
function reasonToWait(
  state: ClaimantState,
  each: TransferState,
  running: ReadonlyMap<NodeId, number>,
): string {
  const { partition, place, receiver, source } = each.transfer
  for (let earlier = 0; earlier < place; earlier++) {
    const other = state.transfers.get(transferKey(partition, earlier))
    if (other === undefined || other.stage === 'done') continue
    // While n rises, some objects still have the old count, and only the earlier transfer passes those on.
    if (other.transfer.receiver === receiver || other.transfer.source === source)
      return `node ${other.transfer.receiver} must first receive position ${earlier} of the partition`
  }
  if (state.nodes[receiver]?.state !== 'up') return `node ${receiver}, the receiver, is not up`
  if (!isLost(state, source) && state.nodes[source]?.state !== 'up')
    return `node ${source}, the source, is not up`
  // A former source still relays requests to its own receiver, which may be the source of this transfer.
  const isFormerSource = state.drops.some((drop) => drop.node === receiver && drop.partition === partition)
  if (isFormerSource) return `node ${receiver} has not dropped its former copy of the partition yet`
  for (const node of [receiver, source]) {
    if ((running.get(node) ?? 0) >= transfersPerNodeMax)
      return `node ${node} is busy with ${transfersPerNodeMax} other transfers`
  }
  return ''
}

/**
 * Returns why the last transfer has to wait, or ''. A hint may be the only copy of a write, and reads,
 * backups and the next process find only the hints of members. A lost owner is not awaited, because it can be
 * replaced only after this change.
 */
function reasonToKeepMembers(state: ClaimantState, turn: ClaimantTurn): string {
  const { nodes, change } = state.ring as Ring
  const known = state.nodes.flatMap((view) => (view as NodeView).node)
  const present = nodes.filter((node) => !isLost(state, node))
  for (const keeper of present.filter((node) => change?.owners.includes(node) === false)) {
    const others = known.filter((node) => node !== keeper)
    const owner = present.find((node) => node !== keeper && turn.hasHintsBeside(node, others))
    if (owner !== undefined) return `node ${keeper} must first deliver its hints for node ${owner}`
  }
  return ''
}

/** Whether the node is gone and will not come back by itself. */
function isLost(state: ClaimantState, node: NodeId): boolean {
  const now = state.nodes[node]?.state
  return now === undefined || now === 'failed' || now === 'draining'
}

function startTransfer(state: ClaimantState, each: TransferState, turn: Turn): void {
  const { partition, place, until, source, receiver } = each.transfer
  each.stage = 'running'
  each.receiverStartCount = startCountOf(state, receiver)
  each.sourceStartCount = startCountOf(state, source)
  each.begunAt = turn.now
  each.progressAt = turn.now
  each.tries++
  each.objects = 0
  each.bytes = 0
  const message = { type: 'start-transfer', place, until, giver: isLost(state, source) ? 0 : source } as const
  turn.send(vnodeAddress(receiver, partition), message)
}

function transferDone(state: ClaimantState, message: TransferDone, turn: Turn): void {
  const { partition, place, objects, bytes } = message
  const each = state.transfers.get(transferKey(partition, place))
  if (each === undefined || each.stage === 'done' || each.transfer.until !== message.until) return
  each.stage = 'done'
  each.objects = objects
  each.bytes = bytes
  turn.count('transfers')
  turn.count('transferBytes', bytes)
  if (isPartitionDone(state, partition)) state.arrived.push(partition)
}

function transferFailed(state: ClaimantState, envelope: Envelope, message: TransferFailed, turn: Turn): void {
  const key = transferKey(message.partition, message.place)
  const each = state.transfers.get(key)
  if (each?.stage !== 'running' || envelope.from.node !== each.transfer.receiver) return
  each.stage = 'waiting'
  each.reason = `failed: ${message.code}`
  // The receiver is still deleting its old copy and has not started, so this attempt does not count.
  if (message.code === 'recovering' && each.objects === 0) each.tries--
  // Move the transfer to the end of the map, because transfers from other sources may fare better.
  state.transfers.delete(key)
  state.transfers.set(key, each)
  arm(state, turn)
}

function transferProgress(state: ClaimantState, message: TransferProgress, turn: Turn): void {
  const each = state.transfers.get(transferKey(message.partition, message.place))
  if (each?.stage !== 'running') return
  each.progressAt = turn.now
  each.objects = message.objects
  each.bytes = message.bytes
}

/** Tells sources to delete the partitions they transferred, once no node still treats them as replicas. */
function dropTransferred(state: ClaimantState, turn: Turn): void {
  const due = state.drops.filter((drop) => drop.due <= turn.now)
  if (due.length === 0) return
  state.drops = state.drops.filter((drop) => drop.due > turn.now)
  for (const { node, partition, startCount } of due) {
    const view = state.nodes[node]
    const isReachable = view?.state === 'up' || view?.state === 'slow' || view?.state === 'starting'
    // A later incarnation may hold writes that no receiver got, so it hands back its data itself
    // (vnode/handoff/leftovers.ts).
    if (isReachable && view.generation === startCount)
      turn.send(vnodeAddress(node, partition), { type: 'drop-partition' })
  }
}
