// Ends a thread's waits for one cache's tier when that tier stays silent. A tier that works through a long
// queue is not silent, so a wait starts again whenever a call from before it gets its response.
//
// Invariant: time counts either as the tier's silence or toward the change's deadline, so every wait ends.

import { RingspunError } from '../../../base/errors.js'
import type { Millis } from '../../../base/units.js'
import { now } from '../../../runtime/threads/clock.js'
import { referenceTicks, startTicks, stopTicks } from '../../requests/ticker.js'
import type { TierActivity } from '../thread/write-places.js'
import type { KeyTurn } from './change-queue.js'
import { lateError } from './change-waits.js'

/** A call fails once the tier has answered neither it nor any earlier call for this long. */
export const tierSilenceMsMax: Millis = 5_000
/** A pause of the thread counts as this much silence at most, because responses may be waiting. */
const pauseMsMax: Millis = 1_000

interface Waiting {
  /** The value of `clock` when the application made the change. */
  readonly calledAt: Millis
  /** Set once the call has been sent. */
  readonly controller: AbortController | undefined
}

export class TierWaits implements TierActivity {
  /** The number of the thread's last call. */
  last = 0
  readonly busy = new Set<object>()
  /** The time that has passed in ticks, and its value when a call last timed out. */
  clock: Millis = 0
  private timedOutAt: Millis = -1
  private tickedAt: Millis = 0
  /** The lowest number among the calls that have moved since the last tick. */
  private moved = Number.POSITIVE_INFINITY
  /** `ms` is the time since the last tick. */
  private readonly checks = new Set<(ms: Millis, mayFail: boolean) => void>()

  noteMove(number: number): void {
    this.moved = Math.min(this.moved, number)
  }

  /**
   * Resolves like `work`, or fails and aborts the call if the tier stays silent. While the tier has no call,
   * a change is waiting for the store, and that time counts toward the deadlines of its `turn`.
   */
  inTime<R>(call: Waiting, work: Promise<R>, turn?: KeyTurn, keepsAlive = turn !== undefined): Promise<R> {
    const { last } = this
    const { calledAt, controller } = call
    // A change that has waited in its key's queue for one that timed out has seen that silence too.
    let silentMs = controller === undefined && this.timedOutAt > calledAt ? this.clock - calledAt : 0
    return new Promise((resolve, reject) => {
      const release = keepsAlive ? referenceTicks() : undefined
      const end = () => this.checks.delete(check) && release?.()
      const check = (ms: Millis, mayFail: boolean) => {
        const hasMoved = this.moved <= last
        const isInTier = hasMoved || this.busy.size > 0
        turn?.setInTier(isInTier)
        silentMs = hasMoved ? 0 : silentMs + (isInTier || turn === undefined ? ms : 0)
        const isSilent = silentMs > tierSilenceMsMax
        if (!mayFail || !(isSilent || turn?.isLate)) return
        const error = isSilent ? silenceError() : lateError('the store')
        this.timedOutAt = this.clock
        end()
        reject(error)
        controller?.abort(error)
      }
      if (this.checks.size === 0) this.tickedAt = now()
      this.checks.add(check)
      startTicks(this.tick)
      work.finally(end).then(resolve, reject)
    })
  }

  private readonly tick = (hasResumed: boolean): void => {
    const at = now()
    const ms = Math.min(pauseMsMax, at - this.tickedAt)
    this.tickedAt = at
    this.clock += ms
    for (const check of this.checks) check(ms, !hasResumed)
    this.moved = Number.POSITIVE_INFINITY
    if (this.checks.size === 0) stopTicks(this.tick)
  }
}

function silenceError(): RingspunError {
  const reason = `the tier did not respond within ${tierSilenceMsMax} ms to this call, or to an earlier one that could undo it`
  return new RingspunError('tier-failed', reason)
}
