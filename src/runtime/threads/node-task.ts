// What the thread of a node is given to run one life of it.

import type { MessagePort } from 'node:worker_threads'
import type { Millis, NodeId } from '../../base/units.js'
import type { RingJson } from '../../core/ring/ring.js'
import type { Fault } from '../../storage/faulty-store.js'
import type { SharedState } from './shared-state.js'

/** What measurements change in the nodes of a cluster (src/lab/paper). Applications cannot. */
export interface Experiment {
  /** Faults of every disk, such as delays. */
  readonly disk?: readonly Fault[]
  /** False: background work does not yield to requests. */
  readonly yields?: boolean
}

export interface NodeTask {
  readonly node: NodeId
  readonly generation: number
  readonly shared: SharedState
  readonly port: MessagePort
  readonly ring: RingJson
  /** The largest n of any bucket. */
  readonly copies: number
  /** Directory of the node; undefined keeps everything in memory. */
  readonly dir: string | undefined
  /** The word of this thread's NativeGate. */
  readonly gate: SharedArrayBuffer
  /** The node has never held any data. */
  readonly newborn: boolean
  /** The object buffer holds what an earlier life in this process left. */
  readonly hasPredecessor: boolean
  /** The object buffer is that of the last holder. It may be of use, which only the store can tell. */
  readonly isLeft: boolean
  readonly messageBytesMax: number
  readonly history: Uint8Array
  readonly gossipEveryMs: Millis
  readonly antiEntropyEveryMs: Millis
  readonly reapAfterMs: Millis
  readonly findsModes: boolean
  readonly experiment: Experiment | undefined
}
