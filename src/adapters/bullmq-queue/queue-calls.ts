// What BullMQ's queues and dashboards call: what they ask about jobs is read here, and changes are handed on.

import { EventEmitter } from 'node:events'
import type {
  DependenciesOpts,
  JobJson,
  JobProgress,
  JobState,
  JobType,
  MinimalJob,
  RetryOptions,
} from 'bullmq'
import type { Millis } from '../../base/units.js'
import {
  type ChildrenPage,
  countChildren,
  type Dependencies,
  dependenciesOf,
  ignoredReasons,
  pageOfChildren,
  returnedValues,
} from './children.js'
import { forgetOnce, standingJobId } from './deduplication.js'
import { finishedMetrics } from './metrics.js'
import * as operate from './operate.js'
import type { JobQueue, Settings } from './queue.js'
import {
  type ChildState,
  type Finished,
  keyOf,
  type ListName,
  type StoredJob,
  type StoredScheduler,
} from './records.js'
import { removeOrphans, removeUnprocessed } from './remove.js'
import { readScheduler, removeScheduler, schedulersOf } from './schedulers.js'
import type { SharedQueue } from './shared-queue.js'
import { concurrencyOf, isFull } from './take.js'

export abstract class QueueCalls extends EventEmitter {
  protected abstract readonly shared: SharedQueue
  private repeatedUntil: Millis | undefined

  protected get queue(): JobQueue {
    return this.shared.queue
  }

  // One job

  async updateData<T, R, N extends string>(job: MinimalJob<T, R, N>, data: T): Promise<void> {
    await operate.setFields(this.queue, job.id ?? '', 'updateData', { data: JSON.stringify(data ?? {}) })
  }

  async updateProgress(id: string, progress: JobProgress): Promise<void> {
    // BullMQ's own stores keep its JSON, so applications pass what a bucket would refuse.
    const data = JSON.stringify(progress) ?? '0'
    await operate.setFields(this.queue, id, 'updateProgress', { progress: JSON.parse(data) as JobProgress })
    this.queue.tell('progress', { jobId: id, data })
  }

  async addLog(id: string, row: string, kept?: number): Promise<number> {
    await operate.noteLog(this.queue, id)
    return addToLog(this.queue, id, row, kept)
  }

  clearLogs(id: string, kept = 0): Promise<void> {
    return cutLog(this.queue, id, kept)
  }

  getJobLogs(
    id: string,
    start: number,
    end: number,
    asc: boolean,
  ): Promise<{ logs: string[]; count: number }> {
    return readLog(this.queue, id, start, end, asc)
  }

  changeDelay(id: string, delay: Millis): Promise<void> {
    return operate.changeDelay(this.queue, id, delay)
  }

  changePriority(id: string, priority = 0, lifo = false): Promise<void> {
    return operate.changePriority(this.queue, id, priority, lifo)
  }

  promote(id: string): Promise<void> {
    return operate.promote(this.queue, id)
  }

  async retryFinishedJob<T, R, N extends string>(
    job: MinimalJob<T, R, N>,
    state: Finished,
    options: RetryOptions = {},
  ): Promise<void> {
    await operate.repeat(this.queue, job.id ?? '', state, options)
  }

  async remove(id: string, removeChildren: boolean): Promise<number> {
    return (await operate.removeOne(this.queue, id, removeChildren)) ? 1 : 0
  }

  async getJobData(id: string): Promise<JobJson | undefined> {
    return (await findJob(this.queue, id))?.job as JobJson | undefined
  }

  async getState(id: string): Promise<JobState | 'unknown'> {
    const list = (await findJob(this.queue, id))?.list ?? 'unknown'
    if (list === 'ending') return 'active'
    return list === 'wait' ? 'waiting' : (list as JobState)
  }

  async isJobInState(state: string, id: string): Promise<boolean> {
    return (await findJob(this.queue, id))?.list === (listOf(state) ?? state)
  }

  async isFinished(id: string, returnValue?: boolean): Promise<number | [number, string]> {
    const result = await resultOf(this.queue, id)
    return returnValue ? result : result[0]
  }

  // Many jobs

  /** BullMQ calls it until it returns 0. Jobs that have ended again meanwhile are not repeated again. */
  async retryFinishedJobs(
    state: Finished = 'failed',
    count = 1_000,
    until = this.repeatedUntil ?? Date.now(),
  ): Promise<number> {
    this.repeatedUntil = until
    const left = await operate.repeatMany(this.queue, state, count, until)
    if (left === 0) this.repeatedUntil = undefined
    return left
  }

  promoteJobs(count = 1_000): Promise<number> {
    return operate.promoteMany(this.queue, count)
  }

  drain(delayed: boolean): Promise<void> {
    return operate.drain(this.queue, delayed)
  }

  /** No job is in the state `paused`: those of a paused queue wait. */
  async cleanJobsByState(state: string, until: Millis, limit = 0): Promise<string[]> {
    const list = listOf(state)
    return list === undefined ? [] : operate.clean(this.queue, list, until, limit)
  }

  obliterate({ force, count }: { force: boolean; count: number }): Promise<number> {
    return operate.obliterate(this.queue, force, count)
  }

  removeOrphanedJobs(_count?: number, limit = Number.POSITIVE_INFINITY): Promise<number> {
    return removeOrphans(this.queue, limit || Number.POSITIVE_INFINITY)
  }

  getCounts(types: JobType[], delayedBefore?: number): Promise<number[]> {
    return countJobs(this.queue, types, delayedBefore)
  }

  getCountsPerPriority(priorities: number[]): Promise<number[]> {
    const { lists } = this.queue
    const countOf = (rank: number) => lists.count('prioritized', { from: rank, to: rank + 1 })
    return Promise.all(priorities.map((rank) => (rank === 0 ? lists.count('wait') : countOf(rank))))
  }

  async getRanges(types: JobType[], start = 0, end = -1, asc = false): Promise<[string][]> {
    return (await pagesOfIds(this.queue, types, start, end, asc)) as [string][]
  }

  getMetrics(state: Finished, start = 0, end = -1): Promise<[string[], string[], number]> {
    return finishedMetrics(this.queue, state, start, end)
  }

  // Children

  getDependencyCounts(id: string, types: string[]): Promise<number[]> {
    return Promise.all(types.map((type) => countChildren(this.queue, id, type as ChildState)))
  }

  getDependencies(id: string, options: DependenciesOpts): Promise<Dependencies> {
    return dependenciesOf(this.queue, id, options)
  }

  getProcessedChildrenValues(id: string): Promise<Record<string, string>> {
    return returnedValues(this.queue, id)
  }

  getIgnoredChildrenFailures(id: string): Promise<Record<string, string>> {
    return ignoredReasons(this.queue, id)
  }

  removeUnprocessedChildren(id: string): Promise<void> {
    return removeUnprocessed(this.queue, id)
  }

  removeChildDependency(id: string, parentKey: string): Promise<boolean> {
    return operate.freeFromParent(this.queue, id, parentKey)
  }

  paginate(
    key: string,
    options: { readonly start: number; readonly end: number; readonly fetchJobs?: boolean },
  ): Promise<ChildrenPage> {
    return pageOfChildren(this.queue, key, options)
  }

  // Schedulers and deduplication

  async removeJobScheduler(key: string): Promise<number> {
    return (await removeScheduler(this.queue, key)) ? 0 : 1
  }

  async getJobScheduler(key: string): Promise<[string[] | null, string | null]> {
    const scheduler = await readScheduler(this.queue, key)
    return scheduler === undefined
      ? [null, null]
      : [Object.entries(scheduler.fields).flat(), String(scheduler.rank)]
  }

  async isJobScheduler(key: string): Promise<boolean> {
    return (await readScheduler(this.queue, key)) !== undefined
  }

  async getJobSchedulerData(key: string): Promise<Record<string, string>> {
    return { ...(await readScheduler(this.queue, key))?.fields }
  }

  async getJobSchedulersRange(start: number, end: number, asc: boolean): Promise<string[]> {
    const textsOf = ({ key, rank }: StoredScheduler) => [key, String(rank)]
    return (await schedulersOf(this.queue, start, end, asc)).flatMap(textsOf)
  }

  getJobSchedulersCount(): Promise<number> {
    return this.queue.lists.count('schedulers')
  }

  getDeduplicationJobId(id: string): Promise<string | null> {
    return standingJobId(this.queue, id)
  }

  removeDeduplicationKey(id: string, jobId: string): Promise<number> {
    return forgetOnce(this.queue, id, jobId)
  }

  deleteDeduplicationKey(id: string): Promise<number> {
    return forgetOnce(this.queue, id)
  }

  // Settings and limits

  async pause(isPaused: boolean): Promise<void> {
    if (isPaused) await this.setQueueMeta({ paused: 1 })
    else await this.removeQueueMetaFields(['paused'])
    this.queue.tell(isPaused ? 'paused' : 'resumed')
  }

  async setQueueMeta(values: Record<string, string | number>): Promise<number> {
    const texts = Object.entries(values).map(([name, value]) => [name, String(value)])
    await this.queue.changeSettings((fields) => ({ ...fields, ...Object.fromEntries(texts) }))
    return texts.length
  }

  async removeQueueMetaFields(names: string[]): Promise<number> {
    const isKept = ([name]: [string, string]) => !names.includes(name)
    let removed = 0
    await this.queue.changeSettings((fields) => {
      const kept = Object.entries(fields).filter(isKept)
      removed = Object.keys(fields).length - kept.length
      return Object.fromEntries(kept)
    })
    return removed
  }

  async getQueueMeta(): Promise<Record<string, string>> {
    return { ...(await this.queue.latestSettings()) }
  }

  async getQueueMetaFields(names: string[]): Promise<(string | null)[]> {
    const settings: Settings = await this.queue.latestSettings()
    return names.map((name) => settings[name] ?? null)
  }

  async getQueueMetaField(name: string): Promise<string | null> {
    return (await this.queue.latestSettings())[name] ?? null
  }

  async hasQueueMetaField(name: string): Promise<boolean> {
    return (await this.getQueueMetaField(name)) !== null
  }

  async isMaxed(): Promise<boolean> {
    return isFull(this.queue, concurrencyOf(await this.queue.latestSettings()))
  }

  async getRateLimitTtl(maxJobs?: number): Promise<number> {
    const max = maxJobs || Number((await this.getQueueMeta())['max'])
    return max ? this.shared.beginning.msFull(max) : this.shared.beginning.msOfWindow()
  }

  async setRateLimit(ms: Millis): Promise<void> {
    await this.shared.beginning.stopFor(ms)
  }

  async removeRateLimitKey(): Promise<number> {
    return (await this.shared.beginning.forget()) ? 1 : 0
  }

  async removeDeprecatedPriorityKey(): Promise<number> {
    return 0
  }
}

// What dashboards and programs ask about jobs. It reads memory where that can tell.

const names: Readonly<Record<string, ListName>> = {
  wait: 'wait',
  waiting: 'wait',
  prioritized: 'prioritized',
  delayed: 'delayed',
  'waiting-children': 'waiting-children',
  active: 'active',
  completed: 'completed',
  failed: 'failed',
  repeat: 'schedulers',
}

/** Undefined for a state that is not known here. */
function listOf(state: string): ListName | undefined {
  return Object.hasOwn(names, state) ? names[state] : undefined
}

async function findJob(queue: JobQueue, id: string): Promise<StoredJob | undefined> {
  return queue.store.read<StoredJob>(queue.jobKey(id))
}

async function countJobs(
  { lists }: JobQueue,
  types: readonly JobType[],
  delayedBefore?: number,
): Promise<number[]> {
  return Promise.all(
    types.map(async (type) => {
      const list = listOf(type)
      if (list === undefined) return 0
      if (list === 'active') return (await lists.count(list)) + (await lists.count('ending'))
      return lists.count(list, list === 'delayed' && delayedBefore !== undefined ? { to: delayedBefore } : {})
    }),
  )
}

/** Pages of ids. BullMQ reverses those of its lists, because Redis has the newest job of a list at its head. */
async function pagesOfIds(
  queue: JobQueue,
  types: readonly JobType[],
  start: number,
  end: number,
  isAscending: boolean,
): Promise<string[][]> {
  return Promise.all(
    types.map(async (type) => {
      const list = listOf(type)
      if (list === undefined) return []
      const keys = await queue.lists.between(list, start, end, !isAscending)
      const ids = keys.map((key) => queue.jobId(key))
      return isAscending && (list === 'wait' || list === 'active') ? ids.reverse() : ids
    }),
  )
}

/** 0: it has not finished; 1: completed; 2: failed; -1: there is none. With its result or reason. */
async function resultOf(queue: JobQueue, id: string): Promise<[status: number, result: string]> {
  const stored = await findJob(queue, id)
  if (stored === undefined) return [-1, `Missing key for job ${queue.name}:${id}. isFinished`]
  if (stored.list === 'completed') return [1, stored.job.returnvalue ?? '']
  return stored.list === 'failed' ? [2, stored.job.failedReason ?? ''] : [0, '']
}

interface Log {
  readonly rows: readonly string[]
}

/** Returns the number of rows. */
async function addToLog(queue: JobQueue, id: string, row: string, kept: number | undefined): Promise<number> {
  const log = await queue.store.change<Log>(keyOf('log', queue.name, id), (found) => {
    const rows = [...(found?.rows ?? []), row]
    return { rows: kept ? rows.slice(-kept) : rows }
  })
  return log?.rows.length ?? 0
}

async function cutLog({ store, name }: JobQueue, id: string, kept: number): Promise<void> {
  const key = keyOf('log', name, id)
  if (kept > 0) await store.change<Log>(key, (found) => found && { rows: found.rows.slice(-kept) })
  else await store.remove(key)
}

async function readLog(
  { store, name }: JobQueue,
  id: string,
  start: number,
  end: number,
  isAscending: boolean,
): Promise<{ logs: string[]; count: number }> {
  const { rows = [] } = (await store.read<Log>(keyOf('log', name, id))) ?? {}
  const ordered = isAscending ? [...rows] : rows.toReversed()
  return { logs: ordered.slice(start, end < 0 ? rows.length + end + 1 : end + 1), count: rows.length }
}
