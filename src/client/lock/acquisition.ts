// One call's wait for a lock. Waiters take turns within their thread, and then across threads, so that none
// starves. When the timeout ends, the waiter makes one last attempt, whether or not it is its turn.
//
// Invariant: the wait fails with `lock-timeout` only if that last attempt found another owner.

import { onAbort } from '../../base/abort.js'
import { isTemporary, RingspunError } from '../../base/errors.js'
import { bucketPrefix } from '../../base/internal-key.js'
import { retry, sleep, timeLeft } from '../../base/retry.js'
import type { Millis } from '../../base/units.js'
import { now, threadClock } from '../../runtime/threads/clock.js'
import { within } from '../../runtime/threads/within.js'
import { describe, keyText } from '../arguments/keys.js'
import { UpdateWaitlist } from '../bucket/update-waitlist.js'
import type { ClusterCore, CoreParts } from '../cluster/core.js'
import { allHosts, type LockLease, pollMsMax } from './lease.js'

/** However short the timeout is, the nodes have at least this long from the call to respond. */
const responseMsMin: Millis = 5_000
/** The time that the nodes have for the last attempt of a longer wait. */
const lastAttemptMs: Millis = 1_000
/** No owner can release a lock while there is no holder process, so the wait lasts this long after that. */
const afterHandoverMs: Millis = 2_000

export class Acquisition {
  private readonly calledAt = now()
  /** Aborted with the error that ends the wait. */
  private readonly stopped = new AbortController()
  private until: Millis
  /** The tables are replaced when another process takes over the nodes. */
  private tables: CoreParts['caches']
  private waitlist: UpdateWaitlist | undefined

  constructor(
    private readonly core: ClusterCore,
    private readonly lease: LockLease,
    private readonly abandoned: ReadonlySet<string>,
    private readonly timeoutMs: Millis,
  ) {
    this.until = this.calledAt + timeoutMs
    this.tables = core.current.caches
  }

  /** `ticket` resolves when the earlier callers of this thread are done. */
  async run(ticket: Promise<unknown> | undefined, signal: AbortSignal | undefined): Promise<void> {
    const { stopped } = this
    const unsubscribe = onAbort(signal, () => stopped.abort(this.error('aborted', 'the wait was aborted')))
    const forget = this.core.atClose(() => stopped.abort(this.error('closed', 'the cluster was closed')))
    try {
      if (ticket !== undefined) await this.whileTimeLeft(ticket)
      await this.poll()
      stopped.signal.throwIfAborted()
    } finally {
      stopped.abort()
      this.waitlist?.leave()
      unsubscribe()
      forget()
    }
  }

  private async poll(): Promise<void> {
    const arrivedAt = now()
    for (let pauseMs = 1; ; pauseMs = Math.min(2 * pauseMs, pollMsMax)) {
      await this.queue(arrivedAt, pauseMs === 1)
      const isLast = !this.hasTime()
      if (await this.attempt()) {
        // A lease whose write took most of its `ttl` is written again.
        if (isLast || now() < this.lease.safeUntil) return
      } else if (isLast && !this.hasTime())
        throw this.error('lock-timeout', `another owner still held it after ${this.timeoutMs} ms`)
      if (this.hasTime()) await sleep(threadClock, pauseMs, this.stopped.signal)
    }
  }

  /** Waits for this thread's turn. Under a new holder process, it rejoins with its original arrival time. */
  private async queue(arrivedAt: Millis, isFirst: boolean): Promise<void> {
    const hash = this.core.current.hash(bucketPrefix(this.lease.scope.bucket) + keyText(this.lease.name))
    for (let mayPass = isFirst; this.hasTime(); mayPass = false) {
      this.waitlist ??= new UpdateWaitlist(this.tables, hash, arrivedAt)
      const { waitlist, tables } = this
      // Without shared memory, a thread cannot see whether others are waiting, so it always queues.
      if (waitlist.isJoined ? !waitlist.needsRenewal : mayPass && !waitlist.isContested && !tables.areCopies)
        return
      const { signal } = this.stopped
      const waited = waitlist.waitUntilFirst(
        () => !signal.aborted && this.hasTime() && this.waitlist === waitlist,
      )
      // Over a socket, the place may be granted after the call has ended.
      await this.whileTimeLeft(waited.then(() => signal.aborted && waitlist.leave()))
      if (this.waitlist === waitlist) return
    }
  }

  private async attempt(): Promise<boolean> {
    const { signal } = this.stopped
    signal.throwIfAborted()
    // A home may be down for long, so it gets no extra time unless the call tries only once.
    const isBounded = this.lease.scope === allHosts && this.timeoutMs > 0
    const responseMs = isBounded ? 0 : Math.max(responseMsMin, this.core.current.timeoutMs)
    const deadline = Math.max(Math.max(this.until, now()) + lastAttemptMs, this.calledAt + responseMs)
    // Even the last attempt moves on to the next decider.
    const isRetryable = (error: unknown) =>
      isTemporary(error) && (now() < this.until || error.code === 'coordinator-lost')
    const policy = { deadline, signal, pauseMsMax: pollMsMax, isRetryable }
    try {
      const acquired = retry(threadClock, policy, () => this.lease.acquire(deadline, this.abandoned))
      return await within(acquired, { signal })
    } catch (error) {
      if (!isTemporary(error)) throw error
      // The work has not run, and a claim that may have been written is released, so the call had no effect.
      const isSilent = error.outcome !== 'refused' || error.code === 'decider-changed'
      throw this.error(isSilent ? 'unavailable' : error.code, error.message, error)
    }
  }

  private async whileTimeLeft(event: Promise<unknown>): Promise<void> {
    const { signal } = this.stopped
    const happened = event.then(() => true)
    while (this.hasTime())
      if (await within(happened, { ms: timeLeft(threadClock, this.until), signal })) return
  }

  /** Also notices a new holder process. */
  private hasTime(): boolean {
    const { core, calledAt, timeoutMs } = this
    if (core.current.caches !== this.tables) {
      this.tables = core.current.caches
      this.waitlist = undefined
      const resumedAt = Math.min(now(), calledAt + timeoutMs + lastAttemptMs)
      if (timeoutMs > 0) this.until = Math.max(this.until, resumedAt + Math.min(timeoutMs, afterHandoverMs))
    }
    return now() < this.until
  }

  private error(code: RingspunError['code'], why: string, cause?: unknown): RingspunError {
    const lock = this.lease.name
    return new RingspunError(code, `lock ${describe(lock)} was not acquired: ${why}`, { lock }, cause)
  }
}
