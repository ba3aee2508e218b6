// Options of a simulated world. Everything that is left out is off.

import type { RareBranch } from '../../actors/actor.js'
import type { Millis, NodeId } from '../../base/units.js'
import type { RingHash } from '../../core/ring/ring.js'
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
  /** Pause between two comparisons of replicas. Default: never. */
  readonly antiEntropyEveryMs?: Millis
  /** How long dead objects are kept at least. Default: for ever. */
  readonly reapAfterMs?: Millis
  /** Interval of a node's gossip. Default: never. */
  readonly gossipEveryMs?: Millis
  /** Default: 'halfsip'. */
  readonly hash?: RingHash
  /** False: the client's thread has no ring until `tellRing`. */
  readonly knowsRing?: boolean
  /** Plants a bug: nodes keep their incarnation over restarts. */
  readonly sameIncarnation?: boolean
  /** False: memory is not filled from disk after a restart. */
  readonly warms?: boolean
  /** The number of cores that the client's thread assumes when it chooses deciders. Default: 1. */
  readonly cores?: number
  /** Wraps the store of a node, for example with faults. */
  readonly wrapStore?: (node: NodeId, store: Store) => Store
  /** Readable lines, or only a digest, which costs far less. */
  readonly transcript?: 'lines' | 'digest'
  /** What happens when a thread looks at the table of deciders. Default: nothing. */
  readonly interrupts?: () => Interruption | undefined
  /** Decides `Turn.rarely`. Default: never. */
  readonly rarely?: (branch: RareBranch) => boolean
  /** Worlds with one timeline live at the same time. Default: one of its own. */
  readonly timeline?: Timeline
}
