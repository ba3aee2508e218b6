// The messages that report node states and the ring, and the supervisor's commands to the machine. The
// machine runs threads or simulated nodes.
//
//     machine --node-ready, node-exited, node-removed, node-slow, node-responsive, node-full--> supervisor
//     supervisor --spawn, mark-failed--> machine
//     supervisor --nodes-changed--> every dispatcher
//     claimant, gossip --ring-changed--> every dispatcher
//     dispatcher --probe--> dispatcher --probed--> dispatcher

import type { Millis, NodeId } from '../../base/units.js'
import type { Ring } from '../ring/ring.js'

/**
 * The state of a node.
 * - `slow`: its event loop is blocked, or its disk hangs. It is not dead, and messages to it are kept.
 * - `suspected`: it has not responded to this thread (membership/suspicion). Other threads are not notified.
 * - `full`: its disk is full. It serves reads, but refuses writes until it restarts.
 * - `failed`: it has crashed too often in a row, and is restarted only occasionally.
 * - `draining`: it was stopped on purpose, and is not restarted.
 */
export type NodeState = 'starting' | 'up' | 'slow' | 'suspected' | 'full' | 'down' | 'failed' | 'draining'

export interface NodeView {
  readonly node: NodeId
  readonly state: NodeState
  /** The node's start count, beginning at 1. When it changes, all requests pending on the node are lost. */
  readonly generation: number
  /** Added by each thread: greater the more recently the node was unhealthy, if it ever was. */
  readonly lastFault?: number
}

/** Supervisor to every dispatcher, which notifies its actors. */
export interface NodesChanged {
  readonly type: 'nodes-changed'
  /**
   * A sequence number starting at 1, which lets a dispatcher ignore messages that arrive out of order.
   * Version 0 is an incarnation's initial view.
   */
  readonly version: number
  readonly nodes: readonly NodeView[]
}

/** Claimant to every dispatcher, or gossip to one with an older ring. The dispatcher notifies its actors. */
export interface RingChanged {
  readonly type: 'ring-changed'
  readonly ring: Ring
}

/**
 * Dispatcher to the dispatcher of a node whose response is overdue. That dispatcher itself responds with
 * `probed`, so a slow disk causes no delay.
 */
export interface Probe {
  readonly type: 'probe'
}

export interface Probed {
  readonly type: 'probed'
}

/** Machine to supervisor: the node has left the cluster, and its data has been deleted. */
export interface NodeRemoved {
  readonly type: 'node-removed'
  readonly node: NodeId
}

/** Supervisor to machine: start a new incarnation of this node. `node-ready` or `node-exited` follows. */
export interface Spawn {
  readonly type: 'spawn'
  readonly node: NodeId
}

/** Supervisor to machine: the node has failed too often in a row, and will be retried only occasionally. */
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

/** Machine to supervisor: the node's thread has exited. */
export interface NodeExited {
  readonly type: 'node-exited'
  readonly node: NodeId
  readonly generation: number
  readonly reason: string
  /** False for a requested shutdown (drain or close), after which the node is not restarted. */
  readonly failure: boolean
}

/** Machine to supervisor: the node's heartbeat has stopped. */
export interface NodeSlow {
  readonly type: 'node-slow'
  readonly node: NodeId
  readonly silentMs: Millis
}

/** Machine to supervisor: the node's heartbeat has resumed. */
export interface NodeResponsive {
  readonly type: 'node-responsive'
  readonly node: NodeId
}

/** Machine to supervisor: the node's disk is full. The node restarts once space is available again. */
export interface NodeFull {
  readonly type: 'node-full'
  readonly node: NodeId
}

/** Node to supervisor, repeated while it lasts: the node has no room for writes, because its disk hangs. */
export interface DiskHung {
  readonly type: 'disk-hung'
  readonly node: NodeId
}

/** The supervisor's timer for noticing that a node no longer sends `disk-hung`. */
export interface DiskCheckDue {
  readonly type: 'disk-check-due'
  readonly node: NodeId
}

/** The supervisor's timer for restarting a node. */
export interface RestartDue {
  readonly type: 'restart-due'
  readonly node: NodeId
}
