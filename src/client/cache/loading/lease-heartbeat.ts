// Keeps a thread whose event loop has stopped, such as a pool's worker between tasks, from delaying the loads
// of other threads. The holder of a lease renews it, and a thread with waiting calls revokes a stalled one.
//
// Invariant: a load that has waited for another one is not revoked while calls wait for it. Loaders that
// block their threads therefore cannot take a lease from each other forever.

import { onAbort } from '../../../base/abort.js'
import type { Millis, NodeId } from '../../../base/units.js'
import { clearInterval, setInterval } from '../../../runtime/threads/clock.js'
import { type Lease, Leases } from '../../../runtime/threads/leases.js'
import type { CacheTables } from '../thread/tables.js'

const heartbeatMs: Millis = 250
/** A lease is stalled after this long without a renewal, if no call in its own thread waits for the load. */
export const backgroundStallMs: Millis = 1_000
/** A thread with a waiting call is more likely to be computing than idle. */
export const foregroundStallMs: Millis = 5_000
/** While a load stores its result, a `set` or `delete` of its key waits this long for a renewal. */
export const storingStallMs: Millis = 600

/** How long after the load's timeout another thread may take over the lease. */
export const overdueMs: Millis = 500

export type LeaseEnd = 'ended' | 'stalled' | 'stuck'

type AnyLeases = CacheTables['leases']

/**
 * Renews a lease until the timer is cleared. `allowanceMs` is the part of `stallMs` that a batch has added.
 */
export function startHeartbeat(
  leases: AnyLeases,
  lease: Lease,
  load: { stallMs(): Millis },
  allowanceMs: Millis,
): NodeJS.Timeout {
  const everyMs = heartbeatMs + Math.floor(allowanceMs / 4)
  return setInterval(() => leases.renew(lease, load.stallMs()), everyMs).unref()
}

/**
 * Waits for the lease of another thread, and revokes it if it stalls while `isNeeded` is true. Resolves to
 * 'stalled' if its thread has stopped while storing, and to 'stuck' if its write is waiting for `node`.
 */
export async function outwaitLease(
  tables: CacheTables,
  lease: Lease,
  node: NodeId,
  signal: AbortSignal,
  isNeeded: () => boolean,
): Promise<LeaseEnd> {
  signal.throwIfAborted()
  const { leases, breaker } = tables
  const wait = new AbortController()
  const check = async () => {
    // A running loader may outlast the outage. A socket client cannot tell whether it is still running.
    const isStuck =
      leases instanceof Leases
        ? leases.isStoring(lease) && (breaker.isOpen(node) || tables.isSlow(node))
        : breaker.isOpen(node)
    if (isStuck) wait.abort('stuck')
    else if (isNeeded() && (await leases.revokeIfStalled(lease))) wait.abort('stalled')
  }
  const unsubscribe = onAbort(signal, () => wait.abort())
  const timer = setInterval(check, heartbeatMs)
  // The call that has started the load has not joined it yet.
  void Promise.resolve().then(check)
  // Between holders, the other thread cannot store its result.
  const unwatch = breaker.watch(node, () => tables.isDetached && wait.abort('stuck'))
  await leases.wait(lease, wait.signal)
  unwatch()
  clearInterval(timer)
  unsubscribe()
  signal.throwIfAborted()
  return wait.signal.aborted ? wait.signal.reason : 'ended'
}
