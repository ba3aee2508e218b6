// The open updates of one thread that have given up their place in their key's queue, because their function
// was slow. They still wait for each other, since only one of those that run side by side can be stored.
//
// Invariant: a key's slow updates are in call order, and the success of one moves only the later ones.

import { withoutGeneration } from '../../base/internal-key.js'
import type { Key, Millis } from '../../base/units.js'
import type { Deadline } from '../requests/window/deadline.js'
import type { WriteQueues } from '../requests/write-queue.js'

const byThread = new WeakMap<WriteQueues, Map<string, Deadline[]>>()

/** One update's place among the slow updates of its key. */
export class SlowPlace {
  private readonly byKey: Map<string, Deadline[]>
  private readonly key: string
  private readonly updates: Deadline[]

  constructor(
    writes: WriteQueues,
    key: Key,
    private readonly deadline: Deadline,
  ) {
    this.byKey = byThread.getOrInsertComputed(writes, () => new Map())
    this.key = withoutGeneration(key)
    this.updates = this.byKey.getOrInsertComputed(this.key, () => [])
    this.updates.push(deadline)
  }

  get hasRivals(): boolean {
    return this.updates.length > 1
  }

  get rank(): number {
    return this.updates.indexOf(this.deadline)
  }

  /** Call it once. `succeededAt` is undefined if the update has failed. */
  leave(succeededAt: Millis | undefined): void {
    const { updates, rank } = this
    updates.splice(rank, 1)
    if (updates.length === 0) this.byKey.delete(this.key)
    if (succeededAt !== undefined) for (const later of updates.slice(rank)) later.advance(succeededAt)
  }
}
