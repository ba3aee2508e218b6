// Runs the transaction protocol for a call of the application, with this thread's admission limit and the
// call's timeout and signal. A graceful shutdown waits for the transaction.

import { RingspunError } from '../../base/errors.js'
import { limits } from '../../base/limits.js'
import type { Millis } from '../../base/units.js'
import { clearTimeout, setTimeout } from '../../runtime/threads/clock.js'
import { within } from '../../runtime/threads/within.js'
import { Transaction, type TransactionCall, type TransactionOutcome } from '../../transactions/transaction.js'
import type { ClusterCore } from '../cluster/core.js'
import { pace } from '../requests/pace.js'
import { transactionsOf } from './ports.js'

export async function runTransaction(
  core: ClusterCore,
  call: TransactionCall,
  signal: AbortSignal | undefined,
): Promise<TransactionOutcome> {
  const shared = transactionsOf(core)
  const refusal = core.current.requests.admit(undefined, signal)
  if (refusal !== undefined) return refusal
  const limit = limits.requestsInFlightMax
  if (shared.running >= limit) {
    await pace.nextTurn()
    throw new RingspunError('overloaded', `this thread has ${limit} open transactions, which is the limit`, {
      limit,
    })
  }
  const delay = new CloseDelay(core)
  const transaction = new Transaction(shared, {
    ...call,
    change: (versions, keys) => {
      const returned = call.change(versions, keys)
      return returned instanceof Promise ? delay.awaitFunction(returned) : returned
    },
  })
  const running = transaction.run().finally(() => delay.end())
  const aborted = () =>
    transaction.cancel()
      ? new RingspunError('aborted', 'the signal was aborted before the transaction committed (no effect)')
      : new RingspunError('aborted-in-flight', 'the signal was aborted while the transaction was committing')
  const outcome = await (signal ? within(running, { signal, aborted }) : running)
  // A transaction that only reads shared memory never waits, and a loop of them would block the event loop.
  return outcome.result === 'committed' ? outcome : pace.resolve(outcome)
}

/** How long a shutdown waits for the application's function, which may itself be waiting for the shutdown. */
const functionMsMax: Millis = 1_000

/** Makes `close` wait for one transaction, except while its function is taking a long time. */
class CloseDelay {
  private release: () => void
  private hasEnded = false

  constructor(private readonly core: ClusterCore) {
    this.release = core.current.requests.delayClose()
  }

  /** Fails with `closed` if a shutdown has stopped waiting for the function. */
  async awaitFunction<R>(returned: Promise<R>): Promise<R> {
    let isLate = false
    const timer = setTimeout(() => {
      isLate = true
      this.release()
    }, functionMsMax)
    const result = await returned.finally(() => clearTimeout(timer))
    if (isLate && !this.hasEnded) {
      this.core.current.requests.check(undefined)
      this.release = this.core.current.requests.delayClose()
    }
    return result
  }

  end(): void {
    this.hasEnded = true
    this.release()
  }
}
