// Runs the transaction protocol for a call of the application, with this thread's admission limit and the
// call's timeout and signal.

import { RingspunError } from '../../base/errors.js'
import { limits } from '../../base/limits.js'
import { within } from '../../runtime/threads/within.js'
import { Transaction, type TransactionCall, type TransactionOutcome } from '../../transactions/transaction.js'
import type { ClusterCore } from '../core.js'
import { transactionsOf } from './ports.js'

export async function runTransaction(
  core: ClusterCore,
  call: TransactionCall,
  signal: AbortSignal | undefined,
): Promise<TransactionOutcome> {
  const shared = transactionsOf(core)
  const refusal = core.requests.admit(undefined, signal)
  if (refusal !== undefined) return refusal
  const limit = limits.requestsInFlightMax
  if (shared.running >= limit) {
    await core.pace.yield()
    throw new RingspunError('overloaded', `this thread has ${limit} open transactions, which is the limit`, {
      limit,
    })
  }
  const transaction = new Transaction(shared, call)
  const aborted = () =>
    transaction.cancel()
      ? new RingspunError('aborted', 'the signal was aborted before the transaction committed (no effect)')
      : new RingspunError('aborted-in-flight', 'the signal was aborted while the transaction was committing')
  const outcome = await (signal ? within(transaction.run(), { signal, aborted }) : transaction.run())
  // A transaction that only reads shared memory never waits, and a loop of them would block the event loop.
  return outcome.result === 'committed' ? outcome : core.pace.resolve(outcome)
}
