// Implements `cluster.lock`: it waits for the lease (acquisition.ts), renews it while the work runs
// (tenure.ts), and releases it.
//
// Invariant: however a call ends, its release is retried until it succeeds, the lease has expired, or the
// cluster has closed.

import { isTemporary, RingspunError } from '../../base/errors.js'
import { limits } from '../../base/limits.js'
import { retry } from '../../base/retry.js'
import type { Millis } from '../../base/units.js'
import { clearTimeout, now, setTimeout, threadClock } from '../../runtime/threads/clock.js'
import { within } from '../../runtime/threads/within.js'
import { KeyedMutex } from '../../transactions/keyed-mutex.js'
import { describe, keyText } from '../arguments/keys.js'
import {
  callable,
  checkOptions,
  integer,
  oneOf,
  requestShape,
  timeoutOf,
} from '../arguments/option-checks.js'
import { warnOfHostScope } from '../bus/host-scope.js'
import type { ClusterCore } from '../cluster/core.js'
import { transactionsOf } from '../transactions/ports.js'
import { Acquisition } from './acquisition.js'
import type { HeldLock, LockOptions } from './api.js'
import { allHosts, isRetryableStep, LockLease, type LockScope, thisHost } from './lease.js'
import { lockLost, Tenure } from './tenure.js'

const lockShape = {
  ...requestShape,
  timeout: integer(0, limits.timeoutMsMax),
  ttl: integer(100, 86_400_000),
  home: oneOf('all', 'none'),
}
/** How long a call waits for its release, which then continues in the background. */
const releaseMsMax: Millis = 2_000
/** How long `close` waits for aborted work to return. The work may itself be waiting for `close`. */
const closeMsMax: Millis = 3_000

export class Locks {
  private readonly waiters = new KeyedMutex()
  /** The claims of calls that have ended, but whose release has not. */
  private readonly abandoned = new Set<string>()

  constructor(
    private readonly core: ClusterCore,
    private readonly openBucket: (scope: LockScope) => void,
  ) {}

  async run<R>(name: string, work: (lock: HeldLock) => R | Promise<R>, options: LockOptions): Promise<R> {
    const { core, abandoned } = this
    if (typeof name !== 'string')
      throw new RingspunError('key-invalid', `the name of a lock must be a string, got ${describe(name)}`)
    keyText(name)
    callable()('work', work)
    checkOptions(options, lockShape, 'lock')
    const scope = options.home === 'all' ? allHosts : thisHost
    if (scope === allHosts && core.current.home === undefined) {
      const reason = `lock ${describe(name)} cannot cover all hosts, because the cluster has no home: set the home option of Cluster.open`
      throw new RingspunError('option-invalid', reason, { option: 'home' })
    }
    const { ttl = scope.ttlDefault, signal } = options
    const timeoutDefault = timeoutOf({ signal }, core.current)
    const refusal = core.current.requests.admit(undefined, signal)
    if (refusal !== undefined) return refusal
    if (options.home === undefined) warnOfHostScope(core, 'lock', name)
    this.openBucket(scope)
    const lease = new LockLease(transactionsOf(core).keys, name, ttl, scope)
    const ticket = this.waiters.join([`${scope.bucket}\0${name}`])
    const allowClose = this.delayClose()
    let tenure: Tenure | undefined
    let result: R
    try {
      await new Acquisition(core, lease, abandoned, options.timeout ?? timeoutDefault).run(
        ticket.ready,
        signal,
      )
      // A lost lock is free for the next waiter, even if the work never returns.
      tenure = new Tenure(core, lease, ticket.leave)
      result = await tenure.run(work, signal)
    } finally {
      const released = release(core, lease).then(allowClose)
      if (tenure !== undefined) await within(released, { ms: releaseMsMax })
      abandoned.add(lease.claim)
      void released.then(() => abandoned.delete(lease.claim))
      ticket.leave()
    }
    // The key may have been deleted since the last renewal, which only the release can notice.
    if (lease.wasRevoked) throw lockLost(name, 'it has expired or was deleted')
    return result
  }

  /** Makes `close` wait until the returned function is called, for at most `closeMsMax`. */
  private delayClose(): () => void {
    let allow = () => {}
    let timer: NodeJS.Timeout | undefined
    // An earlier delay would also hold up the other handles of this thread.
    const unsubscribe = this.core.atClose(() => {
      allow = this.core.current.requests.delayClose()
      timer = setTimeout(allow, closeMsMax)
    })
    return () => {
      clearTimeout(timer)
      unsubscribe()
      allow()
    }
  }
}

/** Never fails: a lock that cannot be released expires. */
function release(core: ClusterCore, lease: LockLease): Promise<void> {
  // A cluster that is closing does not wait for a catch-up.
  const isRetryable = (error: unknown) =>
    core.current.requests.refuses(undefined) ? isTemporary(error) : isRetryableStep(error)
  return retry(threadClock, { deadline: now() + lease.ttl, isRetryable }, () => lease.release()).catch(
    () => {},
  )
}
