// The `getMany` calls that have paused for the event loop, because large values spent the time budget.
//
// Invariant: a later write or `close` calls `finish` first, so a pause never changes the order of calls.

import { AsyncResource } from 'node:async_hooks'
import { pace } from './pace.js'

export class PausedReads {
  private readonly paused = new Set<(mayPause: boolean) => void>()

  /** Continues a batch of reads in the next turn, or without another pause as soon as `finish` is called. */
  pause(readRest: (mayPause: boolean) => Promise<unknown> | undefined): Promise<unknown> {
    // Another call may resume the batch, whose merge function must keep its own caller's context.
    const caller = new AsyncResource('ringspun:getMany')
    return new Promise((resolve) => {
      const resume = (mayPause: boolean) => {
        if (this.paused.delete(resume)) resolve(caller.runInAsyncScope(readRest, undefined, mayPause))
      }
      this.paused.add(resume)
      void pace.nextTurn().then(() => resume(true))
    })
  }

  /** Reads the rest of every paused batch. */
  finish(): void {
    if (this.paused.size > 0) for (const resume of this.paused) resume(false)
  }
}
