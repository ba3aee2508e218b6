// A clock that advances only from event to event. All promises settle between two events, so a scenario is
// deterministic.

import { Heap } from '../../dist/base/heap.js'

interface Event {
  readonly at: number
  readonly number: number
  readonly run: () => void
  isCancelled: boolean
}

export class VirtualTime {
  now = 0
  private readonly events = new Heap<Event>((a, b) => a.at < b.at || (a.at === b.at && a.number < b.number))
  private lastNumber = 0

  after(ms: number, run: () => void): () => void {
    const event = { at: this.now + Math.max(0, ms), number: ++this.lastNumber, run, isCancelled: false }
    this.events.push(event)
    return () => {
      event.isCancelled = true
    }
  }

  async pass(ms: number): Promise<void> {
    const until = this.now + ms
    await settled()
    for (;;) {
      const next = this.events.peek()
      if (next === undefined || next.at > until) break
      this.events.pop()
      if (next.isCancelled) continue
      this.now = next.at
      next.run()
      await settled()
    }
    this.now = until
  }
}

/** Resolves on the next tick, which runs after the microtask queue has drained. */
function settled(): Promise<void> {
  return new Promise((resolve) => process.nextTick(resolve))
}
