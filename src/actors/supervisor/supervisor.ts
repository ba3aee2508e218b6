// The supervisor decides when to restart a node that has exited, and notifies every dispatcher of the node
// states. The machine carries out its decisions by running threads or simulated nodes. A cluster has one
// supervisor, on the owning thread.
//
// Invariant: a node becomes `down` only when its thread exits. An unresponsive node is merely `slow`: it
// keeps its place in the ring, its memory and its mailboxes, and is not restarted.

import { unreachable } from '../../base/assert.js'
import { limits } from '../../base/limits.js'
import type { Millis, NodeId } from '../../base/units.js'
import { singleAddress, supervisorThread } from '../../core/protocol/address.js'
import type { Envelope, SupervisorMessage } from '../../core/protocol/envelope.js'
import type { NodeExited, NodeState, NodeView } from '../../core/protocol/nodes.js'
import type { Actor, Turn } from '../actor.js'

interface NodeRecord {
  state: NodeState
  startCount: number
  /** The two reasons for the state `slow`: a missing heartbeat, and a recent report of a hung disk. */
  isSilent: boolean
  diskHungAt: Millis | undefined
  /** Times of the failures within limits.restartWindowMs, oldest first. */
  readonly failures: Millis[]
}

export interface SupervisorState {
  readonly nodes: Map<NodeId, NodeRecord>
  /** Counts the `nodes-changed` messages. */
  version: number
}

/** The delay before the first restart. It doubles with each failure in the window, up to `backoffMsMax`. */
const backoffMsMin: Millis = 20
const backoffMsMax: Millis = 5_000
/** A report of a hung disk lapses after this long, so a lost message cannot leave a node slow for good. */
const diskReportMs: Millis = 500

export const supervisorActor: Actor<SupervisorState, SupervisorMessage> = {
  start(): SupervisorState {
    return { nodes: new Map(), version: 0 }
  },

  receive(state: SupervisorState, envelope: Envelope<SupervisorMessage>, turn: Turn): void {
    const message = envelope.message
    switch (message.type) {
      case 'node-ready':
        return nodeReady(state, message.node, message.generation, turn)
      case 'node-exited':
        return nodeExited(state, message, turn)
      case 'node-removed':
        return nodeRemoved(state, message.node, turn)
      case 'node-slow':
        return nodeSlow(state, message.node, turn)
      case 'node-responsive':
        return nodeResponsive(state, message.node, turn)
      case 'node-full':
        return nodeFull(state, message.node, turn)
      case 'disk-hung':
        return diskHung(state, message.node, turn)
      case 'disk-check-due':
        return diskCheckDue(state, message.node, turn)
      case 'restart-due':
        return restartDue(state, message.node, turn)
    }
    return unreachable(message)
  },
}

function recordOf(state: SupervisorState, node: NodeId): NodeRecord {
  return state.nodes.getOrInsertComputed(node, () => ({
    state: 'starting',
    startCount: 0,
    isSilent: false,
    diskHungAt: undefined,
    failures: [],
  }))
}

function nodeReady(state: SupervisorState, node: NodeId, startCount: number, turn: Turn): void {
  const record = recordOf(state, node)
  record.state = 'up'
  record.isSilent = false
  record.startCount = startCount
  turn.note(`node ${node} is up, start ${startCount}`)
  publishNodes(state, turn)
}

function nodeRemoved(state: SupervisorState, node: NodeId, turn: Turn): void {
  state.nodes.delete(node)
  publishNodes(state, turn)
}

function nodeExited(state: SupervisorState, message: NodeExited, turn: Turn): void {
  const record = recordOf(state, message.node)
  record.startCount = Math.max(record.startCount, message.generation)
  if (!message.failure) {
    record.state = 'draining'
    turn.note(`node ${message.node} shuts down: ${message.reason}`)
    publishNodes(state, turn)
    return
  }
  while (record.failures.length > 0 && (record.failures[0] as Millis) < turn.now - limits.restartWindowMs) {
    record.failures.shift()
  }
  record.failures.push(turn.now)
  let wait = Math.min(backoffMsMax, backoffMsMin * 2 ** (record.failures.length - 1))
  if (record.state === 'failed' || record.failures.length > limits.restartsMax) {
    record.state = 'failed'
    wait = limits.retryMs
    turn.send(singleAddress('machine', supervisorThread), { type: 'mark-failed', node: message.node })
  } else record.state = 'down'
  // Jitter keeps nodes that exited for the same reason from restarting together.
  const delay = Math.round(wait * (0.5 + turn.random() / 2))
  turn.note(`node ${message.node} is ${record.state}, and restarts in ${delay} ms: ${message.reason}`)
  turn.after(delay, singleAddress('supervisor', supervisorThread), {
    type: 'restart-due',
    node: message.node,
  })
  publishNodes(state, turn)
}

function restartDue(state: SupervisorState, node: NodeId, turn: Turn): void {
  const record = state.nodes.get(node)
  if (record?.state !== 'down' && record?.state !== 'failed') return
  // A failed node stays `failed` until it is up. It is still retried, because it may just be out of disk
  // space, which can be freed at any time.
  if (record.state === 'down') record.state = 'starting'
  turn.send(singleAddress('machine', supervisorThread), { type: 'spawn', node })
}

function nodeSlow(state: SupervisorState, node: NodeId, turn: Turn): void {
  const record = state.nodes.get(node)
  if (record !== undefined) record.isSilent = true
  changeState(state, node, 'up', 'slow', turn)
}

function nodeResponsive(state: SupervisorState, node: NodeId, turn: Turn): void {
  const record = state.nodes.get(node)
  if (record === undefined) return
  record.isSilent = false
  if (record.diskHungAt === undefined) changeState(state, node, 'slow', 'up', turn)
}

function diskHung(state: SupervisorState, node: NodeId, turn: Turn): void {
  const record = state.nodes.get(node)
  if (record === undefined) return
  record.diskHungAt = turn.now
  turn.after(diskReportMs, singleAddress('supervisor', supervisorThread), { type: 'disk-check-due', node })
  changeState(state, node, 'up', 'slow', turn, ': its disk hangs')
}

function diskCheckDue(state: SupervisorState, node: NodeId, turn: Turn): void {
  const record = state.nodes.get(node)
  if (record?.diskHungAt === undefined || turn.now < record.diskHungAt + diskReportMs) return
  record.diskHungAt = undefined
  if (!record.isSilent) changeState(state, node, 'slow', 'up', turn)
}

/** Marks the node as `full`. It keeps that state until it restarts, even while it is slow. */
function nodeFull(state: SupervisorState, node: NodeId, turn: Turn): void {
  // A node without space for its first start may be down for days, so its peers must not wait for it.
  if (!state.nodes.has(node)) recordOf(state, node).state = 'failed'
  changeState(state, node, 'slow', 'full', turn)
  changeState(state, node, 'up', 'full', turn)
}

const reasonOf: Partial<Record<NodeState, string>> = {
  slow: ': its event loop is blocked',
  full: ': its disk is out of space',
}

function changeState(
  state: SupervisorState,
  node: NodeId,
  from: NodeState,
  to: NodeState,
  turn: Turn,
  reason: string = reasonOf[to] ?? '',
): void {
  const record = state.nodes.get(node)
  if (record?.state !== from) return
  record.state = to
  turn.note(`node ${node} is ${to}, and was ${from}${reason}`)
  publishNodes(state, turn)
}

/** Sends all node states to the dispatchers of the live nodes and to the supervisor's own dispatcher. */
function publishNodes(state: SupervisorState, turn: Turn): void {
  const nodes: NodeView[] = []
  for (const [node, record] of state.nodes)
    nodes.push({ node, state: record.state, generation: record.startCount })
  const message = { type: 'nodes-changed', version: ++state.version, nodes } as const
  turn.send(singleAddress('host', supervisorThread), message)
  for (const [node, record] of state.nodes) {
    if (record.state === 'up' || record.state === 'slow' || record.state === 'full')
      turn.send(singleAddress('host', node), message)
  }
}
