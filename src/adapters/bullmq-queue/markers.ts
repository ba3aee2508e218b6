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
  /** The job has finished, and the marker only waits for its `ttl`. */
  readonly isEnded?: boolean
  /** The job to add when the current one finishes (`keepLastIfActive`). */
  readonly next?: JobFields | undefined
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
