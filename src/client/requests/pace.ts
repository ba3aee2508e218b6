// Resolves reads that completed synchronously, without starving the event loop. A caller that awaits such
// reads in a loop would otherwise block all timers, sockets and messages.

import { setImmediate } from '../../runtime/threads/clock.js'

/** The number of consecutive results before yielding to the event loop: under a millisecond of reads. */
const consecutiveMax = 512

export class Pace {
  private consecutive = 0
  private turn: Promise<void> | undefined

  /** Returns a promise of `value`. It is already resolved, unless it is time to yield to the event loop. */
  resolve<T>(value: T): Promise<T> {
    if (this.consecutive < consecutiveMax) {
      this.consecutive++
      return Promise.resolve(value)
    }
    return this.yield().then(() => value)
  }

  /** Like `resolve`, but settles an existing promise through its resolve function. */
  settle<T>(resolve: (value: T) => void, value: T): void {
    if (this.consecutive < consecutiveMax) {
      this.consecutive++
      resolve(value)
    } else void this.yield().then(() => resolve(value))
  }

  /** Resolves after yielding to the event loop. */
  yield(): Promise<void> {
    this.turn ??= new Promise((resolve) => {
      setImmediate(() => {
        this.turn = undefined
        this.consecutive = 0
        resolve()
      })
    })
    return this.turn
  }
}
