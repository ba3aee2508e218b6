// The one timer on which a thread renews its leases and polls those of others (loading/lease-heartbeat.ts).
//
// Invariant: all tasks run in the same callback, so a socket client sends them in one message.

import type { Millis } from '../../../base/units.js'
import { clearInterval, setInterval } from '../../../runtime/threads/clock.js'

export const heartbeatMs: Millis = 250
/** While a thread stores a result or writes to a tier, the key's changes wait this long for a renewal. */
export const storingStallMs: Millis = 600

export class Heartbeat {
  private readonly tasks = new Set<() => void>()
  private keepingAlive = 0
  private timer: NodeJS.Timeout | undefined

  /** Runs `task` at every heartbeat, until the returned function is called. */
  add(task: () => void, keepsThreadAlive = false): () => void {
    this.timer ??= setInterval(() => this.beat(), heartbeatMs).unref()
    const { timer } = this
    this.tasks.add(task)
    if (keepsThreadAlive && this.keepingAlive++ === 0) timer.ref()
    return () => {
      if (this.tasks.delete(task) && keepsThreadAlive && --this.keepingAlive === 0) timer.unref()
    }
  }

  private beat(): void {
    for (const task of this.tasks) task()
    if (this.tasks.size > 0) return
    clearInterval(this.timer)
    this.timer = undefined
  }
}
