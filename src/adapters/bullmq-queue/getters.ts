// Reads jobs, counts and pages for applications and dashboards.
//
// Invariant: a job in a transition is reported in a state that BullMQ knows, or not at all.

import type { JobState, JobType } from 'bullmq'
import type { JobQueue } from './queue.js'
import { type JobList, jobLists, type ListName, type StoredJob } from './records.js'

/** Undefined for a state without a list, such as `paused`: the jobs of a paused queue stay in `wait`. */
export function listOf(state: string): JobList | undefined {
  return state === 'waiting' ? 'wait' : jobLists.find((list) => list === state)
}

const listOfType = (type: JobType): ListName | undefined => (type === 'repeat' ? 'schedulers' : listOf(type))

export async function findJob(queue: JobQueue, id: string): Promise<StoredJob | undefined> {
  const stored = await queue.store.read<StoredJob>(queue.jobKey(id))
  if (stored?.list === 'removing') return undefined
  if (stored?.list === 'ending') return { ...stored, list: 'active' }
  return stored?.staging === undefined ? stored : { ...stored, ...stored.staging.place }
}

export async function stateOf(queue: JobQueue, id: string): Promise<JobState | 'unknown'> {
  const list = (await findJob(queue, id))?.list ?? 'unknown'
  return list === 'wait' ? 'waiting' : (list as JobState)
}

export function countJobs(
  { lists }: JobQueue,
  types: readonly JobType[],
  delayedBefore?: number,
): Promise<number[]> {
  return Promise.all(
    types.map(async (type) => {
      const list = listOfType(type)
      if (list === undefined) return 0
      if (list === 'active') return (await lists.count(list)) + (await lists.count('ending'))
      return lists.count(list, list === 'delayed' && delayedBefore !== undefined ? { to: delayedBefore } : {})
    }),
  )
}

export function countByPriority({ lists }: JobQueue, priorities: readonly number[]): Promise<number[]> {
  const countOf = (rank: number) => lists.count('prioritized', { from: rank, to: rank + 1 })
  return Promise.all(priorities.map(Number).map((rank) => (rank === 0 ? lists.count('wait') : countOf(rank))))
}

/** BullMQ reverses the ascending pages of `wait` and `active`, as Redis keeps those lists newest first. */
export function pagesOfIds(
  queue: JobQueue,
  types: readonly JobType[],
  start: number,
  end: number,
  isAscending: boolean,
): Promise<string[][]> {
  return Promise.all(
    types.map(async (type) => {
      const list = listOfType(type)
      if (list === undefined) return []
      const keys = await queue.lists.between(list, start, end, !isAscending)
      const ids = keys.map((key) => queue.jobId(key))
      return isAscending && (list === 'wait' || list === 'active') ? ids.reverse() : ids
    }),
  )
}

/** The status is 0 for an unfinished job, 1 if it completed, 2 if it failed, and -1 if it does not exist. */
export async function resultOf(queue: JobQueue, id: string): Promise<[status: number, result: string]> {
  const stored = await findJob(queue, id)
  if (stored === undefined) return [-1, `Missing key for job ${queue.name}:${id}. isFinished`]
  if (stored.list === 'completed') return [1, stored.job.returnvalue ?? '']
  return stored.list === 'failed' ? [2, stored.job.failedReason ?? ''] : [0, '']
}
