// The time budget of an application thread. Many calls complete without I/O, and a caller that awaits them in
// a loop would block all timers, sockets and messages. Such calls settle through this budget, and long calls
// consult it between their steps.
//
// Invariant: once the budget is spent, it stays spent until the event loop has turned. Results that wait for
// that turn keep their order.

import type { Millis } from '../../base/units.js'
import { now, setImmediate } from '../../runtime/threads/clock.js'

const budgetMs: Millis = 1
/** Reading the clock costs as much as a cache hit, so it is read only once in this many steps. */
export const stepsPerReading = 32
/** Every 512 bytes of a value count as another step. */
const bytesPerStepLog2 = 9

export class Pace {
  /** The steps until the next reading of the clock. It stays negative while the budget is spent. */
  private stepsLeft = stepsPerReading
  /** When the budget ends. It is valid while `turn` is set. */
  private endsAt: Millis = 0
  private turn: Promise<void> | undefined

  /** Counts steps of work, and returns whether the caller should await `nextTurn`. */
  isSpent(steps = 1): boolean {
    this.stepsLeft -= steps
    return this.stepsLeft < 0 && this.readClock()
  }

  /** Counts the work of copying, decoding or encoding a value. */
  charge(bytes: number): void {
    if (this.stepsLeft >= 0) this.stepsLeft -= bytes >> bytesPerStepLog2
  }

  private readClock(): boolean {
    const isLate = this.turn !== undefined && now() >= this.endsAt
    void this.nextTurn()
    this.stepsLeft = isLate ? -1 : stepsPerReading
    return isLate
  }

  /** Resolves when the event loop has turned, which renews the budget. */
  nextTurn(): Promise<void> {
    this.turn ??= new Promise((resolve) => {
      this.endsAt = now() + budgetMs
      setImmediate(() => {
        this.turn = undefined
        this.stepsLeft = stepsPerReading
        resolve()
      })
    })
    return this.turn
  }

  /** Like `Promise.resolve`, but waits for the next turn if the budget is spent. */
  resolve<T>(value: T): Promise<T> {
    return this.isSpent() ? this.resolveLater(value) : Promise.resolve(value)
  }

  private resolveLater<T>(value: T): Promise<T> {
    return this.nextTurn().then(() => value)
  }

  reject(error: unknown): Promise<never> {
    return this.follow(Promise.reject(error))
  }

  /** Settles like a call that has just started, but not before the next turn if the budget is spent. */
  follow<T>(call: Promise<T>): Promise<T> {
    return this.isSpent() ? settleAfter(call, this.nextTurn()) : call
  }

  /** Like `Array.from`, but lets the event loop turn whenever the budget is spent. */
  async map<I, O>(items: Iterable<I>, convert: (item: I, at: number) => O): Promise<O[]> {
    const results: O[] = []
    for (const item of items) {
      results.push(convert(item, results.length))
      if (this.isSpent()) await this.nextTurn()
    }
    return results
  }
}

async function settleAfter<T>(call: Promise<T>, turn: Promise<void>): Promise<T> {
  try {
    return await call
  } finally {
    await turn
  }
}

/** All clusters of a thread share its event loop, and therefore the budget. */
export const pace = new Pace()

/**
 * Makes the named methods of a class settle through the budget. It is for calls that are not on a hot path.
 */
export function paceMethods<N extends string>(
  prototype: Record<NoInfer<N>, (...args: never[]) => Promise<unknown>>,
  names: readonly N[],
): void {
  for (const name of names) {
    const method = prototype[name]
    prototype[name] = function (this: unknown, ...args) {
      return pace.follow(method.apply(this, args))
    }
  }
}
