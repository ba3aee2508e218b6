// Resolves reads that completed synchronously, without starving the event loop. A caller that awaits such
// reads in a loop would otherwise block all timers, sockets and messages.

import { RingspunError } from '../../base/errors.js'
import type { Millis } from '../../base/units.js'
import { now, setImmediate } from '../../runtime/threads/clock.js'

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

// Flow control for large values. A full mailbox refuses messages, so concurrent large puts wait here in FIFO
// order instead of failing.

/** The maximum bytes in flight, which is half of `outboxBytesMax`. A larger value is sent alone. */
const bytesMax = 4 * 1024 * 1024
/** Smaller values are not counted, because `requestsInFlightMax` already bounds them. */
export const countedBytes = 1024

interface Waiting {
  readonly bytes: number
  readonly start: () => void
}

export class Flow {
  private bytes = 0
  private readonly waiting: Waiting[] = []

  wouldDelay(bytes: number): boolean {
    return this.waiting.length > 0 || !this.fits(bytes)
  }

  /** Calls `send` with the remaining timeout as soon as there is room. */
  async pass<R>(bytes: number, timeoutMs: Millis, send: (timeoutMs: Millis) => Promise<R>): Promise<R> {
    let leftMs = timeoutMs
    if (this.wouldDelay(bytes)) {
      const since = now()
      await new Promise<void>((start) => this.waiting.push({ bytes, start }))
      leftMs = Math.floor(timeoutMs - (now() - since))
    } else this.bytes += bytes
    try {
      if (leftMs < 1)
        throw new RingspunError(
          'expired',
          `the timeout of ${timeoutMs} ms passed while the value waited to be sent`,
        )
      return await send(leftMs)
    } finally {
      this.release(bytes)
    }
  }

  /** Counts a request that was sent without `pass`, because `wouldDelay` returned false. */
  async track<R>(bytes: number, sent: Promise<R>): Promise<R> {
    this.bytes += bytes
    try {
      return await sent
    } finally {
      this.release(bytes)
    }
  }

  private fits(bytes: number): boolean {
    return this.bytes === 0 || this.bytes + bytes <= bytesMax
  }

  private release(bytes: number): void {
    this.bytes -= bytes
    for (
      let first = this.waiting[0];
      first !== undefined && this.fits(first.bytes);
      first = this.waiting[0]
    ) {
      this.waiting.shift()
      this.bytes += first.bytes
      first.start()
    }
  }
}
