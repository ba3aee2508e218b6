// Deduplication: while one job holds a deduplication id, other jobs with that id are dropped, replace it, or
// wait for it to finish.
//
// Invariant: a job is dropped only in favor of a job that has been published. A marker whose job is missing
// is retired first, and an accepted job that such a marker still holds is added again.

import type { JobJson } from 'bullmq'
import { isTooDistant } from './clock.js'
import { isInForce, type Marker, markerKey, namesJob, wasHeldBack, writeReceipt } from './markers.js'
import { newJob } from './new-job.js'
import type { JobQueue } from './queue.js'
import { delayed, isFinished, type JobFields, numberOf, type StoredJob } from './records.js'
import { commitStaged, replacing, type Show, staged } from './staging.js'
import { tombstoneMs } from './store.js'

type Options = NonNullable<JobJson['opts']['deduplication']>

interface Current {
  readonly marker: Marker | undefined
  readonly version: string
  /** The unfinished job that the marker names. */
  readonly holder?: StoredJob | undefined
}

/** Markers that hold a job have rank 1, so that recovery can list them. */
export const holdingJobs = { from: 1 }

function indexed(queue: JobQueue, marker: Marker, holdsJob = Boolean(marker.next ?? marker.copy)): object {
  return { ...marker, queue: queue.name, list: 'markers', rank: holdsJob ? 1 : 0, turn: 0 }
}

/** The bucket expires the marker of a finished job, but not while a retry could take the key for unused. */
function write(queue: JobQueue, id: string, version: string, marker: Marker | undefined): Promise<boolean> {
  const ttl = marker?.isEnded ? Math.max(marker.until - Date.now() + 1_000, tombstoneMs) : undefined
  return queue.store.swap(markerKey(queue, id), version, marker && indexed(queue, marker), ttl)
}

type Expiry = Pick<Marker, 'until' | 'ttl'>

const noExpiry: Expiry = { until: 0 }

function expiryOf(options: Options): Expiry {
  const ttl = numberOf(options.ttl)
  return ttl > 0 && !options.keepLastIfActive ? { until: Date.now() + ttl, ttl } : noExpiry
}

/** Reads a marker and verifies it against its job. */
export async function currentMarker(queue: JobQueue, id: string): Promise<Current> {
  const key = markerKey(queue, id)
  for (;;) {
    const { value: marker, version } = await queue.store.inspect<Marker>(key)
    if (marker?.ttl !== undefined && isTooDistant(marker.until, marker.ttl)) {
      await write(queue, id, version, { ...marker, until: Date.now() + marker.ttl })
      continue
    }
    if (marker === undefined || marker.isEnded) return { marker, version }
    const found = await queue.settledJob(marker.jobId)
    const isNamed =
      found && namesJob(marker, found) && String(found.job.opts.deduplication?.id).toWellFormed() === id
    const holder = isNamed ? found : undefined
    if (holder !== undefined && !isFinished(holder)) return { marker, version, holder }
    // The job may have finished since the marker was read. Staging its copy would then overwrite its
    // tombstone, from which a slow producer learns that the job was added.
    if (marker.copy !== undefined && (await queue.store.inspect(key)).version !== version) continue
    // Earlier versions did not record the end of a job in a marker with a `ttl`.
    const hasRun = holder !== undefined || (marker.holder === undefined && marker.until > 0)
    await retire(queue, id, marker, version, hasRun)
  }
}

/** Ends the marker of a job that has finished, and adds the job that waited for it. */
export async function endMarker(queue: JobQueue, stored: StoredJob): Promise<void> {
  const id = stored.job.opts.deduplication?.id
  while (id) {
    const { value: marker, version } = await queue.store.inspect<Marker>(markerKey(queue, id))
    if (marker === undefined || marker.isEnded || !namesJob(marker, stored)) return
    await retire(queue, id, marker, version, true)
  }
}

/** Makes one attempt to move a marker past a job that has finished or is missing. */
async function retire(
  queue: JobQueue,
  id: string,
  marker: Marker,
  version: string,
  hasRun: boolean,
): Promise<void> {
  await writeReceipt(queue, marker)
  const heir = marker.next ? { ...marker.next, timestamp: Date.now() } : hasRun ? undefined : marker.copy
  if (heir !== undefined && (await addHeir(queue, id, heir, marker.next ? noExpiry : marker, version))) return
  const { jobId, holder, until, ttl } = marker
  const remains = hasRun && until > Date.now()
  await write(queue, id, version, remains ? { jobId, holder, until, ttl, isEnded: true } : undefined)
}

/** Returns false if another job has the custom id of the heir, which makes the heir a duplicate. */
async function addHeir(
  queue: JobQueue,
  id: string,
  heir: JobFields,
  { until, ttl }: Expiry,
  version: string,
): Promise<boolean> {
  const key = markerKey(queue, id)
  for (let jobId = heir.id; ;) {
    const value = indexed(queue, { jobId, until, ttl }, true)
    const admission = { key, version, value, copies: 'job' } as const
    const stored = staged(queue, newJob(queue, { ...heir, id: jobId }), { admission })
    if (await queue.store.insert(queue.jobKey(jobId), stored, { isForRunningJob: true })) {
      await commitStaged(queue, stored)
      return true
    }
    // Usually another process is adding the same heir.
    const other = await queue.settledJob(jobId, ({ list }) => list === 'ending')
    if ((await queue.store.inspect(key)).version !== version) return true
    if (other !== undefined && heir.opts.jobId) return false
    if (other !== undefined) jobId = await queue.ids.takeInsteadOf(jobId)
  }
}

/**
 * Makes one attempt to add a job that has a deduplication id. Returns the id of the job that then holds the
 * deduplication id, or undefined after a lost race or if the job id is taken.
 */
export async function addDeduplicated(
  queue: JobQueue,
  job: StoredJob,
  show: Show,
): Promise<string | undefined> {
  const options = job.job.opts.deduplication as Options
  const id = String(options.id).toWellFormed()
  const current = await currentMarker(queue, id)
  const { version, holder } = current
  const marker = isInForce(current.marker) ? current.marker : undefined
  const replaced = marker && options.replace && holder?.list === 'delayed' ? holder : undefined
  if (marker !== undefined && replaced === undefined) {
    // The job id may be the holder's own, if an equal call has just added it.
    if (holder?.job.id === job.job.id) return undefined
    return (await drop(queue, id, job.job, { ...current, marker })) ? marker.jobId : undefined
  }
  const keepsExpiry = marker && expiryOf(options).until > 0 && !options.extend
  const { until, ttl } = keepsExpiry ? marker : expiryOf(options)
  const copies = options.replace || current.marker?.next ? ('job' as const) : undefined
  const value = indexed(queue, { jobId: job.job.id, until, ttl }, copies !== undefined)
  const admission = { key: markerKey(queue, id), version, value, copies }
  const stored = staged(queue, job, { admission, ...(replaced && { replaces: replacing(replaced) }) })
  const isAdded =
    (await queue.store.insert(queue.jobKey(job.job.id), stored)) && (await commitStaged(queue, stored, show))
  return isAdded ? job.job.id : undefined
}

/** Drops a job in favor of the marker's job. Returns false if the marker has changed meanwhile. */
async function drop(
  queue: JobQueue,
  id: string,
  job: JobFields,
  { marker, version, holder }: Current & { readonly marker: Marker },
): Promise<boolean> {
  const options = job.opts.deduplication as Options
  const isKept = options.keepLastIfActive && holder?.list === 'active'
  if (isKept && !(await holdBack(queue, id, job, marker, version))) return false
  if (!isKept && options.extend && numberOf(options.ttl) > 0 && !options.replace && !marker.next) {
    const { until, ttl } = expiryOf(options)
    if ((until > 0 || !marker.isEnded) && !(await write(queue, id, version, { ...marker, until, ttl })))
      return false
  }
  if (isKept || !options.replace)
    queue.emit('deduplicated', { jobId: marker.jobId, deduplicationId: id, deduplicatedJobId: job.id })
  if (options.reschedule && !options.replace && holder?.list === 'delayed')
    await reschedule(queue, holder, job)
  return true
}

/** Stores a job in the marker until the active job finishes. Returns false if the caller must start again. */
async function holdBack(
  queue: JobQueue,
  id: string,
  next: JobFields,
  marker: Marker,
  version: string,
): Promise<boolean> {
  const nextToken = queue.store.token()
  const holding = { ...marker, until: 0, next, nextToken, copy: undefined }
  return (await write(queue, id, version, holding)) || wasHeldBack(queue, id, nextToken)
}

async function reschedule(
  queue: JobQueue,
  holder: StoredJob,
  { delay = 0, timestamp }: JobFields,
): Promise<void> {
  const turn = queue.store.turn()
  const stored = await queue.store.change<StoredJob>(queue.jobKey(holder.job.id), (found) =>
    found?.born === holder.born && found.list === 'delayed'
      ? delayed({ ...found, job: { ...found.job, delay } }, turn, timestamp + Math.max(delay, 0))
      : undefined,
  )
  if (stored !== undefined) queue.announceMove(stored, 'delayed')
}

export async function deduplicationJobId(queue: JobQueue, id: string): Promise<string | null> {
  const { marker } = await currentMarker(queue, String(id).toWellFormed())
  return isInForce(marker) ? marker.jobId : null
}
