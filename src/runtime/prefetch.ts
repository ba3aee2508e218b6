// Prefetches the memory that one turn's messages will read, before the first of them is handled. Objects are
// far apart, so each lookup would otherwise stall on main memory several times. Prefetched together, they
// stall only once, because a CPU starts the next load while one is in flight.
//
// Invariant: prefetching writes nothing and affects no decision.

import { limits } from '../base/limits.js'
import type { Envelope } from '../core/protocol/envelope.js'
import type { NodeStorage } from './ports.js'

/** The most lookups that are prefetched together. More would evict the first from the CPU cache. */
export const prefetchMax = limits.turnMessagesMax

export class TurnPrefetch {
  private readonly hashes = new Uint32Array(prefetchMax)

  constructor(private readonly storage: NodeStorage) {}

  /** Prefetches for all messages of a turn. */
  load(gathered: readonly Envelope[]): void {
    const { hashes, storage } = this
    let count = 0
    for (const { message } of gathered) {
      if (message.type === 'replicate' || message.type === 'put') hashes[count++] = message.hash
    }
    if (count > 1) {
      storage.memory.prefetch(hashes, count)
      storage.trees.touch(hashes, count)
    }
  }
}
