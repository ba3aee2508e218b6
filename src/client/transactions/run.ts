// Runs the transaction protocol for a call of the application, with this thread's admission limit and the
// call's timeout and signal.

import { isTemporary, RingspunError } from '../../base/errors.js'
import { limits } from '../../base/limits.js'
import type { Key } from '../../base/units.js'
import { now } from '../../runtime/threads/clock.js'
import { within } from '../../runtime/threads/within.js'
import { readBatch } from '../../transactions/batch-read.js'
import type { Snapshot } from '../../transactions/snapshots.js'
import {
  Transaction,
  type TransactionCall,
  type TransactionOutcome,
  type Versions,
} from '../../transactions/transaction.js'
import type { RequestOptions } from '../api.js'
import type { ClusterCore } from '../core.js'
import { timeoutOf } from '../option-checks.js'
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

/**
 * Reads keys of one bucket, and sees each transaction whole or not at all. `texts` must not be empty, and may
 * repeat a key.
 */
export async function readTogether(
  core: ClusterCore,
  { prefix }: { readonly prefix: string },
  texts: readonly string[],
  waits: RequestOptions,
): Promise<Versions> {
  core.requests.check(waits.signal)
  const distinct = [...new Set(texts)]
  const keys = distinct.map((text) => (prefix + text) as Key)
  const reading = readBatch(transactionsOf(core), keys, timeoutOf(waits)).catch(asReadFailure)
  const versions = await within(reading, { signal: waits.signal, aborted: abortedRead })
  const byText = new Map(distinct.map((text, at) => [text, versions[at]]))
  return core.pace.resolve(texts.map((text) => byText.get(text)))
}

/** A read may write to unlock a key or to register a snapshot, but it never has an effect on the values. */
function asReadFailure(error: unknown): never {
  if (!(error instanceof RingspunError) || error.outcome === 'refused') throw error
  throw new RingspunError('expired', `the keys could not be read together: ${error.message}`, {}, error)
}

/** Opens a snapshot for a listing or a backup. The caller must close it. */
export async function openSnapshot(core: ClusterCore, waits: RequestOptions): Promise<Snapshot> {
  core.requests.check(waits.signal)
  const opening = transactionsOf(core).snapshots.open(timeoutOf(waits))
  try {
    return await within(opening, { signal: waits.signal, aborted: abortedRead })
  } catch (error) {
    opening.then((snapshot) => snapshot.close()).catch(() => {})
    if (!isTemporary(error)) throw error
    const reason = `a bucket with transactions is read from a snapshot, and none could be opened: ${error.message}`
    throw new RingspunError(error.code === 'overloaded' ? error.code : 'unavailable', reason, {}, error)
  }
}

/** Brings the indexes of a bucket up to date with the transactions that have committed. */
export function completeCommitted(core: ClusterCore, prefix: string, waits: RequestOptions): Promise<void> {
  core.requests.check(waits.signal)
  const completed = transactionsOf(core).resolver.completeCommitted(prefix, now() + timeoutOf(waits))
  return within(completed, { signal: waits.signal, aborted: abortedRead })
}

function abortedRead(): RingspunError {
  return new RingspunError('aborted', 'the signal was aborted during the read')
}
