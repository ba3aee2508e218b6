// Adds a job whose addition involves other keys: a scheduler, a deduplication marker, a parent or a flow. The
// job is first staged in the list `adding`, where no worker takes it. One conditional write of another record
// then commits it, and the job is published or rolled back accordingly.
//
// Invariant: every process that finds a staged job reaches the same verdict, and publishing only changes an
// existing record. A slow or repeated step can therefore neither lose a job nor bring a finished one back.

import type { Millis } from '../../base/units.js'
import { familyOf, notifyParent, releaseIfDone } from './children.js'
import { isDue } from './clock.js'
import type { JobQueue } from './queue.js'
import { type Admission, isQueued, type Place, type Staging, type StoredJob } from './records.js'
import { removeJob } from './remove.js'

/** After this time, an uncommitted job is presumed to belong to a dead process, which never accepted it. */
export const abandonedMs: Millis = 5_000

/** Commits all jobs of a flow at once. Its `rank` is the end of the producer's lease. */
export interface FlowRecord extends Place {
  readonly queue: string
  readonly born: string
  readonly queues: readonly string[]
  readonly isCommitted?: boolean
  /** Absent in older records. */
  readonly leaseMs?: Millis
}

export function hasLeaseEnded({ rank, leaseMs = abandonedMs }: FlowRecord): boolean {
  return isDue(rank, leaseMs)
}

/** Receives a job that has become visible. */
export type Show = (queue: JobQueue, stored: StoredJob) => void

export function staged(
  queue: JobQueue,
  stored: StoredJob,
  steps: Omit<Staging, 'token' | 'place'>,
): StoredJob {
  const { list, rank, turn } = stored
  const staging = { ...steps, token: queue.store.token(), place: { list, rank, turn } }
  return { ...stored, list: 'adding', rank: Date.now(), staging }
}

export function replacing({ job, born }: StoredJob): NonNullable<Staging['replaces']> {
  return { id: job.id, born, attemptsStarted: job.attemptsStarted ?? 0 }
}

/** Emits the events of a new job and notifies workers. */
export function showAdded(queue: JobQueue, stored: StoredJob): void {
  const { id: jobId, name } = stored.job
  queue.emit('added', { jobId, name })
  if (stored.list === 'delayed') queue.emit('delayed', { jobId, delay: stored.rank })
  else queue.emit(stored.list === 'waiting-children' ? stored.list : 'waiting', { jobId })
  if (stored.list !== 'waiting-children') queue.announce(stored)
}

/** Returns false if the job belongs to a flow that is still being added. */
export async function completeAddition(queue: JobQueue, stored: StoredJob, show?: Show): Promise<boolean> {
  const { admission, flow, replaces } = stored.staging as Staging
  let isCommitted: boolean | undefined = true
  if (flow !== undefined) isCommitted = await flowVerdict(queue, flow)
  if (admission !== undefined) isCommitted = await admit(queue, stored, admission, show === undefined)
  if (isCommitted === undefined) return false
  if (!isCommitted) {
    await rollBack(queue, stored)
    return true
  }
  if (replaces !== undefined) await removeReplaced(queue, stored, replaces)
  await notifyParent(queue, stored)
  const published = await publish(queue, stored, show)
  if (published?.list === 'waiting-children') await releaseIfDone(familyOf(queue, published))
  return true
}

/** Completes the addition of a job that the caller staged. Returns false if the caller must start again. */
export async function commitStaged(
  queue: JobQueue,
  stored: StoredJob,
  show: Show = showAdded,
): Promise<boolean> {
  let isPublished = false
  await completeAddition(queue, stored, (_queue, published) => {
    isPublished = true
    show(queue, published)
  })
  if (isPublished) return true
  // Another process has decided.
  const { id } = stored.job
  const now = await queue.settledJob(id, ({ born }) => born !== stored.born)
  return now?.born === stored.born || queue.store.wasRemoved(queue.jobKey(id), stored.born)
}

/** Aborts a flow whose lease has expired. Returns undefined while the flow is open. */
export async function flowVerdict({ store }: JobQueue, key: string): Promise<boolean | undefined> {
  for (;;) {
    const { value: flow, version } = await store.inspect<FlowRecord>(key)
    if (flow === undefined || flow.isCommitted) return flow !== undefined
    if (!hasLeaseEnded(flow)) return undefined
    await store.swap(key, version, undefined)
  }
}

async function admit(
  { store }: JobQueue,
  stored: StoredJob,
  admission: Admission,
  isHelper: boolean,
): Promise<boolean> {
  const { key, version, copies } = admission
  const { job, born } = stored
  // An unused key may have been written and have expired since, so its empty version proves nothing for long.
  const isAbandoned = isHelper && version === '' && isDue(stored.rank + abandonedMs, abandonedMs)
  const value: Record<string, unknown> = { ...admission.value, holder: born }
  if (copies === 'job') value['copy'] = job
  if (copies === 'data' && job.data !== '{}')
    value['fields'] = { ...(value['fields'] as object), data: job.data }
  for (;;) {
    // An abort leaves a tombstone, so that the write of a producer that is merely slow can no longer commit.
    if (await store.swap(key, version, isAbandoned ? undefined : value)) return !isAbandoned
    const now = await store.inspect<{ readonly holder?: string }>(key)
    if (now.version !== version) return now.value?.holder === born
  }
}

async function removeReplaced(
  queue: JobQueue,
  stored: StoredJob,
  old: NonNullable<Staging['replaces']>,
): Promise<void> {
  const deduplicationId = stored.job.repeatJobKey === undefined && stored.job.opts.deduplication?.id
  const isUntouched = (found: StoredJob) =>
    found.born === old.born && isQueued(found) && (found.job.attemptsStarted ?? 0) === old.attemptsStarted
  await queue.settledJob(old.id, ({ born, list }) => born !== old.born || list !== 'adding')
  const removed = await removeJob(queue, queue.jobKey(old.id), isUntouched, { keepsMarker: true })
  if (removed === undefined || !deduplicationId) return
  queue.emit('removed', { jobId: old.id, prev: 'delayed' })
  queue.emit('deduplicated', { jobId: stored.job.id, deduplicationId, deduplicatedJobId: old.id })
}

const isSameStaging = (found: StoredJob | undefined, { staging }: StoredJob): found is StoredJob =>
  found?.list === 'adding' && found.staging?.token === staging?.token

export async function rollBack(queue: JobQueue, stored: StoredJob): Promise<void> {
  const key = queue.jobKey(stored.job.id)
  await removeJob(queue, key, (found) => isSameStaging(found, stored), { keepsMarker: true })
}

/** Moves a committed job to its place. Returns undefined if another process has done so. */
export async function publish(
  queue: JobQueue,
  stored: StoredJob,
  show: Show = showAdded,
): Promise<StoredJob | undefined> {
  const { place, retriedFrom } = stored.staging as Staging
  const published = await queue.store.change<StoredJob>(queue.jobKey(stored.job.id), (found) =>
    isSameStaging(found, stored) ? { ...found, ...place, staging: undefined } : undefined,
  )
  if (published === undefined) return undefined
  if (retriedFrom === undefined) show(queue, published)
  else queue.announceMove(published, retriedFrom)
  return published
}
