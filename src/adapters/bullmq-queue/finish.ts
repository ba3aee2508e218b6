// What becomes of an active job: it is completed, has failed, or waits again; or its worker is gone.
//
// Invariant: only the worker that has the lock moves the job, and what it has done is repeated until it is stored: a lost answer makes no
// finished job a failed one.

import type { JobJson, KeepJobs } from 'bullmq'
import type { Millis } from '../../base/units.js'
import { withErrorsCut } from './add.js'
import { hasChildren, type JobName, releaseParent, waitsFor } from './children.js'
import { isAwaited } from './ending.js'
import type { JobQueue } from './queue.js'
import { delayed, type Finished, JobError, present, type StoredJob, waiting } from './records.js'
import { keptJobs, removeJob } from './remove.js'
import { endless } from './store.js'

export interface Ending {
  readonly state: Finished
  readonly fields: Partial<JobJson>
  readonly keep: boolean | number | KeepJobs | undefined
}

/** With this token a caller moves a job without its lock. */
const anyone = '0'
const stalledMax = 1_000

function checkLock(stored: StoredJob | undefined, id: string, token: string, command: string): StoredJob {
  if (stored === undefined) throw new JobError(-1, id, command)
  if (stored.list !== 'active') throw new JobError(token === anyone ? -3 : -2, id, command)
  if (token !== anyone && stored.lock !== token) throw new JobError(-6, id, command)
  return stored
}

/** Changes a job that the caller works on, and repeats that for as long as it takes. */
async function changeOwn(
  queue: JobQueue,
  id: string,
  token: string,
  command: string,
  next: (stored: StoredJob) => StoredJob,
): Promise<StoredJob> {
  const change = (stored: StoredJob | undefined) => {
    const changed = next(checkLock(stored, id, token, command))
    return { ...changed, job: withErrorsCut(changed.job, queue.store.valueBytesMax) }
  }
  return (await queue.store.change<StoredJob>(queue.jobKey(id), change, endless)) as StoredJob
}

async function removeOwn(queue: JobQueue, id: string, token: string, command: string): Promise<StoredJob> {
  const isOwn = (stored: StoredJob) => checkLock(stored, id, token, command) !== undefined
  const removed = await removeJob(queue, queue.jobKey(id), isOwn, endless)
  if (removed === undefined) throw new JobError(-1, id, command)
  return removed
}

/** Returns the job as it has ended. The jobs that wait for it are still to be told (ending.ts). */
export async function finishJob(
  queue: JobQueue,
  id: string,
  token: string,
  { state, fields, keep }: Ending,
): Promise<StoredJob> {
  const command = 'moveToFinished'
  const finishedOn = Date.now()
  const turn = queue.store.turn()
  const isRemoved = keptJobs(keep).count === 0
  const finish = ({ lock: _lock, job, ...stored }: StoredJob): StoredJob => {
    const { deferredFailure: _done, attemptsMade = 0, ...before } = job
    const ended = present({ ...before, ...fields, finishedOn, attemptsMade: attemptsMade + 1 })
    const place = isAwaited(job) ? ({ list: 'ending', end: { state, isRemoved } } as const) : { list: state }
    return { ...stored, ...place, rank: finishedOn, turn, job: ended }
  }
  const known = await queue.store.read<StoredJob>(queue.jobKey(id))
  if (known?.isParent && state === 'completed') await checkChildren(queue, id, command)
  if (isRemoved && !(known !== undefined && isAwaited(known.job)))
    return finish(await removeOwn(queue, id, token, command))
  try {
    return await changeOwn(queue, id, token, command, finish)
  } catch (error) {
    // It had happened, without an answer, and another worker has gone on from there.
    const now = await queue.store.read<StoredJob>(queue.jobKey(id))
    if (now?.turn === turn) return now
    throw error
  }
}

async function checkChildren(queue: JobQueue, id: string, command: string): Promise<void> {
  if (await hasChildren(queue, id, 'unprocessed')) throw new JobError(-4, id, command)
  if (await hasChildren(queue, id, 'failed')) throw new JobError(-9, id, command)
}

/** Has a job wait for its children, or for one of them. False: it has none to wait for. */
export async function awaitChildren(
  queue: JobQueue,
  id: string,
  token: string,
  child: JobName | undefined,
): Promise<boolean> {
  const command = 'moveToWaitingChildren'
  if (await hasChildren(queue, id, 'failed')) throw new JobError(-9, id, command)
  const waits = () => (child ? waitsFor(queue, id, child) : hasChildren(queue, id, 'unprocessed'))
  if (!(await waits())) {
    if ((await queue.store.read(queue.jobKey(id))) === undefined) throw new JobError(-1, id, command)
    return false
  }
  const turn = queue.store.turn()
  await changeOwn(queue, id, token, command, ({ lock: _lock, ...stored }) => ({
    ...stored,
    list: 'waiting-children',
    rank: Date.now(),
    turn,
  }))
  queue.tell('waiting-children', { jobId: id, prev: 'active' })
  // The last one may have ended in between.
  if (!(await hasChildren(queue, id, 'unprocessed'))) await releaseParent(queue, id)
  return true
}

/** Tells that no job is active and none waits, if that is so. */
export async function tellDrained(queue: JobQueue): Promise<void> {
  for (const list of ['active', 'wait', 'prioritized'] as const)
    if ((await queue.lists.first(list, 1)).length > 0) return
  queue.tell('drained')
}

interface Attempt {
  readonly skipAttempt?: boolean
  readonly fieldsToUpdate?: Record<string, unknown>
}

/** The job after an attempt that has not finished it. */
function attempted({ job, ...stored }: StoredJob, { skipAttempt, fieldsToUpdate }: Attempt): StoredJob {
  const attemptsMade = (job.attemptsMade ?? 0) + (skipAttempt ? 0 : 1)
  return { ...stored, job: present({ ...job, ...fieldsToUpdate, attemptsMade }) }
}

export async function delayJob(
  queue: JobQueue,
  id: string,
  token: string,
  { dueAt, delay }: { readonly dueAt: Millis; readonly delay: Millis },
  attempt: Attempt,
): Promise<void> {
  const turn = queue.store.turn()
  const stored = await changeOwn(queue, id, token, 'moveToDelayed', (active) => {
    const { job, ...after } = attempted(active, attempt)
    return delayed({ ...after, job: { ...job, delay } }, turn, dueAt)
  })
  queue.tell('delayed', { jobId: id, delay: dueAt })
  queue.announce(stored)
}

export async function retryJob(
  queue: JobQueue,
  id: string,
  token: string,
  isAhead: boolean,
  attempt: Attempt,
): Promise<void> {
  const turn = queue.store.turn()
  const stored = await changeOwn(queue, id, token, 'retryJob', (active) =>
    waiting(attempted(active, attempt), turn, isAhead),
  )
  queue.tell('waiting', { jobId: id, prev: 'active' })
  queue.announce(stored)
}

/** Jobs whose lock has ended wait again, ahead of others. Those that have stalled too often fail when a worker takes them. */
export async function freeStalled(queue: JobQueue, maxStalledCount: number): Promise<string[]> {
  const now = Date.now()
  const keys = await queue.lists.first('active', stalledMax, { to: now + 1 })
  const free = (stored: StoredJob, turn: number) => {
    if (stored.rank > now) return undefined
    const stalledCounter = (stored.job.stalledCounter ?? 0) + 1
    const isLast = stalledCounter > maxStalledCount && stored.job.repeatJobKey === undefined
    const failure = isLast ? { deferredFailure: 'job stalled more than allowable limit' } : {}
    return waiting({ ...stored, job: { ...stored.job, stalledCounter, ...failure } }, turn, true)
  }
  const freed = await queue.move(keys, 'active', free, (jobId) => {
    queue.tell('waiting', { jobId, prev: 'active' })
    queue.tell('stalled', { jobId })
  })
  return freed.map(({ job }) => job.id)
}

/** False: the worker has lost the job. */
export async function prolongLock(
  queue: JobQueue,
  id: string,
  token: string,
  until: Millis,
): Promise<boolean> {
  const prolonged = await queue.store.change<StoredJob>(queue.jobKey(id), (stored) =>
    stored?.list === 'active' && stored.lock === token ? { ...stored, rank: until } : undefined,
  )
  return prolonged !== undefined
}
