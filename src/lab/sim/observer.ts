// The events of a simulated world, on which checks run and faults are triggered.
//
// Invariant: an observer never changes the world during a call, which may come in the middle of a turn.

import type { Key } from '../../base/units.js'
import type { Envelope } from '../../core/protocol/envelope.js'
import type { SimNode } from './node.js'

/** Observers see the messages between threads, and those between the client and its own gateway. */
export interface Observer {
  /** The envelope's bytes are valid only during the call. */
  sent?(envelope: Envelope): void
  arrived?(envelope: Envelope): void
  /** A node has recovered, and has not run a turn yet. */
  started?(node: SimNode): void
  /** The client's gateway has read the objects of all primaries from shared memory. */
  primariesRead?(key: Key, hash: number, objects: readonly (Uint8Array | undefined)[]): void
}
