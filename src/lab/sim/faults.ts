// The kinds of faults that a plan can contain, and the events that can trigger them.

import type { Millis, NodeId } from '../../base/units.js'

export const faultKinds = [
  'kill',
  'away',
  'process',
  'power',
  'wipe',
  'pause',
  'jam',
  'clock',
  'drift',
  'split',
  'cut',
  'isolate',
  'loss',
  'duplication',
  'reordering',
  'tail',
  'clog',
  'slow-disk',
  'stalled-disk',
  'failing-disk',
  'full-disk',
  'rot',
  'ring',
  'audit',
  'hold-hints',
  'damage',
  'restore',
  'clear',
  'rollback',
  'evict',
] as const

/** The kinds of faults, including operator requests that arrive at the worst possible moment. */
export type FaultKind = (typeof faultKinds)[number]

/** The events, with the faults that are dangerous at each. */
export const faultsByTrigger = {
  /** A client learns that its write has succeeded. */
  'write-acknowledged': ['power', 'process', 'ring'],
  /** A replica's acknowledgement arrives. The fault hits that replica. */
  'copy-acknowledged': ['power', 'process', 'wipe', 'kill', 'away', 'isolate'],
  /** A copy is on its way to a replica, which the fault hits. */
  'copy-sent': ['evict', 'failing-disk', 'full-disk', 'jam'],
  /** A hint is on its way to its owner, which the fault hits. */
  'hint-sent': ['power', 'kill', 'pause', 'failing-disk', 'full-disk'],
  /** A vnode, such as a coordinator or decider, sends a version to a replica. The fault hits the sender. */
  'version-sent': ['kill', 'pause', 'isolate'],
  /** A node learns that it has taken over a partition. The fault hits that node. */
  'taken-over': ['power', 'process', 'kill', 'isolate'],
  /** A node has restarted, and has not caught up yet. The fault hits that node. */
  'node-started': ['power', 'process', 'kill'],
} as const

export type Trigger = keyof typeof faultsByTrigger

export interface SimFault {
  readonly index: number
  readonly at: Millis
  /** If set, the fault waits from `at` on for this event, which may also select its node. */
  readonly on?: Trigger
  readonly kind: FaultKind
  readonly node: NodeId
  readonly other: NodeId
  /** The duration, or 0 for an instantaneous fault. */
  readonly ms: Millis
  /** Severity, in [0, 1). */
  readonly amount: number
}
