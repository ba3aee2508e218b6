// The operations that an application or an operator applies to existing jobs, one or many at a time.
//
// Invariant: each job changes on its own. If a crash interrupts a bulk operation, repeating it does the rest.

import type { RetryOptions } from 'bullmq'
import type { Millis } from '../../base/units.js'
import { forgetChild, makeParent, parentFamilyOf, releaseIfDone } from './children.js'
import { JobError } from './job-error.js'
import { checkJobSize, withErrorsCut } from './new-job.js'
import type { JobQueue } from './queue.js'
import {
  delayed,
  type Finished,
  isFinished,
  isInTransition,
  type JobFields,
  type JobList,
  jobLists,
  keyOf,
  type ListName,
  type StoredJob,
  waiting,
} from './records.js'
import { completeAbandoned, removeOrphans } from './recovery.js'
import { isLocked, isTreeLocked, removeJob } from './remove.js'
import { isPlanned, removeScheduler, schedulersOf } from './schedulers.js'
import { completeAddition, staged } from './staging.js'
import { inChunks } from './store.js'

/** Changes a job that must exist, after completing any transition that it is in. */
async function edit(
  queue: JobQueue,
  id: string,
  command: string,
  next: (stored: StoredJob) => StoredJob,
): Promise<StoredJob> {
  for (;;) {
    const edited = await queue.store.change<StoredJob>(queue.jobKey(id), (stored) => {
      if (stored === undefined) throw new JobError(-1, id, command)
      return isInTransition(stored) ? undefined : next(stored)
    })
    if (edited !== undefined) return edited
    await queue.settledJob(id)
  }
}

export async function setFields(
  queue: JobQueue,
  id: string,
  command: string,
  fields: Partial<JobFields>,
): Promise<void> {
  const { valueBytesMax } = queue.store
  await edit(queue, id, command, (stored) => {
    const job = { ...stored.job, ...fields }
    if (fields.progressJson !== undefined) job.progress = 0
    checkJobSize(job, valueBytesMax)
    return { ...stored, job: withErrorsCut(job, valueBytesMax) }
  })
}

export async function changeDelay(queue: JobQueue, id: string, delay: Millis): Promise<void> {
  const dueAt = Date.now() + Math.max(delay, 0)
  const turn = queue.store.turn()
  const stored = await edit(queue, id, 'changeDelay', (found) => {
    if (found.list !== 'delayed') throw new JobError(-3, id, 'changeDelay', 'delayed')
    return delayed({ ...found, job: { ...found.job, delay } }, turn, dueAt)
  })
  queue.announceMove(stored, 'delayed')
}

export async function changePriority(
  queue: JobQueue,
  id: string,
  priority: number,
  isAhead: boolean,
): Promise<void> {
  const turn = queue.store.turn()
  const waits = ({ list }: StoredJob) => list === 'wait' || list === 'prioritized'
  const stored = await edit(queue, id, 'changePriority', (found) => {
    const changed = { ...found, job: { ...found.job, priority } }
    return waits(found) ? waiting(changed, turn, isAhead) : changed
  })
  if (waits(stored)) queue.announce(stored)
}

function promoted(stored: StoredJob, turn: number): StoredJob {
  return waiting({ ...stored, job: { ...stored.job, delay: 0 } }, turn)
}

export async function promote(queue: JobQueue, id: string): Promise<void> {
  const turn = queue.store.turn()
  const stored = await edit(queue, id, 'promote', (found) => {
    if (found.list !== 'delayed') throw new JobError(-3, id, 'promote', 'delayed')
    return promoted(found, turn)
  })
  queue.announceMove(stored, 'delayed')
}

/** Returns 1 if there may be more. */
export async function promoteMany(queue: JobQueue, most: number): Promise<number> {
  const keys = await queue.lists.first('delayed', most)
  await queue.move(keys, 'delayed', promoted)
  return keys.length < most ? 0 : 1
}

/** A finished job that waits again. A child is staged, because its parent must expect it first. */
function retried(queue: JobQueue, stored: StoredJob, turn: number, options?: RetryOptions): StoredJob {
  const retriedFrom = stored.list as Finished
  const { finishedOn: _end, processedOn: _start, ...job } = stored.job
  delete job[retriedFrom === 'failed' ? 'failedReason' : 'returnvalue']
  if (options?.resetAttemptsMade) job.attemptsMade = 0
  if (options?.resetAttemptsStarted) job.attemptsStarted = 0
  const again = waiting({ ...stored, job }, turn, Boolean(options && job.opts.lifo && !job.priority))
  return job.parent === undefined ? again : staged(queue, again, { retriedFrom })
}

export async function retry(
  queue: JobQueue,
  id: string,
  state: Finished,
  options: RetryOptions,
): Promise<void> {
  const turn = queue.store.turn()
  const stored = await edit(queue, id, 'reprocessJob', (found) => {
    if (found.list !== state) throw new JobError(-3, id, 'reprocessJob', state)
    return retried(queue, found, turn, options)
  })
  if (stored.list === 'adding') await completeAddition(queue, stored)
  else queue.announceMove(stored, state)
}

/** Returns 1 if there may be more. */
export async function retryMany(
  queue: JobQueue,
  state: Finished,
  most: number,
  until: Millis,
): Promise<number> {
  const keys = await queue.lists.first(state, most, { to: until + 1 })
  await queue.move(keys, state, (stored, turn) => retried(queue, stored, turn))
  return keys.length < most ? 0 : 1
}

/** Returns false if a worker holds the job or, with `withChildren`, one of its descendants. */
export async function removeOne(queue: JobQueue, id: string, withChildren: boolean): Promise<boolean> {
  const options = { children: withChildren ? 'all' : undefined, emitsEvent: true } as const
  for (;;) {
    const found = await queue.settledJob(id)
    if (found === undefined) return true
    if (await isPlanned(queue, id)) throw new JobError(-8, id, 'removeJob')
    if (isLocked(found) || (withChildren && (await isTreeLocked(queue, id)))) return false
    const isFree = (stored: StoredJob) => !isInTransition(stored) && !isLocked(stored)
    if (await removeJob(queue, queue.jobKey(id), isFree, options)) return true
  }
}

/** Detaches a job from its parent. Returns false if the parent was not waiting for it. */
export async function detachFromParent(queue: JobQueue, id: string, parentKey: string): Promise<boolean> {
  const command = 'removeChildDependency'
  const stored = await queue.settledJob(id)
  if (stored === undefined) throw new JobError(-1, id, command)
  const family = parentFamilyOf(queue, stored)
  if (family === undefined) return false
  await makeParent(family.queue, family.parentId, command)
  if (stored.job.parentKey !== parentKey || !(await forgetChild(family, { queue: queue.name, id })))
    return false
  await releaseIfDone(family)
  await queue.store.change<StoredJob>(queue.jobKey(id), (found) => {
    if (found?.born !== stored.born || found.attachment?.token !== stored.attachment?.token) return undefined
    const { parent: _parent, parentKey: _key, ...job } = found.job
    return { ...found, attachment: undefined, job }
  })
  return true
}

/** Removes jobs in bulk and returns their ids. A scheduler's planned job stays, unless it has finished. */
async function removeMany(
  queue: JobQueue,
  keys: readonly string[],
  list: ListName,
  isMeant = (_: StoredJob) => true,
): Promise<string[]> {
  const removed = await inChunks(keys, async (key) => {
    if (list !== 'completed' && list !== 'failed' && (await isPlanned(queue, queue.jobId(key))))
      return undefined
    return removeJob(queue, key, (stored) => stored.list === list && isMeant(stored), { withParent: true })
  })
  return removed.flatMap((stored) => stored?.job.id ?? [])
}

export async function drain(queue: JobQueue, withDelayed: boolean): Promise<void> {
  for (const list of ['wait', ...(withDelayed ? (['delayed'] as const) : []), 'prioritized'] as const)
    await removeMany(queue, await queue.lists.all(list), list)
}

/** Removes up to `most` jobs (0 for all) that are no newer than `until`, and returns their ids. */
export async function clean(queue: JobQueue, list: JobList, until: Millis, most: number): Promise<string[]> {
  const limit = most || Number.MAX_SAFE_INTEGER
  const keys = await (list === 'completed' || list === 'failed'
    ? queue.lists.first(list, limit, { to: until + 1 })
    : queue.lists.all(list))
  const isOld = (stored: StoredJob) => {
    const { processedOn, timestamp } = stored.job
    const at = isFinished(stored)
      ? stored.rank
      : list === 'prioritized'
        ? timestamp
        : processedOn || timestamp
    return at <= until && !isLocked(stored)
  }
  let ids: string[] = []
  while (keys.length > 0 && ids.length < limit)
    ids = ids.concat(
      await removeMany(queue, keys.splice(0, Math.min(limit - ids.length, 1_000)), list, isOld),
    )
  queue.emit('cleaned', { count: ids.length })
  return ids
}

/** Removes up to `most` jobs of a paused queue and returns 1, or removes everything else and returns 0. */
export async function obliterate(queue: JobQueue, isForced: boolean, most: number): Promise<number> {
  const { lists, store, name } = queue
  if ((await queue.latestSettings())['paused'] === undefined)
    throw new Error('Cannot obliterate non-paused queue')
  if (!isForced && (await lists.first('active', 1)).length > 0)
    throw new Error('Cannot obliterate queue with active jobs')
  await completeAbandoned(queue, 0)
  for (const { key } of await schedulersOf(queue, 0, -1, true)) await removeScheduler(queue, key)
  let left = most
  for (const list of [...jobLists, 'adding', 'ending', 'removing'] as const) {
    const keys = await lists.first(list, left)
    if (jobLists.includes(list as JobList)) await removeMany(queue, keys, list)
    else await inChunks(keys, (key) => queue.settledJob(queue.jobId(key)))
    left -= keys.length
  }
  // Jobs move between lists meanwhile, so only a pass that finds nothing is the last.
  if (left < most) return 1
  await removeOrphans(queue, Number.POSITIVE_INFINITY, true)
  for (const state of ['completed', 'failed']) await store.remove(keyOf('metrics', name, state))
  await store.persist(() => store.bucket.delete(keyOf('rate', name)))
  await queue.ids.reset()
  await store.remove(keyOf('meta', name))
  queue.announce()
  return 0
}
