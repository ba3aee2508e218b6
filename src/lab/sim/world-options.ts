// The options of a simulated world. A feature whose option is omitted is disabled.

import type { RareBranch } from '../../actors/actor.js'
import type { Millis, NodeId } from '../../base/units.js'
import type { RingHash } from '../../core/ring/ring.js'
import type { Lateness, ProcessLoad } from '../../runtime/background/admission.js'
import type { CacheDiskPorts } from '../../runtime/ports.js'
import type { Store } from '../../storage/store.js'
import type { Interruption } from './deciders.js'
import type { NetworkOptions } from './network.js'
import type { Timeline } from './timeline.js'

export interface WorldOptions {
  readonly seed: number
  readonly nodes: number
  readonly n?: number
  readonly partitions?: number
  readonly memoryBytes?: number
  readonly network?: Partial<NetworkOptions>
  /** The time that a node spends on each put, get or copy. By default, nodes are infinitely fast. */
  readonly operationMs?: Millis
  /** The pause between two comparisons of replicas. By default, they are never compared. */
  readonly antiEntropyEveryMs?: Millis
  /** Whether the nodes consider the cluster idle. By default, they never do. */
  readonly isIdle?: () => boolean
  /** Tells admission control whether requests are late. By default, background work has no limit. */
  readonly lateness?: Lateness | undefined
  /** The load of the process that all nodes see. Without it, warming starts at once and does not yield. */
  readonly load?: ProcessLoad | undefined
  /** Returns the disk limits of kept caches for a node's new incarnation. By default, there are none. */
  readonly cacheDisk?: ((node: NodeId) => CacheDiskPorts) | undefined
  /** Whether the nodes and the client share a cache front. By default, caches are written by message. */
  readonly hasFront?: boolean
  /** The minimum time for which dead objects are kept. By default, they are kept forever. */
  readonly reapAfterMs?: Millis
  /** The interval at which a node gossips. By default, it never does. */
  readonly gossipEveryMs?: Millis
  /** The ring's hash function. The default is 'halfsip'. */
  readonly hash?: RingHash
  /** If false, the client's thread has no ring until `announceRing` is called. */
  readonly knowsRing?: boolean
  /** Plants a bug: nodes keep their incarnation number across restarts. */
  readonly sameIncarnation?: boolean
  /** If false, memory is not warmed from disk after a restart. */
  readonly warms?: boolean
  /** The number of cores that the client's thread assumes when it chooses deciders. Default: 1. */
  readonly cores?: number
  /** Wraps a node's store, for example to inject faults. */
  readonly wrapStore?: (node: NodeId, store: Store) => Store
  /** Whether to keep readable lines or only a digest, which is much cheaper. */
  readonly transcript?: 'lines' | 'digest'
  /** Returns the interruption, if any, for a thread's access to the decider table. The default is none. */
  readonly interrupts?: () => Interruption | undefined
  /** Implements `Turn.rarely`. By default, no rare branch is taken. */
  readonly rarely?: (branch: RareBranch) => boolean
  /** Worlds that share a timeline run concurrently. By default, a world has its own timeline. */
  readonly timeline?: Timeline
}
