// The period in which one call owns a lock: it runs the work, renews the lease, and reports its loss.
//
// Invariant: `run` resolves only if the lease was valid from before the work started until after it returned.

import { onAbort } from '../../base/abort.js'
import { RingspunError } from '../../base/errors.js'
import { retry } from '../../base/retry.js'
import { clearTimeout, now, setTimeout, threadClock } from '../../runtime/threads/clock.js'
import { describe } from '../arguments/keys.js'
import type { ClusterCore } from '../cluster/core.js'
import type { HeldLock } from './api.js'
import { isRetryableStep, type LockLease, pollMsMax } from './lease.js'

export class Tenure {
  private readonly working = new AbortController()
  private loss: RingspunError | undefined
  private readonly ended = new AbortController()
  private renewalTimer: NodeJS.Timeout | undefined
  private expiryTimer: NodeJS.Timeout | undefined

  constructor(
    private readonly core: ClusterCore,
    private readonly lease: LockLease,
    private readonly onLost: () => void,
  ) {}

  async run<R>(work: (lock: HeldLock) => R | Promise<R>, signal: AbortSignal | undefined): Promise<R> {
    const { lease, working } = this
    if (signal?.aborted) working.abort(signal.reason)
    const stopForwarding = onAbort(signal, () => working.abort(signal?.reason))
    const unsubscribe = this.core.atClose(() => this.lose('the cluster was closed'))
    this.schedule()
    try {
      this.check()
      const result = await work({ signal: working.signal, token: lease.token })
      this.check()
      return result
    } catch (error) {
      // Work that obeys its signal usually fails with a generic AbortError.
      throw this.loss !== undefined && (error as Error | undefined)?.cause === this.loss ? this.loss : error
    } finally {
      this.stop()
      stopForwarding()
      unsubscribe()
    }
  }

  /** Reads the clock, because work that blocks the event loop also blocks the timers. */
  private check(): void {
    if (now() >= this.lease.validUntil) this.lose('it was not renewed in time')
    if (this.loss !== undefined) throw this.loss
  }

  private schedule(): void {
    if (this.ended.signal.aborted) return
    const safeMs = Math.max(0, this.lease.safeUntil - now())
    clearTimeout(this.expiryTimer)
    this.expiryTimer = setTimeout(() => this.lose('it was not renewed in time'), safeMs)
    this.renewalTimer = setTimeout(() => void this.renew(), Math.min(this.lease.leaseMs / 3, safeMs / 2))
  }

  private async renew(): Promise<void> {
    const { lease } = this
    const policy = {
      deadline: lease.safeUntil,
      signal: this.ended.signal,
      pauseMsMax: pollMsMax,
      isRetryable: isRetryableStep,
    }
    try {
      if (await retry(threadClock, policy, () => lease.renew())) this.schedule()
      else this.lose('it has expired or was deleted')
    } catch (error) {
      this.lose('it could not be renewed', error)
    }
  }

  private lose(why: string, cause?: unknown): void {
    if (this.ended.signal.aborted) return
    this.stop()
    this.loss = lockLost(this.lease.name, why, cause)
    this.working.abort(this.loss)
    this.onLost()
  }

  private stop(): void {
    this.ended.abort()
    clearTimeout(this.renewalTimer)
    clearTimeout(this.expiryTimer)
  }
}

export function lockLost(lock: string, why: string, cause?: unknown): RingspunError {
  return new RingspunError('lock-lost', `lock ${describe(lock)} was lost: ${why}`, { lock }, cause)
}
