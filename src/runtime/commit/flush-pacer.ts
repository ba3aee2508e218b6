// Pauses a flush while it would delay durable writes. The store takes one batch at a time, so a log record
// waits for any batch of rows ahead of it. A flush pauses in two cases:
//
// - The node is acknowledging a stream of durable writes. The nodes do that in shifts
//   (actors/gateway/log-writers.ts), so the flush can usually run while no client waits for this node.
// - The application occupies libuv's pool, in which a batch for RocksDB would be stuck. Each step of the
//   flush therefore follows a probe that has passed through the pool promptly.
//
// Invariant: a flush that cannot wait (`Flush.canWait`) is never paused, which bounds memory and the log.

import { shiftMs } from '../../actors/gateway/log-writers.js'
import type { Millis } from '../../base/units.js'
import type { StoragePorts } from '../ports.js'
import type { Flush } from './flush.js'

/** The stream of durable writes has ended if there was none for this long. */
const streamGapMs: Millis = 20
/** A slower probe has waited in the pool's queue. */
const probeMsMax: Millis = 10

export class FlushPacer {
  private streamEndsAt: Millis = 0
  /**
   * How much longer this flush may yield to durable writes. A node that is always on shift must flush too.
   */
  private yieldMsLeft: Millis = shiftMs
  private yieldsUntil: Millis = 0
  private probe: 'none' | 'in-flight' | 'passed' = 'none'

  constructor(
    private readonly flush: Flush,
    private readonly ports: Pick<StoragePorts, 'now' | 'wake' | 'probePool'>,
  ) {}

  /** Call it before a batch may start. `isAwaited` is true if a response waits for that batch. */
  update(now: Millis, sequence: number, isAwaited: boolean): void {
    const { flush } = this
    if (isAwaited) this.streamEndsAt = now + streamGapMs
    const isPaced = flush.canWait && (flush.isPaused || flush.needsStore(now, sequence))
    if (isPaced && (this.yieldsToWrites(now) || this.awaitsProbe(now))) flush.pause(now)
    else flush.resume(now)
    if (this.probe === 'passed') this.probe = 'none'
  }

  /** Replaces `Flush.nextDue`. */
  nextDue(): Millis {
    const { flush } = this
    if (!flush.isPaused) return flush.nextDue()
    if (!flush.canWait) return 0
    return this.probe === 'in-flight' ? Number.POSITIVE_INFINITY : this.yieldsUntil
  }

  flushEnded(): void {
    this.yieldMsLeft = shiftMs
  }

  private yieldsToWrites(now: Millis): boolean {
    if (now < this.yieldsUntil) return true
    if (now >= this.streamEndsAt || this.yieldMsLeft <= 0) return false
    // On a slow disk, this is called only once per batch, so the time since the last call counts too.
    const isContinued = this.flush.isPaused && this.probe === 'none'
    this.yieldMsLeft -= this.streamEndsAt - (isContinued ? this.yieldsUntil : now)
    this.yieldsUntil = this.streamEndsAt
    return true
  }

  private awaitsProbe(now: Millis): boolean {
    const { ports } = this
    if (ports.probePool === undefined || this.probe === 'passed') return false
    if (this.probe === 'in-flight') return true
    this.probe = 'in-flight'
    ports.probePool(() => {
      this.yieldsUntil = ports.now()
      this.probe = this.yieldsUntil - now <= probeMsMax ? 'passed' : 'none'
      ports.wake()
    })
    return true
  }
}
