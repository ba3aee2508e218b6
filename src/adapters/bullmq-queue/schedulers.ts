// Job schedulers. A scheduler names one planned job; the worker that takes this job plans the next one.
//
// Invariant: the scheduler record changes only by the compare-and-swap that commits its next job
// (staging.ts). Of any number of concurrent upserts and workers, exactly one plans a job, and the others
// start again.

import type { JobsOptions, RepeatableOptions } from 'bullmq'
import type { Millis } from '../../base/units.js'
import { JobError } from './job-error.js'
import { newJob } from './new-job.js'
import type { JobQueue } from './queue.js'
import { isFinished, isQueued, keyOf, numberOf, type Place, type StoredJob } from './records.js'
import { removeJob } from './remove.js'
import { commitStaged, replacing, staged } from './staging.js'
import { inChunks, versionOf } from './store.js'

/** How many later slots are tried when earlier jobs of the scheduler occupy the next one. */
const slotsMax = 32
const command = 'addJobScheduler'

/** BullMQ copies the repeat options into the options of each job. */
export type IterationOptions = JobsOptions & {
  readonly repeat?: { readonly every?: Millis; readonly offset?: Millis; readonly count?: number }
}

/** Its `rank` is the time of the planned job, which determines the id of that job. */
export interface StoredScheduler extends Place {
  readonly queue: string
  readonly key: string
  /** Strings by name, as in BullMQ's own backends. */
  readonly fields: Readonly<Record<string, string>>
  /** The `born` and the repeat options of the planned job. Both are absent in older records. */
  readonly holder?: string
  readonly repeat?: IterationOptions['repeat']
  /** The planned job finished without a successor, because the schedule is exhausted. */
  readonly isEnded?: boolean
}

export interface Schedule {
  readonly key: string
  readonly data: string
  /** The options of all jobs. */
  readonly template: JobsOptions
  /** The options of the next job. */
  readonly options: IterationOptions
}

interface Current {
  readonly scheduler: StoredScheduler | undefined
  readonly version: string
  readonly planned: StoredJob | undefined
}

interface Slot {
  readonly time: Millis
  /** The job that has the id of this slot, and is to be overwritten. */
  readonly occupant?: StoredJob | undefined
}

const schedulerKey = (queue: JobQueue, key: string) => keyOf('scheduler', queue.name, key)
const idAt = (key: string, time: Millis) => `repeat:${key}:${time}`.toWellFormed()

export function readScheduler(queue: JobQueue, key: string): Promise<StoredScheduler | undefined> {
  return queue.store.read<StoredScheduler>(schedulerKey(queue, key))
}

async function currentOf(queue: JobQueue, key: string): Promise<Current> {
  const { value: scheduler, version } = await queue.store.inspect<StoredScheduler>(schedulerKey(queue, key))
  return { scheduler, version, planned: scheduler && (await queue.settledJob(idAt(key, scheduler.rank))) }
}

async function isUnchanged(queue: JobQueue, key: string, { version }: Current): Promise<boolean> {
  return (await queue.store.inspect(schedulerKey(queue, key))).version === version
}

/** The next time of a job with a fixed interval. */
function nextTime(every: Millis, last: Millis | undefined, offset: Millis, startDate?: Millis): Millis {
  const now = Date.now()
  const slot = Math.floor(now / every) * every + offset
  const upcoming = slot <= now ? slot + every : slot
  if (last !== undefined) return Math.floor(last + every < now ? upcoming : last + every)
  if (startDate !== undefined) return Math.max(startDate, now)
  return Math.floor(offset > 0 ? upcoming : now)
}

/** The first of the times `from`, `from + step` and so on whose id is free or has a replaceable job. */
async function findSlot(
  queue: JobQueue,
  key: string,
  from: Millis,
  step: Millis,
  isSpare: (occupant: StoredJob) => boolean,
): Promise<Slot | undefined> {
  for (let slot = 0; slot <= (step > 0 ? slotsMax : 0); slot++) {
    const time = Math.floor(from + slot * step)
    const occupant = await queue.settledJob(idAt(key, time))
    if (occupant === undefined || isSpare(occupant)) return { time, occupant }
  }
  return undefined
}

/** Tries once to plan a job and write the scheduler. Returns the job, or undefined after a lost race. */
async function plan(
  queue: JobQueue,
  current: Current,
  { time, occupant }: Slot,
  { key, fields: { data = '{}', ...fields } }: Pick<StoredScheduler, 'key' | 'fields'>,
  options: IterationOptions,
  replaced?: StoredJob,
): Promise<StoredJob | undefined> {
  const { store } = queue
  // Overwriting a job cannot be rolled back, so the decision to do so must still be current.
  if (occupant !== undefined && !(await isUnchanged(queue, key, current))) return undefined
  const [id, timestamp] = [idAt(key, time), Date.now()]
  const opts = { ...options, jobId: id, delay: Math.max(time - timestamp, 0) }
  const job = newJob(queue, { id, name: fields['name'] ?? '', data, opts, timestamp, repeatJobKey: key })
  const place = { queue: queue.name, list: 'schedulers', rank: time, turn: 0 }
  const value = { ...place, key, fields, repeat: (job.job.opts as IterationOptions).repeat }
  const admission = {
    key: schedulerKey(queue, key),
    version: current.version,
    value,
    copies: 'data',
  } as const
  const steps = { admission, ...(replaced && replaced.job.id !== id && { replaces: replacing(replaced) }) }
  const stored = staged(queue, { ...occupant, ...job, born: (occupant ?? job).born }, steps)
  const isStaged = await (occupant === undefined
    ? store.insert(queue.jobKey(id), stored, { isForRunningJob: true })
    : store.swap(queue.jobKey(id), versionOf(occupant), stored))
  return isStaged && (await commitStaged(queue, stored)) ? job : undefined
}

/** Creates or changes a scheduler. Returns the id of its next job and the delay of that job. */
export async function upsertScheduler(
  queue: JobQueue,
  schedule: Schedule,
  given: RepeatableOptions,
  patternTime: Millis,
): Promise<[id: string, delay: Millis]> {
  const { key, options } = schedule
  const every = numberOf(given.every)
  const offset = numberOf(given.offset ?? options.repeat?.offset)
  for (;;) {
    const current = await currentOf(queue, key)
    const { scheduler: old, planned } = current
    const replaced = planned && isQueued(planned) ? planned : undefined
    const last = numberOf(old?.fields['every']) === every ? old?.rank : undefined
    const next = every ? nextTime(every, last, offset, given.startDate) : patternTime
    const from = every && replaced && last !== undefined ? last : next
    const isSpare = (job: StoredJob) =>
      job.born === replaced?.born || (!every && !!replaced && isFinished(job))
    const slot = await findSlot(queue, key, from, every || (replaced ? 1 : 0), isSpare)
    if (slot === undefined) {
      if (await isUnchanged(queue, key, current)) throw new JobError(every ? -11 : -10, key, command)
      continue
    }
    // A worker may have taken the planned job since it was read, and a running job must not be overwritten.
    const { occupant } = slot
    if (occupant?.born === replaced?.born && versionOf(occupant) !== versionOf(replaced)) continue
    const storedOffset = replaced ? given.offset : every ? Math.floor(offset || next % every) : offset
    const fields = fieldsOf(schedule, { ...given, offset: storedOffset ?? old?.fields['offset'] }, old)
    const job = await plan(queue, current, slot, { key, fields }, options, replaced)
    if (job !== undefined) return [job.job.id, job.job.delay ?? 0]
  }
}

function fieldsOf(
  { data, template }: Schedule,
  given: Omit<RepeatableOptions, 'offset'> & { readonly offset: unknown },
  old: StoredScheduler | undefined,
): StoredScheduler['fields'] {
  const { name, tz, limit, pattern, startDate, endDate, every, offset } = given
  const opts = JSON.stringify(template ?? {})
  const all = {
    ...{ name, tz, limit, pattern, startDate, endDate, every, offset, data },
    opts: opts === '{}' ? undefined : opts,
    ic: old?.fields['ic'] ?? 1,
  }
  const known = Object.entries(all).filter(([, value]) => value !== undefined && value !== null)
  return Object.fromEntries(known.map(([field, value]) => [field, String(value)]))
}

/** Tries once to plan the job after the planned one. `patternTime` applies if there is no fixed interval. */
async function planFollowing(
  queue: JobQueue,
  current: Current,
  options: IterationOptions,
  patternTime: Millis,
): Promise<StoredJob | undefined> {
  const { key, fields, rank } = current.scheduler as StoredScheduler
  const every = numberOf(fields['every'] ?? options.repeat?.every)
  const time = every
    ? nextTime(every, rank, numberOf(fields['offset'] ?? options.repeat?.offset))
    : patternTime
  // A restore can bring back the following job without the scheduler that names it.
  const isSpare = (job: StoredJob) => isQueued(job) && !job.job.attemptsStarted
  const counted = { ...fields, ic: String(numberOf(fields['ic']) + 1) }
  for (let from = time; ; from += (slotsMax + 1) * (every || 1)) {
    const slot = await findSlot(queue, key, from, every || 1, isSpare)
    if (slot !== undefined) return plan(queue, current, slot, { key, fields: counted }, options)
  }
}

/** Plans the successor of the job that a worker has taken, unless the scheduler has moved on. */
export async function advanceScheduler(
  queue: JobQueue,
  key: string,
  options: IterationOptions,
  patternTime: Millis,
  producerId: string | undefined,
): Promise<string | null> {
  for (;;) {
    const { value: scheduler, version } = await queue.store.inspect<StoredScheduler>(schedulerKey(queue, key))
    if (scheduler === undefined || producerId !== idAt(key, scheduler.rank)) return null
    const job = await planFollowing(queue, { scheduler, version, planned: undefined }, options, patternTime)
    if (job !== undefined) return job.job.id
  }
}

/** Records that the planned job finished without a successor, so that recovery does not plan it again. */
export async function endSchedule(queue: JobQueue, { job, born }: StoredJob): Promise<void> {
  const { repeatJobKey: key, id } = job
  if (key === undefined) return
  await queue.store.change<StoredScheduler>(schedulerKey(queue, key), (found) =>
    found !== undefined && !found.isEnded && id === idAt(key, found.rank) && (found.holder ?? born) === born
      ? { ...found, isEnded: true }
      : undefined,
  )
}

/** Earlier versions did not record the end of a schedule, so only one that cannot end is known to be live. */
function isLive({ isEnded, holder, fields }: StoredScheduler): boolean {
  return !isEnded && (holder !== undefined || (fields['limit'] ?? fields['endDate']) === undefined)
}

/** Plans a job for a live scheduler that has none, as after a restore or an interrupted removal. */
export async function auditScheduler(queue: JobQueue, key: string): Promise<void> {
  for (;;) {
    const current = await currentOf(queue, key)
    const { scheduler, planned } = current
    if (scheduler === undefined || !isLive(scheduler) || (planned && !isFinished(planned))) return
    const { fields, rank } = scheduler
    const { pattern, tz, every } = fields
    const repeat = scheduler.repeat ?? {
      pattern,
      tz,
      every: every && Number(every),
      count: numberOf(fields['ic']),
    }
    const options = { ...JSON.parse(fields['opts'] ?? '{}'), repeat, prevMillis: rank }
    // Only BullMQ can evaluate a pattern. It does so when a worker takes this job, which repeats the last
    // run.
    const job = await (planned === undefined
      ? plan(queue, current, { time: rank }, scheduler, options)
      : planFollowing(queue, current, options, rank))
    if (job !== undefined) return
  }
}

/** Returns false if the scheduler does not exist. The job is removed first, so a crash cannot orphan it. */
export async function removeScheduler(queue: JobQueue, key: string): Promise<boolean> {
  for (;;) {
    const { scheduler, version, planned } = await currentOf(queue, key)
    if (scheduler === undefined) return false
    if (planned !== undefined && isQueued(planned)) {
      const isSame = (found: StoredJob) => versionOf(found) === versionOf(planned)
      if (!(await removeJob(queue, queue.jobKey(planned.job.id), isSame, { emitsEvent: true }))) continue
    }
    if (await queue.store.swap(schedulerKey(queue, key), version, undefined)) return true
  }
}

/** Whether a scheduler names this job. Removing it would stop the scheduler. */
export async function isPlanned(queue: JobQueue, id: string): Promise<boolean> {
  if (!id.startsWith('repeat:')) return false
  const scheduler = await readScheduler(queue, id.slice('repeat:'.length, id.lastIndexOf(':')))
  return scheduler !== undefined && id === idAt(scheduler.key, scheduler.rank)
}

/** Schedulers in the order of their next jobs. */
export async function schedulersOf(
  { lists, store }: JobQueue,
  start: number,
  end: number,
  isAscending: boolean,
): Promise<StoredScheduler[]> {
  const keys = await lists.between('schedulers', start, end, !isAscending)
  const all = await inChunks(keys, (key) => store.read<StoredScheduler>(key))
  return all.filter((scheduler) => scheduler !== undefined)
}
