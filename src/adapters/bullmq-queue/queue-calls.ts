// The half of BullMQ's backend interface that queues and dashboards use. Each method normalizes its arguments
// as Redis would, takes its place in the call order, and delegates.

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
import { RingspunError } from '../../base/errors.js'
import type { Millis } from '../../base/units.js'
import { type CallOrder, lanesOf } from './call-order.js'
import { familyOf } from './children.js'
import { deduplicationJobId } from './deduplication.js'
import {
  type ChildrenPage,
  childValues,
  countChildren,
  type Dependencies,
  dependenciesOf,
  pageOfChildren,
} from './dependencies.js'
import { countByPriority, countJobs, findJob, listOf, pagesOfIds, resultOf, stateOf } from './getters.js'
import { appendToLog, readLog, trimLog } from './logs.js'
import { liftMarker } from './markers.js'
import { finishedMetrics } from './metrics.js'
import * as operate from './operate.js'
import type { JobQueue } from './queue.js'
import { type ChildState, type Finished, jsonOf, numberOf } from './records.js'
import { completeAbandoned, removeOrphans } from './recovery.js'
import { removeChildren } from './remove.js'
import { readScheduler, removeScheduler, schedulersOf } from './schedulers.js'
import type { SharedQueue } from './shared-queue.js'
import { concurrencyOf, isFull } from './take.js'

/** The number of jobs that a bulk operation handles in one call. */
const batchOf = (count: unknown) => Math.max(Math.floor(numberOf(count, 1_000)), 1)

export abstract class QueueCalls extends EventEmitter {
  protected abstract readonly shared: SharedQueue
  protected abstract readonly order: CallOrder
  private retriesUntil: Millis | undefined

  protected get queue(): JobQueue {
    return this.shared.queue
  }

  protected onJob<T>(id: string, act: (queue: JobQueue) => Promise<T>): Promise<T> {
    return this.order.run(lanesOf(id), () => act(this.queue))
  }

  protected onScheduler<T>(key: string, act: (queue: JobQueue) => Promise<T>): Promise<T> {
    return this.order.run([`scheduler:${key}`], () => act(this.queue))
  }

  private reading<T>(act: (queue: JobQueue) => Promise<T>): Promise<T> {
    return this.order.afterAll(() => act(this.queue))
  }

  private exclusively<T>(act: (queue: JobQueue) => Promise<T>): Promise<T> {
    return this.order.exclusive(() => act(this.queue))
  }

  // One job

  async updateData<T, R, N extends string>({ id = '' }: MinimalJob<T, R, N>, data: T): Promise<void> {
    const fields = { data: JSON.stringify(data) ?? '{}' }
    await this.onJob(id, (queue) => operate.setFields(queue, id, 'updateData', fields))
  }

  async updateProgress(id: string, progress: JobProgress): Promise<void> {
    await this.order.merge(lanesOf(id)[2], JSON.stringify(progress) ?? '0', async (updates) => {
      await operate.setFields(this.queue, id, 'updateProgress', { progressJson: updates.at(-1) as string })
      return updates.map((data) => this.queue.emit('progress', { jobId: id, data }))
    })
  }

  async addLog(id: string, given: string, kept?: number): Promise<number> {
    const row = String(given ?? '')
    const [bytes, limit] = [Buffer.byteLength(row), this.queue.store.valueBytesMax - 1_024]
    if (bytes > limit) {
      const reason = `a log row of job ${id} takes ${bytes} bytes, but the limit is ${limit}`
      throw new RingspunError('value-too-large', reason, { bytes, limit })
    }
    return this.order.merge(lanesOf(id)[1], { row, kept: numberOf(kept) }, (rows) =>
      appendToLog(this.queue, id, rows),
    )
  }

  clearLogs(id: string, kept?: number): Promise<void> {
    return this.onJob(id, (queue) => trimLog(queue, id, numberOf(kept)))
  }

  getJobLogs(
    id: string,
    start: number,
    end: number,
    asc: boolean,
  ): Promise<{ logs: string[]; count: number }> {
    return this.onJob(id, (queue) => readLog(queue, id, numberOf(start), numberOf(end, -1), asc))
  }

  changeDelay(id: string, delay: Millis): Promise<void> {
    return this.onJob(id, (queue) => operate.changeDelay(queue, id, numberOf(delay)))
  }

  changePriority(id: string, priority = 0, lifo = false): Promise<void> {
    return this.onJob(id, (queue) => operate.changePriority(queue, id, numberOf(priority), lifo))
  }

  promote(id: string): Promise<void> {
    return this.onJob(id, (queue) => operate.promote(queue, id))
  }

  retryFinishedJob<T, R, N extends string>(
    { id = '' }: MinimalJob<T, R, N>,
    state: Finished,
    options: RetryOptions = {},
  ): Promise<void> {
    return this.onJob(id, (queue) => operate.retry(queue, id, state, options))
  }

  remove(id: string, removeChildren: boolean): Promise<number> {
    return this.onJob(id, async (queue) => Number(await operate.removeOne(queue, String(id), removeChildren)))
  }

  async getJobData(id: string): Promise<JobJson | undefined> {
    // `getJobs` calls this for all jobs of its page at once.
    const stored = await this.order.paced(() => this.onJob(id, (queue) => findJob(queue, id)))
    return stored && jsonOf(stored)
  }

  getState(id: string): Promise<JobState | 'unknown'> {
    return this.onJob(id, (queue) => stateOf(queue, id))
  }

  async isJobInState(state: string, id: string): Promise<boolean> {
    return (await this.getState(id)) === (state === 'wait' ? 'waiting' : state)
  }

  async isFinished(id: string, returnValue?: boolean): Promise<number | [number, string]> {
    const result = await this.onJob(id, (queue) => resultOf(queue, id))
    return returnValue ? result : result[0]
  }

  // Many jobs

  /** BullMQ calls this until it returns 0. Jobs that finish again meanwhile are not retried a second time. */
  async retryFinishedJobs(state: Finished = 'failed', count?: number, timestamp?: number): Promise<number> {
    return this.exclusively(async (queue) => {
      const until = numberOf(timestamp, this.retriesUntil ?? Date.now())
      this.retriesUntil = undefined
      const left = await operate.retryMany(queue, state, batchOf(count), until)
      if (left > 0) this.retriesUntil = until
      return left
    })
  }

  promoteJobs(count?: number): Promise<number> {
    return this.exclusively((queue) => operate.promoteMany(queue, batchOf(count)))
  }

  drain(delayed: boolean): Promise<void> {
    return this.exclusively((queue) => operate.drain(queue, delayed))
  }

  async cleanJobsByState(state: string, until: Millis, limit = 0): Promise<string[]> {
    const list = listOf(state)
    if (list === undefined) return []
    return this.exclusively((queue) => operate.clean(queue, list, numberOf(until), numberOf(limit)))
  }

  obliterate({ force, count }: { force: boolean; count: number }): Promise<number> {
    return this.exclusively((queue) => operate.obliterate(queue, force, batchOf(count)))
  }

  removeOrphanedJobs(_count?: number, limit = 0): Promise<number> {
    return this.reading(async (queue) => {
      await completeAbandoned(queue)
      return removeOrphans(queue, numberOf(limit) || Number.POSITIVE_INFINITY)
    })
  }

  getCounts(types: JobType[], delayedBefore?: number): Promise<number[]> {
    return this.reading((queue) => countJobs(queue, types, delayedBefore))
  }

  getCountsPerPriority(priorities: number[]): Promise<number[]> {
    return this.reading((queue) => countByPriority(queue, priorities))
  }

  async getRanges(types: JobType[], start = 0, end = -1, asc = false): Promise<[string][]> {
    return (await this.reading((queue) =>
      pagesOfIds(queue, types, numberOf(start), numberOf(end, -1), asc),
    )) as [string][]
  }

  getMetrics(state: Finished, start = 0, end = -1): Promise<[string[], string[], number]> {
    return finishedMetrics(this.queue, state, numberOf(start), numberOf(end, -1))
  }

  // Children

  getDependencyCounts(id: string, types: string[]): Promise<number[]> {
    return Promise.all(types.map((type) => countChildren(this.queue, id, type as ChildState)))
  }

  getDependencies(id: string, options: DependenciesOpts): Promise<Dependencies> {
    return dependenciesOf(this.queue, id, options)
  }

  getProcessedChildrenValues(id: string): Promise<Record<string, string>> {
    return childValues(this.queue, id, 'processed')
  }

  getIgnoredChildrenFailures(id: string): Promise<Record<string, string>> {
    return childValues(this.queue, id, 'ignored')
  }

  removeUnprocessedChildren(id: string): Promise<void> {
    return this.onJob(id, async (queue) => {
      const parent = await findJob(queue, id)
      if (parent?.isParent) await removeChildren(familyOf(queue, parent), 'unprocessed')
    })
  }

  removeChildDependency(id: string, parentKey: string): Promise<boolean> {
    return this.onJob(id, (queue) => operate.detachFromParent(queue, id, parentKey))
  }

  paginate(
    key: string,
    options: { readonly start: number; readonly end: number; readonly fetchJobs?: boolean },
  ): Promise<ChildrenPage> {
    return pageOfChildren(this.queue, key, options)
  }

  // Schedulers and deduplication

  async removeJobScheduler(key: string): Promise<number> {
    return (await this.onScheduler(key, (queue) => removeScheduler(queue, key))) ? 0 : 1
  }

  async getJobScheduler(key: string): Promise<[string[] | null, string | null]> {
    const scheduler = await this.onScheduler(key, (queue) => readScheduler(queue, key))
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
    const schedulers = await this.reading((queue) =>
      schedulersOf(queue, numberOf(start), numberOf(end, -1), asc),
    )
    return schedulers.flatMap(({ key, rank }) => [key, String(rank)])
  }

  getJobSchedulersCount(): Promise<number> {
    return this.reading(({ lists }) => lists.count('schedulers'))
  }

  getDeduplicationJobId(id: string): Promise<string | null> {
    return this.order.run([`once:${id}`], () => deduplicationJobId(this.queue, id))
  }

  removeDeduplicationKey(id: string, jobId?: string): Promise<number> {
    return this.order.run([`once:${id}`], () => liftMarker(this.queue, id, jobId))
  }

  deleteDeduplicationKey(id: string): Promise<number> {
    return this.removeDeduplicationKey(id)
  }

  // Settings and limits

  pause(isPaused: boolean): Promise<void> {
    return this.exclusively(async (queue) => {
      await queue.changeSettings(({ paused: _paused, ...fields }) =>
        isPaused ? { ...fields, paused: '1' } : fields,
      )
      queue.emit(isPaused ? 'paused' : 'resumed')
    })
  }

  async setQueueMeta(values: Record<string, string | number>): Promise<number> {
    const texts = Object.entries(values).map(([name, value]) => [name, String(value)])
    await this.queue.changeSettings((fields) => ({ ...fields, ...Object.fromEntries(texts) }))
    return texts.length
  }

  async removeQueueMetaFields(names: string[]): Promise<number> {
    let removed = 0
    await this.queue.changeSettings((fields) => {
      const kept = Object.entries(fields).filter(([name]) => !names.includes(name))
      removed = Object.keys(fields).length - kept.length
      return Object.fromEntries(kept)
    })
    return removed
  }

  async getQueueMeta(): Promise<Record<string, string>> {
    return { ...(await this.reading((queue) => queue.latestSettings())) }
  }

  async getQueueMetaFields(names: string[]): Promise<(string | null)[]> {
    const settings = await this.getQueueMeta()
    return names.map((name) => settings[name] ?? null)
  }

  async getQueueMetaField(name: string): Promise<string | null> {
    return (await this.getQueueMeta())[name] ?? null
  }

  async hasQueueMetaField(name: string): Promise<boolean> {
    return (await this.getQueueMetaField(name)) !== null
  }

  async isMaxed(): Promise<boolean> {
    return isFull(this.queue, concurrencyOf(await this.getQueueMeta()))
  }

  async getRateLimitTtl(maxJobs?: number): Promise<number> {
    const max = numberOf(maxJobs) || Number((await this.getQueueMeta())['max'])
    return max ? this.shared.limiter.msUntilFree(max) : this.shared.limiter.msOfWindow()
  }

  setRateLimit(ms: Millis): Promise<void> {
    return this.exclusively(() => this.shared.limiter.stopFor(numberOf(ms)))
  }

  removeRateLimitKey(): Promise<number> {
    return this.exclusively(async () => Number(await this.shared.limiter.reset()))
  }

  async removeDeprecatedPriorityKey(): Promise<number> {
    return 0
  }
}
