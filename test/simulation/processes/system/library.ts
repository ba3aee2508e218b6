// The types of a build of the library that has been loaded into the simulation.

import type { holdDirectory } from '../../../../dist/processes/holder.js'
import type { Cluster } from '../../../../dist/processes/open.js'
import type { declarePoolOwned } from '../../../../dist/runtime/threads/libuv-pool.js'
import type { live, preload } from '../../../../dist/runtime/threads/node-thread.js'

/** The entry points of an application, a holder process and a node's thread. */
export interface Library {
  readonly Cluster: typeof Cluster
  readonly holdDirectory: typeof holdDirectory
  readonly declarePoolOwned: typeof declarePoolOwned
  readonly live: typeof live
  readonly preload: typeof preload
}

/** The values of one thread's module variables. */
export type ModuleState = unknown[]

export interface Program {
  readonly library: Library
  /** Initializes the module variables for a new thread, and switches to them. */
  instantiate(): ModuleState
  switchTo(state: ModuleState): void
  /** Brings a thread's state up to date, if that thread has run last. */
  save(): void
  /** Whether this is one of the library's own classes. */
  defines(type: unknown): boolean
}
