// The memory budget that all connections share for partly received requests and queued transactions. A
// connection reserves the size that its client has announced, and continues reading once it has the
// reservation. Only a few clients can therefore stall in mid-request at a time, and smaller requests can
// overtake larger ones that are waiting.
//
// Invariants: reservations exceed the limit by at most one request, which belongs to the connection that
// asked first. That connection can always continue, and clients that stop sending are disconnected
// (connection.ts), so no connection waits forever. Small requests need no reservation.

/** The size up to which a connection needs no reservation. It equals the size of one socket read. */
export const smallBytes = 64 * 1024

export class RequestRoom {
  private bytes = 0
  /**
   * Each connection's reserved bytes, in the order of asking, or 0 while it waits for its first reservation.
   * The key is the callback that resumes the connection.
   */
  private readonly taken = new Map<() => void, number>()
  private readonly waiting = new Set<() => void>()
  private isWaking = false

  constructor(private readonly bytesMax: number) {}

  /** True if connections are waiting for others to release memory. */
  get isWanted(): boolean {
    return this.waiting.size > 0
  }

  /**
   * Changes a connection's reservation to `bytes`, where 0 releases it. `isStalled` means that the connection
   * has stopped reading for another reason, so others go first. If this returns false, the connection must
   * not read until `turn` is called.
   */
  take(turn: () => void, bytes: number, isStalled = false): boolean {
    const before = this.taken.get(turn) ?? 0
    if (bytes === 0 || isStalled) this.taken.delete(turn)
    if (bytes > 0) this.taken.set(turn, before)
    const [first] = this.taken.keys()
    const mayRead = bytes <= before || this.bytes + bytes - before <= this.bytesMax || turn === first
    if (mayRead) {
      this.bytes += bytes - before
      if (bytes > 0) this.taken.set(turn, bytes)
      this.waiting.delete(turn)
    } else this.waiting.add(turn)
    if (bytes < before || isStalled) this.wake()
    return mayRead
  }

  private wake(): void {
    if (this.isWaking || this.waiting.size === 0) return
    this.isWaking = true
    setImmediate(() => {
      this.isWaking = false
      for (const turn of [...this.waiting]) turn()
    })
  }
}
