// Runs the transaction protocol for a call of the application, with this thread's admission limit and the
// call's timeout and signal. A graceful shutdown waits for the transaction.

import { RingspunError } from '../../base/errors.js'
import type { Key, Millis } from '../../base/units.js'
import { clearTimeout, now, setTimeout } from '../../runtime/threads/clock.js'
import { within } from '../../runtime/threads/within.js'
import {
  Transaction,
  type TransactionCall,
  type TransactionOutcome,
  type Versions,
} from '../../transactions/transaction.js'
import type { ClusterCore } from '../cluster/core.js'
import { blamingPause } from '../requests/failure.js'
import { pace } from '../requests/pace.js'
import { hasRoom, refusedLater, tooManyRequests } from '../requests/refusals.js'
import type { CallDeadline } from '../requests/window/deadline.js'
import { TransactionAdmission } from './admission.js'
import { transactionsOf } from './ports.js'

export type ClientTransaction = Omit<TransactionCall, 'deadline' | 'admission'> & {
  readonly deadline: CallDeadline
}

export async function runTransaction(
  core: ClusterCore,
  call: ClientTransaction,
  signal: AbortSignal | undefined,
): Promise<TransactionOutcome> {
  const shared = transactionsOf(core)
  const refusal = core.current.requests.admit(undefined, signal)
  if (refusal !== undefined) return refusal
  const keys = call.keys()
  if (!hasRoom(shared.running, shared.mutex.longestQueue(keys))) {
    core.current.meter.countShed()
    return refusedLater(tooManyRequests(shared.running, 'transactions'))
  }
  const delay = new CloseDelay(core)
  const admission = new TransactionAdmission(core, keys, call.deadline)
  const transaction = new Transaction(shared, new RunningCall(admission, call, delay))
  const running = transaction.run().then(
    (outcome) => {
      delay.end()
      call.deadline.end(true)
      return outcome
    },
    (error: unknown) => {
      delay.end()
      // An exception of the application's function is a result too.
      call.deadline.end(!(error instanceof RingspunError))
      throw error instanceof RingspunError ? blamingPause(error, call.deadline) : error
    },
  )
  const aborted = () =>
    transaction.cancel()
      ? new RingspunError('aborted', 'the signal was aborted before the transaction committed (no effect)')
      : new RingspunError('aborted-in-flight', 'the signal was aborted while the transaction was committing')
  const outcome = await (signal ? within(running, { signal, aborted }) : running)
  // A transaction that only reads shared memory never waits, and a loop of them would block the event loop.
  return outcome.result === 'committed' ? outcome : pace.resolve(outcome)
}

/** Connects a transaction to its deadline and to the thread's window for calls. */
class RunningCall implements TransactionCall {
  readonly keys: TransactionCall['keys']
  readonly checkBuckets: TransactionCall['checkBuckets']
  readonly id: TransactionCall['id']
  readonly note: TransactionCall['note']

  constructor(
    readonly admission: TransactionAdmission,
    private readonly call: ClientTransaction,
    private readonly delay: CloseDelay,
  ) {
    this.keys = call.keys
    this.checkBuckets = call.checkBuckets
    this.id = call.id
    this.note = call.note
  }

  get deadline(): Millis {
    return this.call.deadline.endsAt(now())
  }

  change(versions: Versions, keys: readonly Key[]): ReturnType<TransactionCall['change']> {
    const returned = this.call.change(versions, keys)
    if (!(returned instanceof Promise)) return returned
    this.call.deadline.duringFunction(returned)
    return this.delay.awaitFunction(this.admission.ticket.awaitFunction(returned))
  }
}

/** How long a shutdown waits for the application's function, which may itself be waiting for the shutdown. */
const functionMsMax: Millis = 1_000

/** Makes `close` wait for one transaction, except while its function is taking a long time. */
class CloseDelay {
  private release: () => void
  private hasEnded = false
  private timer: ReturnType<typeof setTimeout> | undefined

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
    this.timer = timer
    const result = await returned.finally(() => clearTimeout(timer))
    if (isLate && !this.hasEnded) {
      this.core.current.requests.check(undefined)
      this.release = this.core.current.requests.delayClose()
    }
    return result
  }

  /** A transaction that has timed out ends before its function does. */
  end(): void {
    clearTimeout(this.timer)
    this.hasEnded = true
    this.release()
  }
}
