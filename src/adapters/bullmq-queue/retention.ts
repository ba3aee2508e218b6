// Applies `removeOnComplete` and `removeOnFail`: removes the finished jobs that are too old or too many.

import type { KeepJobs } from 'bullmq'
import type { JobQueue } from './queue.js'
import { type Finished, numberOf } from './records.js'
import { removeJob } from './remove.js'
import { inChunks } from './store.js'

const removedMax = 1_000

export type KeepOption = boolean | number | KeepJobs | undefined

export interface RetentionLimits {
  /** The number of jobs to keep, or undefined for all. */
  readonly count?: number | undefined
  /** In seconds. */
  readonly age?: number | undefined
  /** The most jobs that one run removes because of their age. */
  readonly limit?: number
}

export function keptJobs(option: KeepOption): RetentionLimits {
  if (typeof option === 'number') return keptJobs({ count: option })
  if (typeof option !== 'object' || option === null) return { count: option ? 0 : undefined }
  const given = option as RetentionLimits
  const [count, age] = [numberOf(given.count, -1), numberOf(given.age, -1)]
  const limit = numberOf(given.limit, removedMax)
  return { count: count < 0 ? undefined : Math.floor(count), age: age < 0 ? undefined : age, limit }
}

/** Calls that arrive during a run share the next run. */
export class Retention {
  private readonly running = new Map<string, Promise<void>>()
  private readonly queued = new Map<string, Promise<void>>()
  private readonly callsSinceRun = new Map<string, number>()

  async keep(queue: JobQueue, list: Finished, kept: RetentionLimits): Promise<void> {
    const { count, age } = kept
    if (count === 0 || (count === undefined && age === undefined)) return
    const name = `${list} ${count} ${age}`
    // Each run counts the list, so a large limit may be exceeded by a tenth between runs.
    const calls = (this.callsSinceRun.get(name) ?? Number.POSITIVE_INFINITY) + 1
    this.callsSinceRun.set(name, calls)
    if (age === undefined && calls < (count ?? 0) / 10) return
    const run = () => {
      this.queued.delete(name)
      this.callsSinceRun.set(name, 0)
      const running = trim(queue, list, kept).finally(() => this.running.delete(name))
      this.running.set(name, running)
      return running
    }
    const running = this.running.get(name)
    if (running === undefined) return run()
    if (!this.queued.has(name)) this.queued.set(name, running.catch(() => {}).then(run))
    await this.queued.get(name)
  }
}

async function trim(
  queue: JobQueue,
  list: Finished,
  { count, age, limit = removedMax }: RetentionLimits,
): Promise<void> {
  const { lists } = queue
  const drop = (keys: readonly string[]) =>
    inChunks(keys, (key) => removeJob(queue, key, (stored) => stored.list === list, { keepsMarker: true }))
  if (age !== undefined)
    await drop(await lists.page(list, 0, limit, true, { to: Date.now() - age * 1_000 + 1 }))
  if (count === undefined || (await lists.count(list)) <= count) return
  // Counting from the newest job keeps concurrent runs from removing the surplus twice.
  await drop(await lists.page(list, count, Number.MAX_SAFE_INTEGER, true))
}
