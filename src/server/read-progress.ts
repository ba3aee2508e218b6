// Decides whether a client reads its replies. Every limit of the server uses this one definition: a client
// reads if a write to its socket completes, or if the bytes that the kernel holds for it change.
//
// Invariant: it counts checks rather than elapsed time, because this process itself may have been stalled.

import type { Socket } from 'node:net'
import type { SendQueues } from '../base/system/send-queues.js'

export class ReadProgress {
  /** For how many checks in a row the client has had replies waiting, and has read none of them. */
  idleSeconds = 0
  /** For how many checks in a row the client has had replies waiting, and no write has completed. */
  stalledSeconds = 0
  private hasWritten = false
  /** The bytes that the kernel held when it was last asked, unless a write has completed since. */
  private kernelBytes: number | undefined

  constructor(private readonly socket: Socket) {}

  noteWrite(): void {
    this.hasWritten = true
  }

  /**
   * Called once a second. The kernel lists all sockets of the host, so it is asked only while `isNeeded`.
   * `idleSeconds` may be too high otherwise, and starts over with the first answer.
   */
  check(hasUnsent: boolean, isNeeded: boolean, queues: SendQueues): void {
    const before = this.kernelBytes
    const isStalled = hasUnsent && !this.hasWritten
    this.hasWritten = false
    this.stalledSeconds = isStalled ? this.stalledSeconds + 1 : 0
    if (!isStalled) this.kernelBytes = undefined
    else if (isNeeded) this.kernelBytes = queues.bytesOf(this.socket) ?? before
    this.idleSeconds = isStalled && this.kernelBytes === before ? this.idleSeconds + 1 : 0
  }
}
