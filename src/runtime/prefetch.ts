// Loads the memory that the messages of one turn will read, before the first of them is decided. Objects lie far apart, so each
// lookup would wait for main memory several times. Loaded together they wait once, since a processor starts the next load while
// one is under way.
//
// Invariant: it writes nothing and decides nothing.

import { limits } from '../base/limits.js'
import type { Envelope } from '../core/protocol/envelope.js'
import type { DispatcherStorage } from './ports.js'

/** Lookups that are loaded together: more would push the first out of the processor's cache. */
export const prefetchMax = limits.turnMessagesMax

export class TurnPrefetch {
  private readonly storage: DispatcherStorage
  private readonly hashes = new Uint32Array(prefetchMax)

  constructor(storage: DispatcherStorage) {
    this.storage = storage
  }

  /** Loads for all messages of a turn. */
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
