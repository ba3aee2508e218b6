// What an operator does to jobs: change, remove, repeat and promote them, one or many.
//
// Invariant: each job changes by itself. What a crash leaves of many, the next call does.

import type { JobJson, RetryOptions } from 'bullmq'
import type { Millis } from '../../base/units.js'
import { checkJobSize, withErrorsCut } from './add.js'
import { expectAgain, makeParent } from './children.js'
import type { JobQueue } from './queue.js'
import {
  delayed,
  type Finished,
  JobError,
  type JobFields,
  keyOf,
  type ListName,
  type StoredJob,
  waiting,
} from './records.js'
import { isTreeHeld, leaveParent, removeJobs, removeTree } from './remove.js'
import { isPlanned, schedulersOf } from './schedulers.js'

/** Changes a job that exists. */
async function edit(
  queue: JobQueue,
  id: string,
  command: string,
  next: (stored: StoredJob) => StoredJob | undefined,
): Promise<StoredJob | undefined> {
  return queue.store.change<StoredJob>(queue.jobKey(id), (stored) => {
    if (stored === undefined) throw new JobError(-1, id, command)
    return next(stored)
  })
}

export async function setFields(
  queue: JobQueue,
  id: string,
  command: string,
  fields: Partial<JobJson>,
): Promise<void> {
  const { valueBytesMax } = queue.store
  await edit(queue, id, command, (stored) => {
    const job = { ...stored.job, ...fields }
    checkJobSize(job, valueBytesMax)
    return { ...stored, job: withErrorsCut(job, valueBytesMax) }
  })
}

/** Its log then goes when it goes. */
export async function noteLog(queue: JobQueue, id: string): Promise<void> {
  await edit(queue, id, 'addLog', (stored) => (stored.hasLog ? undefined : { ...stored, hasLog: true }))
}

export async function changeDelay(queue: JobQueue, id: string, delay: Millis): Promise<void> {
  const dueAt = Date.now() + delay
  const turn = queue.store.turn()
  const stored = await edit(queue, id, 'changeDelay', (found) => {
    if (found.list !== 'delayed') throw new JobError(-3, id, 'changeDelay', 'delayed')
    return delayed({ ...found, job: { ...found.job, delay } }, turn, dueAt)
  })
  queue.tell('delayed', { jobId: id, delay: dueAt })
  queue.announce(stored)
}

export async function changePriority(
  queue: JobQueue,
  id: string,
  priority: number,
  isAhead: boolean,
): Promise<void> {
  const turn = queue.store.turn()
  const stored = await edit(queue, id, 'changePriority', (found) => {
    const changed = { ...found, job: { ...found.job, priority } }
    const waits = found.list === 'wait' || found.list === 'prioritized'
    return waits ? waiting(changed, turn, isAhead) : changed
  })
  queue.announce(stored)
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
  queue.tell('waiting', { jobId: id, prev: 'delayed' })
  queue.announce(stored)
}

/** Returns 1 if there may be more. */
export async function promoteMany(queue: JobQueue, most: number): Promise<number> {
  const keys = await queue.lists.first('delayed', most)
  await queue.move(keys, 'delayed', promoted)
  return keys.length < most ? 0 : 1
}

function again(stored: StoredJob, turn: number, state: Finished, options: RetryOptions = {}): StoredJob {
  const { finishedOn: _end, processedOn: _begin, failedReason, returnvalue, ...job } = stored.job
  const rest: JobFields =
    state === 'failed'
      ? { ...job, ...(returnvalue && { returnvalue }) }
      : { ...job, ...(failedReason && { failedReason }) }
  const attempts = {
    ...(options.resetAttemptsMade && { attemptsMade: 0 }),
    ...(options.resetAttemptsStarted && { attemptsStarted: 0 }),
  }
  return waiting({ ...stored, job: { ...rest, ...attempts } }, turn, job.opts?.lifo === true)
}

export async function repeat(
  queue: JobQueue,
  id: string,
  state: Finished,
  options: RetryOptions,
): Promise<void> {
  const turn = queue.store.turn()
  const stored = await edit(queue, id, 'reprocessJob', (found) => {
    if (found.list !== state) throw new JobError(-3, id, 'reprocessJob', state)
    return again(found, turn, state, options)
  })
  if (stored !== undefined) await expectAgain(queue, stored)
  queue.tell('waiting', { jobId: id, prev: state })
  queue.announce(stored)
}

/** Returns 1 if there may be more. */
export async function repeatMany(
  queue: JobQueue,
  state: Finished,
  most: number,
  until: Millis,
): Promise<number> {
  const keys = await queue.lists.first(state, most, { to: until + 1 })
  const moved = await queue.move(keys, state, (stored, turn) => again(stored, turn, state))
  for (const stored of moved) await expectAgain(queue, stored)
  return keys.length < most ? 0 : 1
}

/** Removes a job, and its children if `withChildren`. False: a worker has one of them. */
export async function removeOne(queue: JobQueue, id: string, withChildren: boolean): Promise<boolean> {
  const found = await queue.store.read<StoredJob>(queue.jobKey(id))
  if (found === undefined) return true
  if (await isPlanned(queue, found)) throw new JobError(-8, id, 'removeJob')
  if (withChildren && (await isTreeHeld(queue, id))) return false
  return removeTree(queue, id, withChildren ? 'with children' : 'alone')
}

/** Has a job end without telling its parent. False: that does not wait for it. */
export async function freeFromParent(queue: JobQueue, id: string, parentKey: string): Promise<boolean> {
  const command = 'removeChildDependency'
  const stored = await queue.store.read<StoredJob>(queue.jobKey(id))
  if (stored === undefined) throw new JobError(-1, id, command)
  const { parent } = stored.job
  if (parent?.id === undefined) return false
  await makeParent(queue.sibling(parent.queueKey), parent.id, command)
  if (stored.job.parentKey !== parentKey || !(await leaveParent(queue, stored))) return false
  await edit(queue, id, command, (found) => {
    const { parent: _parent, parentKey: _key, ...job } = found.job
    return { ...found, job }
  })
  return true
}

/** The keys of jobs that schedulers have planned. They stay when others go. */
async function plannedKeys(queue: JobQueue): Promise<Set<string>> {
  const schedulers = await schedulersOf(queue, 0, -1, true)
  return new Set(schedulers.map(({ key, rank }) => queue.jobKey(`repeat:${key}:${rank}`)))
}

export async function drain(queue: JobQueue, withDelayed: boolean): Promise<void> {
  const planned = await plannedKeys(queue)
  for (const list of ['wait', 'prioritized', ...(withDelayed ? (['delayed'] as const) : [])] as const) {
    const keys = await queue.lists.first(list, Number.MAX_SAFE_INTEGER)
    const free = keys.filter((key) => !planned.has(key))
    await removeJobs(queue, free, (stored) => stored.list === list)
  }
}

/** Removes the jobs of a list that are older than `until`, up to `most` (0: all), and returns their ids. */
export async function clean(queue: JobQueue, list: ListName, until: Millis, most: number): Promise<string[]> {
  const hasFinished = list === 'completed' || list === 'failed'
  const planned = hasFinished ? new Set() : await plannedKeys(queue)
  const limit = most || Number.MAX_SAFE_INTEGER
  const keys = await queue.lists.first(
    list,
    hasFinished ? limit : Number.MAX_SAFE_INTEGER,
    hasFinished ? { to: until + 1 } : {},
  )
  const isOld = (stored: StoredJob) => {
    const { processedOn = 0, timestamp } = stored.job
    const at = hasFinished ? stored.rank : list === 'delayed' ? processedOn || timestamp : timestamp
    return stored.list === list && at <= until && !(list === 'active' && stored.rank > Date.now())
  }
  const ids: string[] = []
  const free = keys.filter((key) => !planned.has(key))
  while (free.length > 0 && ids.length < limit)
    ids.push(...(await removeJobs(queue, free.splice(0, Math.min(limit - ids.length, 1_000)), isOld)))
  queue.tell('cleaned', { count: ids.length })
  return ids
}

const all: readonly ListName[] = [
  'wait',
  'prioritized',
  'delayed',
  'waiting-children',
  'active',
  'ending',
  'completed',
  'failed',
]

/** Removes up to `most` jobs of a paused queue, and returns 1 if there are more; then all else that belongs to it. */
export async function obliterate(queue: JobQueue, isForced: boolean, most: number): Promise<number> {
  const { lists, store, name } = queue
  if ((await queue.latestSettings())['paused'] === undefined)
    throw new Error('Cannot obliterate non-paused queue')
  if (!isForced && (await lists.first('active', 1)).length > 0)
    throw new Error('Cannot obliterate queue with active jobs')
  let left = most
  for (const list of all) {
    const keys = await lists.first(list, left)
    await removeJobs(queue, keys, () => true)
    left -= keys.length
    if (left <= 0) return 1
  }
  for (const key of await lists.first('schedulers', Number.MAX_SAFE_INTEGER)) await store.remove(key)
  for (const state of ['completed', 'failed']) await store.remove(keyOf('metrics', name, state))
  // Ids go on: none is given twice.
  await queue.changeSettings(() => ({}))
  return 0
}
