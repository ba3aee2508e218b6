// Implements `cluster.lock`: it waits for the lease (lease.ts), renews it while the work runs, and releases
// it. Waiters take turns within their thread, and then across threads, so that none starves.
//
// Invariant: a call resolves only if its lease was valid from before the work started until after it
// returned.

import { onAbort } from '../../base/abort.js'
import { isTemporary, RingspunError } from '../../base/errors.js'
import { bucketPrefix } from '../../base/internal-key.js'
import type { Millis } from '../../base/units.js'
import { clearTimeout, now, setTimeout } from '../../runtime/threads/clock.js'
import { within } from '../../runtime/threads/within.js'
import { KeyedMutex } from '../../transactions/keyed-mutex.js'
import type { Bucket } from '../api.js'
import { UpdateLine } from '../bucket/update-line.js'
import type { ClusterCore } from '../core.js'
import { describe, keyText } from '../keys.js'
import { callable, checkOptions, integer, requestShape, timeoutOf } from '../option-checks.js'
import type { HeldLock, LockOptions } from './api.js'
import { LockLease } from './lease.js'

/** An ordinary exact bucket, so that operators can list the locks that are held. */
export const locksBucket = 'ringspun.locks'

const ttlDefault: Millis = 10_000
const lockShape = { ...requestShape, ttl: integer(100, 86_400_000) }
/** The first waiter reads the lock at most this far apart. */
const pollMsMax: Millis = 20
/** The work's signal is aborted this share of `ttl` before the lease expires. */
const safetyShare = 0.1
const releaseMsMax: Millis = 2_000

export class Locks {
  private readonly waiters = new KeyedMutex()
  private readonly core: ClusterCore
  private readonly openBucket: () => Bucket<unknown>

  constructor(core: ClusterCore, openBucket: () => Bucket<unknown>) {
    this.core = core
    this.openBucket = openBucket
  }

  async run<R>(name: string, work: (lock: HeldLock) => R | Promise<R>, options: LockOptions): Promise<R> {
    if (typeof name !== 'string')
      throw new RingspunError('key-invalid', `the name of a lock must be a string, got ${describe(name)}`)
    const hash = this.core.hash(bucketPrefix(locksBucket) + keyText(name))
    callable()('work', work)
    checkOptions(options, lockShape, 'lock')
    const { ttl = ttlDefault, signal } = options
    const wait = new Wait(name, timeoutOf(options), signal)
    this.core.requests.check(signal)
    const lease = new LockLease(this.openBucket(), name, ttl)
    const turn = this.waiters.join([name])
    let result: R
    try {
      if (turn.ready !== undefined) await wait.for(turn.ready)
      await this.acquire(lease, hash, wait)
      if (signal?.aborted) wait.check()
      // A lost lock is free for the next waiter, even if the work never returns.
      result = await new Tenure(this.core, lease, name, ttl, turn.leave).run(work, signal)
    } finally {
      await release(lease)
      turn.leave()
    }
    // The key may have been deleted since the last renewal, which only the release can notice.
    if (lease.wasRevoked) throw lockLost(name, 'it has expired or was deleted')
    return result
  }

  private async acquire(lease: LockLease, hash: number, wait: Wait): Promise<void> {
    const { caches, requests } = this.core
    const line = new UpdateLine(caches, hash)
    try {
      for (let pauseMs = 1, isFirst = true; ; pauseMs = Math.min(2 * pauseMs, pollMsMax), isFirst = false) {
        // Without shared memory, a thread cannot see whether others are waiting, so it always queues.
        const mustQueue = line.isJoined ? line.needsRenewal : !isFirst || line.isContested || caches.areCopies
        if (mustQueue) await line.waitForTurn(() => !wait.isOver && !requests.refuses(undefined))
        wait.check()
        if (await lease.acquire({ timeout: wait.leftMs }).catch(ifTemporary(false))) return
        await sleep(pauseMs)
      }
    } finally {
      line.leave()
    }
  }
}

/** The bounds of the wait for a lock. */
class Wait {
  private readonly name: string
  private readonly timeoutMs: Millis
  private readonly until: Millis
  private readonly signal: AbortSignal | undefined

  constructor(name: string, timeoutMs: Millis, signal: AbortSignal | undefined) {
    this.name = name
    this.timeoutMs = timeoutMs
    this.until = now() + timeoutMs
    this.signal = signal
  }

  get leftMs(): Millis {
    return Math.max(1, Math.ceil(this.until - now()))
  }

  get isOver(): boolean {
    return this.signal?.aborted === true || now() >= this.until
  }

  check(): void {
    if (this.isOver) throw this.failure()
  }

  for(event: Promise<unknown>): Promise<unknown> {
    return within(event, { ms: this.leftMs, signal: this.signal, late: this.failure, aborted: this.failure })
  }

  private readonly failure = (): RingspunError => {
    const { name: lock, timeoutMs } = this
    return this.signal?.aborted
      ? new RingspunError('aborted', `the wait for lock ${describe(lock)} was aborted`, { lock })
      : new RingspunError('lock-timeout', `lock ${describe(lock)} was not acquired in ${timeoutMs} ms`, {
          lock,
        })
  }
}

/** The period in which one call owns a lock. */
class Tenure {
  private readonly core: ClusterCore
  private readonly lease: LockLease
  private readonly name: string
  private readonly ttl: Millis
  private readonly onLost: () => void
  private readonly working = new AbortController()
  private loss: RingspunError | undefined
  private isOver = false
  private renewalTimer: NodeJS.Timeout | undefined
  private expiryTimer: NodeJS.Timeout | undefined

  constructor(core: ClusterCore, lease: LockLease, name: string, ttl: Millis, onLost: () => void) {
    this.core = core
    this.lease = lease
    this.name = name
    this.ttl = ttl
    this.onLost = onLost
  }

  async run<R>(work: (lock: HeldLock) => R | Promise<R>, signal: AbortSignal | undefined): Promise<R> {
    const { lease, working } = this
    if (signal?.aborted) working.abort(signal.reason)
    const stopForwarding = onAbort(signal, () => working.abort(signal?.reason))
    const unsubscribe = this.core.atClose(() => this.lose('the cluster was closed'))
    this.schedule(this.ttl / 3)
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

  private schedule(renewInMs: Millis): void {
    const safeMs = this.lease.validUntil - safetyShare * this.ttl - now()
    clearTimeout(this.expiryTimer)
    this.expiryTimer = setTimeout(() => this.lose('it was not renewed in time'), Math.max(0, safeMs))
    this.renewalTimer = setTimeout(() => void this.renew(), Math.max(0, Math.min(renewInMs, safeMs / 2)))
  }

  private async renew(): Promise<void> {
    const { lease, ttl } = this
    try {
      const isRenewed = await lease.renew({ timeout: Math.ceil(ttl / 3) }).catch(ifTemporary(undefined))
      if (isRenewed === false) this.lose('it has expired or was deleted')
      if (!this.isOver) this.schedule(isRenewed ? ttl / 3 : pollMsMax)
    } catch (error) {
      this.lose('it could not be renewed', error)
    }
  }

  private lose(why: string, cause?: unknown): void {
    if (this.isOver) return
    this.stop()
    this.loss = lockLost(this.name, why, cause)
    this.working.abort(this.loss)
    this.onLost()
  }

  private stop(): void {
    this.isOver = true
    clearTimeout(this.renewalTimer)
    clearTimeout(this.expiryTimer)
  }
}

function lockLost(lock: string, why: string, cause?: unknown): RingspunError {
  return new RingspunError('lock-lost', `lock ${describe(lock)} was lost: ${why}`, { lock }, cause)
}

/** Never fails: a lock that cannot be released expires. A renewal in flight may force a second attempt. */
async function release(lease: LockLease): Promise<void> {
  const until = now() + releaseMsMax
  while (now() < until) {
    try {
      return await lease.release({ timeout: Math.max(1, Math.ceil(until - now())) })
    } catch (error) {
      if (!isRetryable(error)) return
      await sleep(pollMsMax)
    }
  }
}

function isRetryable(error: unknown): boolean {
  return isTemporary(error) || (error as Partial<RingspunError>).code === 'condition-failed'
}

/** Returns an error handler that turns a lost race or a temporary failure into `result`. */
function ifTemporary<R>(result: R): (error: unknown) => R {
  return (error) => {
    if (isRetryable(error)) return result
    throw error
  }
}

function sleep(ms: Millis): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms))
}
