// The public types of `cluster.lock`.

import type { Millis } from '../../base/units.js'

/** Options for `lock`. */
export interface LockOptions {
  /**
   * How long the lock outlasts an owner that has died or hangs, in milliseconds, from 100 to one day. It does
   * not limit the work, because the lock is renewed three times in each period.
   * @defaultValue 10000, or 30000 with `home: 'all'`
   */
  readonly ttl?: Millis | undefined
  /**
   * How long to wait for another owner to release the lock, in milliseconds. With 0, the call tries once. It
   * does not limit the work.
   * @defaultValue 5000, or the cluster's `timeout`
   */
  readonly timeout?: Millis | undefined
  /** Ends the wait for the lock. Once the work has started, it aborts the work's signal instead. */
  readonly signal?: AbortSignal | undefined
  /**
   * With `'all'`, the lock has one owner among all hosts that share the cluster's home, and cannot be
   * acquired while the home is down. With `'none'`, it covers only this host. The two are separate locks,
   * even if they have the same name.
   * @defaultValue 'none'
   */
  readonly home?: 'all' | 'none' | undefined
}

/** The argument of the function that runs under a lock. */
export interface HeldLock {
  /** Aborted with `lock-lost` as soon as the lock may have passed to another owner. */
  readonly signal: AbortSignal
  /**
   * The fencing token: a safe integer that is greater than the token of every earlier owner of this lock. A
   * resource that remembers the greatest token it has seen can reject a former owner that was paused.
   */
  readonly token: number
}

/** The locking method of a cluster. */
export interface Locking {
  /**
   * Runs `work` while no other thread or process holds the lock with this name, and returns its result. Fails
   * with `lock-timeout` if the lock stays taken, and with `lock-lost` if it was lost before `work` returned.
   * Locks are not reentrant.
   * @example await cluster.lock('invoices', ({ signal, token }) => sendInvoices({ signal, token }))
   */
  lock<R>(name: string, work: (lock: HeldLock) => R | Promise<R>, options?: LockOptions): Promise<R>
}
