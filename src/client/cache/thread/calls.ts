// The cache calls and loads in flight of one cluster object, which its `close` lets finish.
//
// Invariant: `closeGraceMs` after a close, no call waits for a loader any more.

import type { RingspunError } from '../../../base/errors.js'
import type { Millis } from '../../../base/units.js'
import { clearTimeout, setTimeout } from '../../../runtime/threads/clock.js'
import { within } from '../../../runtime/threads/within.js'
import { PausedBatches } from './paused-batches.js'

/** How long `close` waits for loaders, which may themselves be waiting for the close. */
export const closeGraceMs: Millis = 1_000
/** Most loads end within this time. They share one timer, and never start their own. */
export const timerDelayMsMax: Millis = 250

export interface LoadInFlight {
  /** Aborts the loader's signal. The load continues only if calls are waiting for it. */
  interrupt(reason: RingspunError): void
  /** Fails the load with this error. */
  cancel(reason: RingspunError): void
  /** Called within `timerDelayMsMax` of the load's start, and possibly again later. */
  startTimers(): void
}

export class CacheCalls {
  private readonly loads = new Set<LoadInFlight>()
  readonly pausedBatches = new PausedBatches()
  /** Set from the start of the close. Loads then store nothing. */
  closing: RingspunError | undefined
  /** Set once the close has stopped waiting for loaders. */
  closed: RingspunError | undefined
  /** The number of loads that have ever been added. */
  loadsStarted = 0
  private running = 0
  private onIdle: (() => void) | undefined
  private timer: NodeJS.Timeout | undefined

  /** Returns the load's sequence number. */
  add(load: LoadInFlight): number {
    this.timer ??= setTimeout(() => this.startTimers(), timerDelayMsMax)
    this.loads.add(load)
    return ++this.loadsStarted
  }

  remove(load: LoadInFlight): void {
    this.loads.delete(load)
  }

  private startTimers(): void {
    this.timer = undefined
    for (const load of this.loads) load.startTimers()
  }

  /** Makes `close` wait until the matching `exit`. */
  enter(): void {
    this.running++
  }

  exit(): void {
    if (--this.running === 0) this.onIdle?.()
  }

  /** Makes `close` wait until the call has settled. */
  during<R>(call: Promise<R>): Promise<R> {
    this.enter()
    call.then(this.exitCall, this.exitCall)
    return call
  }

  private readonly exitCall = (): void => this.exit()

  /** Resolves when the calls have ended, or after `msMax`. */
  async close(reason: RingspunError, msMax: Millis): Promise<void> {
    this.closing = reason
    for (const load of [...this.loads]) load.interrupt(reason)
    if (this.running > 0) {
      const timer = setTimeout(() => this.cancelLoads(reason), closeGraceMs)
      const idle = new Promise<void>((resolve) => {
        this.onIdle = resolve
      })
      await within(idle, { ms: Math.max(0, msMax) })
      clearTimeout(timer)
    }
    this.cancelLoads(reason)
  }

  private cancelLoads(reason: RingspunError): void {
    this.closed = reason
    clearTimeout(this.timer)
    for (const load of [...this.loads]) load.cancel(reason)
  }
}
