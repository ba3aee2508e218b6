// Repeats a request that NATS may never answer, without waiting for its timeout. A stream drops requests
// during an election, and NATS keeps assigning new consumers to a server that has failed.
//
// Invariant: the first request keeps its whole timeout, so a slow server still succeeds.

import type { Millis } from '../../base/units.js'
import { clearInterval, setInterval } from '../../runtime/threads/clock.js'

const repeatEveryMs: Millis = 500
const repeatsMax = 5

/**
 * Resolves with the earliest result, or rejects if the first request fails. `discard` gets the others.
 * `extraMs` lengthens the interval for a request that is expensive for the server.
 */
export function hedge<T>(
  request: () => Promise<T>,
  discard: (result: T) => void = () => {},
  extraMs: Millis = 0,
): Promise<T> {
  return new Promise((resolve, reject) => {
    let isSettled = false
    let repeats = 0
    const settle = () => {
      isSettled = true
      clearInterval(timer)
    }
    const accept = (result: T) => {
      if (isSettled) return discard(result)
      settle()
      resolve(result)
    }
    request().then(accept, (error: unknown) => {
      settle()
      reject(error)
    })
    const timer = setInterval(() => {
      if (++repeats === repeatsMax) clearInterval(timer)
      request().then(accept, () => {})
    }, repeatEveryMs + extraMs)
    timer.unref()
  })
}
