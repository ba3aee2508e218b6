// The application's functions that are running for the calls of one backlog. They may wait for each other, as
// for a pool of connections, so they form a queue.
//
// Invariant: a function moves only when an older one returns, so later calls cannot prolong one that hangs.

import { Chain, type Link } from '../../../base/chain.js'
import type { Millis } from '../../../base/units.js'

export interface RunningFunction extends Link<RunningFunction> {
  readonly queue: RunningFunctions
  readonly order: number
  readonly startedAt: Millis
  /** The total of the thread's pauses when the function started. */
  readonly pausedBefore: Millis
}

export class RunningFunctions {
  private readonly running = new Chain<RunningFunction>()
  /** The returns that no later return of an older function has superseded. Both fields are ascending. */
  private readonly returns: { readonly order: number; readonly at: Millis }[] = []

  start(order: number, startedAt: Millis, pausedBefore: Millis): RunningFunction {
    const running = { queue: this, order, startedAt, pausedBefore, previous: undefined, next: undefined }
    this.running.push(running)
    return running
  }

  /** Returns when an older function last returned, or 0 if none has since this one started. */
  movedAt({ order, startedAt }: RunningFunction): Millis {
    const at = this.returns.findLast((older) => older.order < order)?.at ?? 0
    return at > startedAt ? at : 0
  }

  /** `returnedAt` is undefined if the call has ended first. */
  end(ended: RunningFunction, returnedAt?: Millis): void {
    const { running, returns } = this
    if (returnedAt !== undefined) {
      const isOldest = running.first === ended
      returns.length = isOldest ? 0 : returns.findLastIndex(({ order }) => order < ended.order) + 1
      returns.push({ order: ended.order, at: returnedAt })
    }
    running.remove(ended)
  }
}
