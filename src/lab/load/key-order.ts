// Keeps the operations on each key in the order in which they were drawn. In a trace, a read would otherwise
// overtake the fill of its key, and miss.
//
// Invariant: at most one operation per key is in flight, until that key's order is abandoned.

import type { Slot } from './perform.js'

export class KeyOrder {
  /** The slots that have waited, and may now start. */
  readonly ready: Slot[] = []
  /** For each busy key, the slot in flight, followed by the slots that wait. */
  private readonly queues = new Map<string, Slot[]>()

  /** Returns whether the slot's operation may start now. Otherwise, the slot will appear in `ready`. */
  enter(slot: Slot): boolean {
    const key = keyOf(slot)
    if (key === undefined) return true
    const queue = this.queues.get(key)
    if (queue === undefined) this.queues.set(key, [slot])
    else queue.push(slot)
    return queue === undefined
  }

  /** Makes the next slot for the key ready, or with `abandons` all of them. */
  leave(slot: Slot, abandons: boolean): void {
    const key = keyOf(slot)
    const queue = key === undefined ? undefined : this.queues.get(key)
    if (key === undefined || queue?.[0] !== slot) return
    queue.shift()
    for (const next of abandons ? queue.splice(0) : queue.slice(0, 1)) this.ready.push(next)
    if (queue.length === 0) this.queues.delete(key)
  }
}

/** The operation has not been validated yet. */
function keyOf({ operation }: Slot): string | undefined {
  return (operation as { key?: string } | undefined)?.key
}
