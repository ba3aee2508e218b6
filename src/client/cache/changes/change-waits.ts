// Ends the waits of a cache's changes at their deadlines. They share the thread's ticker, because with a
// timer each, a large burst would spend its time on them.
//
// Invariant: no wait outlasts its deadline by more than its `extraMs`, unless the holder has taken over the
// deadline and is still responding.

import { Chain, type Link } from '../../../base/chain.js'
import { RingspunError } from '../../../base/errors.js'
import type { Millis } from '../../../base/units.js'
import { now } from '../../../runtime/threads/clock.js'
import { referenceTicks, startTicks, stopTicks } from '../../requests/ticker.js'
import type { CallDeadline } from '../../requests/window/deadline.js'

/** How long after the deadline a change may take to make the key's old value unreadable. */
export const fenceMsMax: Millis = 1_000

export interface WaitOptions {
  /** Tells whether the change has moved up in a queue since the last call, and still stands in it. */
  readonly progress?: (() => boolean) | undefined
  /** Returns a number that changes whenever the holder responds, for a change that the holder runs. */
  readonly replies?: (() => number) | undefined
  readonly extraMs?: Millis
  /** True if the wait only follows other work, and so need not keep the thread alive. */
  readonly isPassive?: boolean
  /** Called if the wait fails at its deadline. */
  readonly onLate?: () => void
}

interface Wait extends Link<Wait> {
  check(at: Millis, mayFail: boolean): void
}

const waits = new Chain<Wait>()

function checkAll(hasResumed: boolean): void {
  const at = now()
  for (let wait = waits.first, next = wait; wait !== undefined; wait = next) {
    next = wait.next
    wait.check(at, !hasResumed)
  }
  if (waits.size === 0) stopTicks(checkAll)
}

export function lateError(subject: string): RingspunError {
  const reason = `${subject} did not respond before the deadline of this change to the cache`
  return new RingspunError('deadline', reason)
}

/** Resolves like `work`, or fails at the deadline. `subject` names what has not responded. */
export function waitFor<R>(
  deadline: CallDeadline,
  work: Promise<R>,
  subject: string,
  { progress, replies, extraMs = 0, isPassive = false, onLate }: WaitOptions = {},
): Promise<R> {
  startTicks(checkAll)
  let replied = replies?.()
  let holder: CallDeadline | undefined
  return new Promise((resolve, reject) => {
    const check = (at: Millis, mayFail: boolean) => {
      if (progress?.()) deadline.advance(at)
      if (replies?.() !== replied) {
        // The holder moves its copy of the deadline in a burst, which must not move the key's line here.
        holder ??= Object.assign(deadline.forStep(), { whole: undefined })
        holder.advance(at)
        replied = replies?.()
      }
      if (!mayFail || at < (holder ?? deadline).endsAt(at) + extraMs) return
      end()
      onLate?.()
      reject(lateError(subject))
    }
    const release = isPassive ? undefined : referenceTicks()
    const wait = { check, previous: undefined, next: undefined }
    const end = () => {
      if (!waits.has(wait)) return
      waits.remove(wait)
      release?.()
    }
    waits.push(wait)
    work.then(
      (result) => {
        end()
        resolve(result)
      },
      (error: unknown) => {
        end()
        reject(error)
      },
    )
  })
}
