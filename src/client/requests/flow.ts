// Flow control for large values. A full mailbox refuses messages, so concurrent large puts wait here in FIFO
// order instead of failing.

import { RingspunError } from '../../base/errors.js'
import type { Millis } from '../../base/units.js'
import { now } from '../../runtime/threads/clock.js'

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
