// Which nodes are up, what the ring is, and what the supervisor has the machine do. The machine runs threads, or nodes of the
// simulated world.
//
//   machine --node-ready, node-exited, node-removed, node-slow, node-responsive, node-full--> supervisor
//   supervisor --spawn, mark-failed--> machine
//   supervisor --nodes-changed--> every host        claimant, gossip --ring-changed--> every host
//   host --probe--> host --probed--> host

import type { Millis, NodeId } from '../../base/units.js'
import type { Ring } from '../ring/ring.js'

/**
 * slow: its event loop is blocked; it is not dead, and messages to it are kept. suspected: it has not answered this thread
 * (membership/suspicion); no other thread is told. full: its disk is full; it answers reads and refuses writes until its next
 * life. failed: it ended too often in a row, and is started again only now and then. draining: it was ended on purpose, and is not
 * restarted.
 */
export type NodeState = 'starting' | 'up' | 'slow' | 'suspected' | 'full' | 'down' | 'failed' | 'draining'

export interface NodeView {
  readonly node: NodeId
  readonly state: NodeState
  /** Counts the node's lives, from 1. When it changes, requests that the node had not answered are lost. */
  readonly generation: number
}

/** Supervisor to every host, which tells its actors. */
export interface NodesChanged {
  readonly type: 'nodes-changed'
  /** Counts these messages, from 1; a host ignores an earlier one that arrives later. 0: the view that a life begins with. */
  readonly version: number
  readonly nodes: readonly NodeView[]
}

/** Claimant to every host, and gossip to hosts that have an earlier ring. A host tells its actors. */
export interface RingChanged {
  readonly type: 'ring-changed'
  readonly ring: Ring
}

/** Host to the host of a node that owes it an answer. The host itself answers with `probed`: a slow disk does not delay it. */
export interface Probe {
  readonly type: 'probe'
}

export interface Probed {
  readonly type: 'probed'
}

/** Machine to supervisor: the node has left the cluster, and its data are deleted. */
export interface NodeRemoved {
  readonly type: 'node-removed'
  readonly node: NodeId
}

/** Supervisor to machine: begin a life of this node. Followed by `node-ready` or `node-exited`. */
export interface Spawn {
  readonly type: 'spawn'
  readonly node: NodeId
}

/** Supervisor to machine: the node has failed too often in a row, and is tried only now and then. */
export interface MarkFailed {
  readonly type: 'mark-failed'
  readonly node: NodeId
}

/** Machine to supervisor: the node serves requests. */
export interface NodeReady {
  readonly type: 'node-ready'
  readonly node: NodeId
  readonly generation: number
}

/** Machine to supervisor: the node's thread has ended. */
export interface NodeExited {
  readonly type: 'node-exited'
  readonly node: NodeId
  readonly generation: number
  readonly reason: string
  /** False for an end that was asked for (drain, close): the node is not restarted. */
  readonly failure: boolean
}

/** Machine to supervisor: the node's heartbeat has stopped. */
export interface NodeSlow {
  readonly type: 'node-slow'
  readonly node: NodeId
  readonly silentMs: Millis
}

/** Machine to supervisor: the heartbeat is back. */
export interface NodeResponsive {
  readonly type: 'node-responsive'
  readonly node: NodeId
}

/** Machine to supervisor: the node's disk is full. Its life ends when there is room again. */
export interface NodeFull {
  readonly type: 'node-full'
  readonly node: NodeId
}

/** Timer of the supervisor: start this node again. */
export interface RestartDue {
  readonly type: 'restart-due'
  readonly node: NodeId
}
