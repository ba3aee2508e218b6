// Runs the reads that must see each transaction whole or not at all, with the call's timeout and signal.

import { onAbort } from '../../base/abort.js'
import { isTemporary, RingspunError } from '../../base/errors.js'
import type { Key } from '../../base/units.js'
import { now } from '../../runtime/threads/clock.js'
import { within } from '../../runtime/threads/within.js'
import { readBatch } from '../../transactions/batch-read.js'
import type { PlainLoop } from '../../transactions/early-snapshots.js'
import { type ReadView, readIsolated } from '../../transactions/isolated-read.js'
import type { Snapshot } from '../../transactions/snapshot.js'
import type { Versions } from '../../transactions/transaction.js'
import type { BucketProperties, RequestOptions } from '../api.js'
import type { ClusterCore } from '../core.js'
import { timeoutOf } from '../option-checks.js'
import { transactionsOf } from './ports.js'

/** The view of a bucket without transactions. */
export const plainView: ReadView = { snapshot: undefined, isOutdated: () => false }

/** Runs a read of several steps. It may run more than once (transactions/isolated-read.ts). */
export function withIsolation<R>(
  core: ClusterCore,
  { name, properties }: { readonly name: string; readonly properties: BucketProperties },
  waits: RequestOptions,
  read: (view: ReadView) => Promise<R>,
): Promise<R> {
  if (properties.exact !== true) return read(plainView)
  const reading = readIsolated(transactionsOf(core).ports, name, () => openSnapshot(core, waits), read)
  return core.transactional.has(name) ? unlessAborted(reading, waits) : reading
}

/** Registers a loop over a bucket that has not had a transaction (transactions/early-snapshots.ts). */
export function startPlainLoop(core: ClusterCore, bucket: string): PlainLoop {
  return transactionsOf(core).earlySnapshots.startLoop(bucket)
}

/** A loop without a snapshot cannot continue, because it could show half a transaction. */
export function firstTransactionError(bucket: string): RingspunError {
  const reason = `bucket ${bucket} had its first transaction during the iteration: start the iteration again`
  return new RingspunError('unavailable', reason, { bucket })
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
  snapshot?: Snapshot,
): Promise<Versions> {
  core.requests.check(waits.signal)
  const distinct = [...new Set(texts)]
  const keys = distinct.map((text) => (prefix + text) as Key)
  const reading = snapshot?.readKeys(keys) ?? readBatch(transactionsOf(core), keys, timeoutOf(waits))
  const versions = await unlessAborted(reading.catch(asReadFailure), waits)
  const byText = new Map(distinct.map((text, at) => [text, versions[at]]))
  return core.pace.resolve(texts.map((text) => byText.get(text)))
}

/** A read may write to unlock a key or to register a snapshot, but it never has an effect on the values. */
function asReadFailure(error: unknown): never {
  if (!(error instanceof RingspunError) || error.outcome === 'refused') throw error
  throw new RingspunError('expired', `the keys could not be read together: ${error.message}`, {}, error)
}

/** Opens a snapshot. The caller must close it. The signal closes it too, even while a loop is suspended. */
export async function openSnapshot(core: ClusterCore, waits: RequestOptions): Promise<Snapshot> {
  core.requests.check(waits.signal)
  const opening = transactionsOf(core).snapshots.open(timeoutOf(waits))
  try {
    const snapshot = await unlessAborted(opening, waits)
    snapshot.onClose = onAbort(waits.signal, () => void snapshot.close())
    return snapshot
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
  return unlessAborted(completed, waits)
}

export function unlessAborted<R>(read: Promise<R>, { signal }: RequestOptions): Promise<R> {
  const aborted = () => new RingspunError('aborted', 'the signal was aborted during the read')
  return within(read, { signal, aborted })
}
