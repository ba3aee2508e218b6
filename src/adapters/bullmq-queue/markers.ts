// Deduplication markers. A marker names the job that currently holds a deduplication id.
//
// Invariant: a marker suppresses other jobs only while its job exists, or after it has recorded that its job
// finished. A marker without either is stale (deduplication.ts).

import type { Millis } from '../../base/units.js'
import type { JobQueue } from './queue.js'
import { type JobFields, keyOf, type StoredJob } from './records.js'

export interface Marker {
  /** Absent in older records, as is `holder`. */
  readonly queue?: string
  readonly jobId: string
  /** The `born` of the job. */
  readonly holder?: string | undefined
  /** When the `ttl` expires, or 0 if the marker lasts as long as its job. */
  readonly until: Millis
  /** The period for which `until` was set. Absent in older records. */
  readonly ttl?: Millis | undefined
  /** The job has finished, and the marker only waits for its `ttl`. */
  readonly isEnded?: boolean
  /** The job to add when the current one finishes (`keepLastIfActive`). */
  readonly next?: JobFields | undefined
  /** Identifies the write that stored `next`, and names its receipt. Absent in older records. */
  readonly nextToken?: string | undefined
  /**
   * A copy of a job that took over from an accepted job. A backup can miss both the old job and the new one,
   * but it always contains the marker.
   */
  readonly copy?: JobFields | undefined
}

export const markerKey = (queue: JobQueue, id: string) => keyOf('once', queue.name, id)

export function isInForce(marker: Marker | undefined): marker is Marker {
  return marker !== undefined && (marker.until === 0 || marker.until > Date.now())
}

export function namesJob({ jobId, holder }: Marker, { job, born }: StoredJob): boolean {
  return jobId === job.id && (holder ?? born) === born
}

const receiptKey = (queue: JobQueue, token: string) => keyOf('receipt', queue.name, token)

/**
 * Records that the marker has held its `next` job. This must precede adding that job, because its producer
 * may have missed the acknowledgement. The receipt is a tombstone, so it expires after a minute.
 */
export async function writeReceipt(queue: JobQueue, { nextToken }: Marker): Promise<void> {
  if (nextToken !== undefined) await queue.store.swap(receiptKey(queue, nextToken), '', undefined)
}

/**
 * Whether a write of `next` took effect although its retry found another version. If this returns false, the
 * job was never stored or has been discarded, so adding it again cannot make it run twice.
 */
export async function wasHeldBack(queue: JobQueue, id: string, token: string): Promise<boolean> {
  // The marker is read first, because the receipt is written before the job leaves the marker.
  const { value: marker } = await queue.store.inspect<Marker>(markerKey(queue, id))
  return marker?.nextToken === token || (await queue.store.inspect(receiptKey(queue, token))).version !== ''
}

/** Removes the marker of a job that is being removed. */
export async function removeMarkerOf(queue: JobQueue, stored: StoredJob): Promise<void> {
  const id = stored.job.opts.deduplication?.id
  if (id) await queue.store.remove<Marker>(markerKey(queue, id), (marker) => namesJob(marker, stored))
}

/** Lifts a marker at the user's request, optionally only if it names `jobId`. Returns 1 if there was one. */
export async function liftMarker(queue: JobQueue, id: string, jobId?: string): Promise<number> {
  const key = markerKey(queue, id)
  for (;;) {
    const { value: marker, version } = await queue.store.inspect<Marker>(key)
    if (!isInForce(marker) || (jobId !== undefined && marker.jobId !== jobId)) return 0
    // An accepted job that waits in the marker must still run.
    if (await queue.store.swap(key, version, marker.next && { ...marker, until: 1 })) return 1
  }
}
