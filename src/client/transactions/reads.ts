// Runs the reads that must see each transaction whole or not at all, with the call's timeout and signal.

import { onAbort } from '../../base/abort.js'
import { RingspunError } from '../../base/errors.js'
import type { Key, Millis } from '../../base/units.js'
import { now } from '../../runtime/threads/clock.js'
import { within } from '../../runtime/threads/within.js'
import type { BatchRead } from '../../transactions/batch-read.js'
import { type ReadView, readIsolated } from '../../transactions/isolated-read.js'
import type { Snapshot } from '../../transactions/snapshot.js'
import { lostSnapshot } from '../../transactions/snapshot-registration.js'
import type { Versions } from '../../transactions/transaction.js'
import { currentView, plainView } from '../../transactions/view.js'
import type { Bucket, RequestOptions } from '../api/api.js'
import { timeoutOf } from '../arguments/option-checks.js'
import type { ClusterCore } from '../cluster/core.js'
import { pace } from '../requests/pace.js'
import { transactionsOf } from './ports.js'

type Isolated = Pick<Bucket<unknown>, 'name' | 'properties'>

/** Runs one step of a loop. All steps of the loop see the same transactions. `read` may run twice. */
export type LoopStep = <R>(read: (view: ReadView) => Promise<R>) => Promise<R>

/** How long a loop waits for the thread's own last transactions, so that it can find its bucket quiet. */
const unlockingMsMax: Millis = 100
/** Opening a snapshot reports its own timeout, unless the holder process hangs. */
const hungAfterMs: Millis = 500

/** Runs a read that can be repeated (transactions/isolated-read.ts). */
export function withIsolation<R>(
  core: ClusterCore,
  bucket: Isolated,
  waits: RequestOptions,
  read: (view: ReadView) => Promise<R>,
  isConsistent: () => boolean = () => false,
): Promise<R> {
  const { name, properties } = bucket
  if (properties.exact !== true) {
    // The bucket may be converted during the read, and then have its first transaction.
    return read(plainView).then((result) =>
      bucket.properties.exact ? withIsolation(core, bucket, waits, read, isConsistent) : result,
    )
  }
  const open = () => openSnapshot(core, name, waits)
  return readIsolated(core.activity, name, open, { read: abortable(core, read, waits), isConsistent })
}

/** Runs a loop, which cannot take back what it has yielded, and therefore needs a snapshot from the start. */
export async function* isolatedLoop<P>(
  core: ClusterCore,
  bucket: Isolated,
  waits: RequestOptions,
  loop: (step: LoopStep) => AsyncGenerator<P>,
): AsyncGenerator<P> {
  const { name, properties } = bucket
  if (properties.exact !== true) return yield* loop(plainStep(core, bucket))
  const snapshot = await openSnapshot(core, name, waits)
  try {
    yield* loop((read) => snapshot.step(name, abortable(core, read, waits)))
  } finally {
    snapshot.close()
  }
}

/** A loop over an ordinary bucket has no snapshot, so it fails once the bucket has had a transaction. */
function plainStep(core: ClusterCore, bucket: Isolated): LoopStep {
  const { isOutdated } = currentView(core.activity, bucket.name)
  return async (read) => {
    const result = await read(plainView)
    if (!bucket.properties.exact || !isOutdated()) return result
    throw lostSnapshot(`bucket ${bucket.name} became exact during the loop`)
  }
}

/** The requests that handle locks and images take no signal. */
function abortable<R>(
  core: ClusterCore,
  read: (view: ReadView) => Promise<R>,
  waits: RequestOptions,
): typeof read {
  const failed = (error: unknown): never => {
    // An abort or a close ends the snapshot, which would otherwise be reported as the cause.
    core.current.requests.check(waits.signal)
    throw error
  }
  return (view) => (view.mayHaveLocks ? unlessAborted(read(view), waits).catch(failed) : read(view))
}

/** Reads keys of one bucket that may contain locks. `texts` may repeat a key. */
export async function readLockable(
  core: ClusterCore,
  prefix: string,
  texts: readonly string[],
  batch: BatchRead,
  view: ReadView,
): Promise<Versions> {
  core.current.requests.check(undefined)
  const distinct = [...new Set(texts)]
  const keys = distinct.map((text) => (prefix + text) as Key)
  const versions = await batch.pass(keys, view).catch(asReadFailure)
  const byText = new Map(distinct.map((text, at) => [text, versions[at]]))
  return pace.resolve(texts.map((text) => byText.get(text)))
}

/** A read may write to unlock a key, but it never has an effect on the values. */
function asReadFailure(error: unknown): never {
  if (!(error instanceof RingspunError) || error.outcome === 'refused') throw error
  throw new RingspunError('expired', `the keys could not be read together: ${error.message}`, {}, error)
}

/**
 * Opens a snapshot of one bucket, or of all. The caller must close it. The signal and the end of the cluster
 * object close it too, even while a loop is suspended.
 */
export async function openSnapshot(
  core: ClusterCore,
  bucket: string | undefined,
  waits: RequestOptions,
): Promise<Snapshot> {
  core.current.requests.check(waits.signal)
  const { snapshots, unlocking, running } = transactionsOf(core)
  if (running === 0 && unlocking.size > 0) await within(Promise.all(unlocking), { ms: unlockingMsMax })
  const opening = snapshots.open(bucket, timeoutOf(waits, core.current))
  const late = () => new RingspunError('expired', 'the holder process did not open a snapshot in time')
  try {
    const snapshot = await within(unlessAborted(opening, waits), {
      ms: timeoutOf(waits, core.current) + hungAfterMs,
      late,
    })
    core.current.requests.check(waits.signal)
    const close = () => snapshot.close()
    const subscriptions = [onAbort(waits.signal, close), core.atClose(close)]
    snapshot.onClose = () => {
      for (const unsubscribe of subscriptions) unsubscribe()
    }
    return snapshot
  } catch (error) {
    opening.then((snapshot) => snapshot.close()).catch(() => {})
    throw error
  }
}

/** Brings the indexes of a bucket up to date with the transactions that have committed. */
export function completeCommitted(
  core: ClusterCore,
  prefix: string,
  waits: RequestOptions,
): Promise<unknown> {
  core.current.requests.check(waits.signal)
  return transactionsOf(core).resolver.completeCommitted(prefix, now() + timeoutOf(waits, core.current))
}

function unlessAborted<R>(read: Promise<R>, { signal }: RequestOptions): Promise<R> {
  const aborted = () => new RingspunError('aborted', 'the signal was aborted during the read')
  return within(read, { signal, aborted })
}
