// The calls in this thread that wait for one load (key-load.ts), each with its own signal and patience.

import { onAbort } from '../../../base/abort.js'
import { RingspunError } from '../../../base/errors.js'
import type { Millis } from '../../../base/units.js'
import { clearTimeout, setTimeout } from '../../../runtime/threads/clock.js'
import { within } from '../../../runtime/threads/within.js'

/** The longest delay that a timer supports. */
export const timerMsMax: Millis = 0x7fff_ffff

export interface AwaitedLoad {
  /** Called when a call has run out of patience. */
  continueInBackground(): void
  /** Called when the last waiting call was aborted. */
  abandon(): void
}

export class LoadWaiters<O> {
  /** The calls that have joined the load and have not given up. */
  count = 0
  /** Created on first use, because a batch waits for one window of its loads at a time. */
  private ended: Promise<O> | undefined
  private onEnded: ((outcome: O) => void) | undefined
  private onFirstWait: (() => void) | undefined

  /** A load `isBackground` if its value is wanted even when no call waits for it. */
  constructor(
    private readonly load: AwaitedLoad,
    public isBackground: boolean,
  ) {}

  get isOnlyBackground(): boolean {
    return this.isBackground && this.count === 0
  }

  /** Resolves when a call starts to wait. Returns undefined if one already has. */
  untilFirstWait(): Promise<void> | undefined {
    if (this.ended !== undefined) return undefined
    return new Promise((resolve) => {
      this.onFirstWait = resolve
    })
  }

  end(outcome: O): void {
    this.ended ??= Promise.resolve(outcome)
    this.onEnded?.(outcome)
  }

  /** Waits for the outcome. After `patienceMs`, returns undefined while the load runs in the background. */
  wait(signal: AbortSignal | undefined): Promise<O>
  wait(signal: AbortSignal | undefined, patienceMs: Millis): Promise<O | undefined>
  wait(signal: AbortSignal | undefined, patienceMs = Number.POSITIVE_INFINITY): Promise<O | undefined> {
    this.ended ??= new Promise((resolve) => {
      this.onEnded = resolve
    })
    const { ended } = this
    this.onFirstWait?.()
    const isPatient = patienceMs === Number.POSITIVE_INFINITY
    if (signal === undefined && isPatient) return ended
    return new Promise((resolve, reject) => {
      const late = () => {
        this.isBackground = true
        this.count--
        this.load.continueInBackground()
        end()
        resolve(undefined)
      }
      const aborted = () => {
        end()
        reject(abortedCall(signal))
        if (--this.count === 0) this.load.abandon()
      }
      const timer = isPatient ? undefined : setTimeout(late, Math.min(patienceMs, timerMsMax))
      const end = () => {
        clearTimeout(timer)
        unsubscribe()
      }
      const unsubscribe = onAbort(signal, aborted)
      void ended.then((outcome) => {
        end()
        resolve(outcome)
      })
      if (signal?.aborted) aborted()
    })
  }
}

export function abortedCall(signal: AbortSignal | undefined): RingspunError {
  return new RingspunError('aborted', 'the signal of the call was aborted', {}, signal?.reason)
}

/** Resolves like `work`, or to undefined as soon as the signal is aborted. */
export function unlessAborted<R>(work: Promise<R>, signal: AbortSignal | undefined): Promise<R | undefined> {
  if (signal === undefined) return work
  return new Promise((resolve, reject) => {
    void work.then(resolve, reject).then(onAbort(signal, () => resolve(undefined)))
    if (signal.aborted) resolve(undefined)
  })
}

/** Resolves like `work`, and rejects as soon as the signal is aborted. */
export function untilAborted<R>(work: Promise<R>, signal: AbortSignal | undefined): Promise<R> {
  return signal === undefined ? work : within(work, { signal, aborted: () => abortedCall(signal) })
}
