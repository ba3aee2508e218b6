// What BullMQ calls to add jobs, to work on them and to hear of them. A queue, a worker and a listener have a backend each, and share what
// this thread knows of the queue.

import type {
  IQueueBackend,
  JobJson,
  JobsOptions,
  KeepJobs,
  MinimalJob,
  MoveToDelayedOpts,
  MoveToWaitingChildrenOpts,
  ParentKeyOpts,
  RepeatableOptions,
  RetryJobOpts,
  WorkerOptions,
} from 'bullmq'
import type { Millis } from '../../base/units.js'
import { type Adding, addJob, putJob, storedJob } from './add.js'
import { expectChild, hasChildren, makeParent, releaseParent } from './children.js'
import { settleEnd, settleRest } from './ending.js'
import type { EventEntry, EventInbox } from './events.js'
import {
  awaitChildren,
  delayJob,
  finishJob,
  freeStalled,
  prolongLock,
  retryJob,
  tellDrained,
} from './finish.js'
import { countFinished } from './metrics.js'
import type { JobQueue } from './queue.js'
import { QueueCalls } from './queue-calls.js'
import { type Finished, JobError, type StoredJob } from './records.js'
import { keptJobs } from './remove.js'
import { addNext, putScheduler } from './schedulers.js'
import type { SharedQueue, SharedQueues } from './shared-queue.js'
import { type Taken, takeJob, waitForWork } from './take.js'

export type Options = Partial<Omit<WorkerOptions, 'connection'>> & { readonly prefix?: string }

/** What a backend must hear of before it is ready. */
export type Hears = 'events' | 'work' | 'nothing'

const prefixDefault = 'bull'
const lockMsDefault: Millis = 30_000
const eventsMsDefault: Millis = 10_000

export class RingspunBackend extends QueueCalls implements IQueueBackend {
  closing: Promise<void> | undefined
  /** Seconds. */
  readonly minimumBlockTimeout = 0.001
  readonly keys = {}
  readonly qualifiedName: string
  private readonly name: string
  private readonly options: Options
  private readonly queues: SharedQueues
  private readonly isWorker: boolean
  private readonly ready: Promise<void>
  private waits = new AbortController()
  /** The `news` of the queue when this worker looked last. */
  private newsSeen = -1
  private readonly inbox: EventInbox | undefined

  /** Without `hears`, BullMQ never closes it, and it keeps nothing. */
  constructor(name: string, options: Options, queues: SharedQueues, hears?: Hears) {
    super()
    this.setMaxListeners(0)
    this.name = name
    this.options = options
    this.queues = queues
    this.isWorker = hears === 'work'
    this.qualifiedName = `${options.prefix ?? prefixDefault}:${name}`
    if (hears !== undefined) queues.join(this.qualifiedName, this)
    if (hears === 'events') this.inbox = this.queue.events.listen()
    this.ready = this.hear(hears)
    this.ready.then(
      () => this.emit('ready'),
      (error) => this.listenerCount('error') > 0 && this.emit('error', error),
    )
  }

  protected get shared(): SharedQueue {
    return this.queues.find(this.qualifiedName)
  }

  // Life

  private async hear(hears: Hears | undefined): Promise<void> {
    if (hears === 'events') await this.queue.hearEvents()
    if (hears === 'work') await this.queue.hearWork()
  }

  async waitUntilReady(): Promise<void> {
    await this.ready
  }

  close(): Promise<void> {
    if (this.closing === undefined) {
      this.closing = Promise.resolve()
      this.waits.abort()
      if (this.inbox !== undefined) this.queue.events.leave(this.inbox)
      // This worker may have been woken for a job that another one is to take now.
      if (this.isWorker) this.queue.announce()
      this.queues.leave(this.qualifiedName, this)
      this.emit('close')
    }
    return this.closing
  }

  async disconnect(): Promise<void> {
    this.waits.abort()
  }

  async disconnectBlocking(): Promise<void> {
    this.waits.abort()
  }

  async reconnectBlocking(): Promise<void> {
    if (this.waits.signal.aborted) this.waits = new AbortController()
  }

  async setName(name: string): Promise<void> {
    this.shared.users.set(this, name)
  }

  async getClientList(): Promise<string[]> {
    return [this.shared.names.map((name) => `name=${name}`).join('\n')]
  }

  forQueue(name: string, prefix = this.options.prefix): RingspunBackend {
    const options = prefix === undefined ? this.options : { ...this.options, prefix }
    return new RingspunBackend(name, options, this.queues)
  }

  toKey(type: string): string {
    return `${this.qualifiedName}:${type}`
  }

  parseNodeKey(key: string): { prefix: string; queueName: string; id: string } {
    const [prefix = '', queueName = '', ...id] = key.split(':')
    return { prefix, queueName, id: id.join(':') }
  }

  clientName(suffix = ''): string {
    return `${this.options.prefix ?? prefixDefault}:${Buffer.from(this.name).toString('base64')}${suffix}`
  }

  // New jobs

  addJob(job: JobJson, jobId: string): Promise<string> {
    return addJob(this.queue, this.shared.adding, job, jobId)
  }

  addJobs(entries: { job: JobJson; jobId: string }[]): Promise<string[]> {
    return Promise.all(entries.map(({ job, jobId }) => this.addJob(job, jobId)))
  }

  async addFlow(
    entries: {
      jobData: JobJson
      jobId: string
      parentKeyOpts: ParentKeyOpts
      prefix: string
      queueName: string
    }[],
  ): Promise<[Error | null, string][]> {
    const jobs = entries.map(({ jobData: job, jobId: id, parentKeyOpts, prefix, queueName }) => {
      const shared = this.queues.find(`${prefix ?? this.options.prefix ?? prefixDefault}:${queueName}`)
      return { job, id, isParent: parentKeyOpts.addToWaitingChildren === true, ...shared }
    })
    return (await addFlow(jobs)).map((result) => (result instanceof Error ? [result, ''] : [null, result]))
  }

  addJobScheduler(
    key: string,
    nextMillis: number,
    data: string,
    template: JobsOptions,
    given: RepeatableOptions,
    options: JobsOptions,
  ): Promise<[string, number]> {
    const schedule = { key, data, template, options }
    return putScheduler(this.queue, this.shared.adding, schedule, given, nextMillis)
  }

  updateJobSchedulerNextMillis(
    key: string,
    nextMillis: number,
    _data: string,
    options: JobsOptions,
    producerId?: string,
  ): Promise<string | null> {
    return addNext(this.queue, this.shared.adding, { key, options }, nextMillis, producerId)
  }

  // A worker

  async moveToActive(token: string, name?: string): Promise<Taken> {
    // A program that makes a worker and adds jobs at once does not expect `drained` before them.
    if (this.newsSeen === -1) await this.shared.adding.settled()
    this.newsSeen = this.queue.news
    const { lockDuration = lockMsDefault, limiter } = this.options
    return takeJob(this.queue, this.shared.beginning, { name, lockDuration, limiter }, token)
  }

  async waitForJob(seconds: number): Promise<{ member: string; score: number } | null> {
    const hasWork = await waitForWork(this.queue, this.newsSeen, seconds * 1_000, this.waits.signal)
    return hasWork ? { member: '0', score: 0 } : null
  }

  moveToCompleted<T, R, N extends string>(
    job: MinimalJob<T, R, N>,
    value: R,
    keep: boolean | number | KeepJobs,
    token: string,
    fetchNext: boolean,
  ): Promise<{ result: Taken | undefined; finishedOn: number }> {
    const fields = { returnvalue: JSON.stringify(value ?? null) }
    return this.finish(
      job.id ?? '',
      token,
      'completed',
      fields,
      keep ?? this.options.removeOnComplete,
      fetchNext,
    )
  }

  moveToFailed<T, R, N extends string>(
    job: MinimalJob<T, R, N>,
    failedReason: string,
    keep: boolean | number | KeepJobs,
    token: string,
    fetchNext: boolean,
    { stacktrace }: { readonly stacktrace?: string } = {},
  ): Promise<{ result: Taken | undefined; finishedOn: number }> {
    const fields = { failedReason, ...(stacktrace !== undefined && { stacktrace }) }
    return this.finish(job.id ?? '', token, 'failed', fields, keep ?? this.options.removeOnFail, fetchNext)
  }

  private async finish(
    id: string,
    token: string,
    state: Finished,
    fields: Partial<JobJson>,
    keep: boolean | number | KeepJobs | undefined,
    fetchNext: boolean,
  ): Promise<{ result: Taken | undefined; finishedOn: number }> {
    const { queue, shared } = this
    const finished = await finishJob(queue, id, token, { state, fields, keep })
    const result = await this.reported(async () => {
      await settleEnd(queue, shared.adding, finished)
      await shared.retention.keep(queue, state, keptJobs(keep))
      const { maxDataPoints } = this.options.metrics ?? {}
      if (maxDataPoints) await countFinished(queue, state, finished.rank, maxDataPoints)
      if ((await queue.settings())['concurrency'] !== undefined) queue.announce()
      const taken = fetchNext && !this.closing ? await this.moveToActive(token, this.options.name) : undefined
      if (!taken?.[0]) await tellDrained(queue)
      return taken
    })
    return { result, finishedOn: finished.rank }
  }

  /** The job has moved: what fails now must not look as if it had not, since BullMQ would have it fail. */
  private async reported<T>(act: () => Promise<T>): Promise<T | undefined> {
    try {
      return await act()
    } catch (error) {
      if (this.listenerCount('error') > 0) this.emit('error', error)
      return undefined
    }
  }

  async moveToDelayed(
    id: string,
    timestamp: number,
    delay: number,
    token = '0',
    { fetchNext, ...attempt }: MoveToDelayedOpts = {},
  ): Promise<Taken | []> {
    await delayJob(this.queue, id, token, { dueAt: timestamp + delay, delay }, attempt)
    if (!fetchNext || this.closing) return []
    const taken = await this.reported(() => this.moveToActive(token, this.options.name))
    return taken?.[0] ? taken : []
  }

  async retryJob(id: string, lifo: boolean, token = '0', attempt: RetryJobOpts = {}): Promise<void> {
    await this.queue.promoteDue()
    await retryJob(this.queue, id, token, lifo, attempt)
  }

  async moveJobFromActiveToWait(id: string, token = '0'): Promise<number> {
    await retryJob(this.queue, id, token, true, { skipAttempt: true })
    return Math.max(await this.shared.beginning.msOfWindow(), 0)
  }

  moveToWaitingChildren(
    id: string,
    token: string,
    { child }: MoveToWaitingChildrenOpts = {},
  ): Promise<boolean> {
    return awaitChildren(this.queue, id, token, child)
  }

  async moveStalledJobsToWait(): Promise<string[]> {
    await settleRest(this.queue, this.shared.adding)
    return freeStalled(this.queue, this.options.maxStalledCount ?? 1)
  }

  async extendLock(id: string, token: string, ms: Millis): Promise<number> {
    return (await prolongLock(this.queue, id, token, Date.now() + ms)) ? 1 : 0
  }

  async extendLocks(ids: string[], tokens: string[], ms: Millis): Promise<string[]> {
    const until = Date.now() + ms
    const held = await Promise.all(ids.map((id, at) => prolongLock(this.queue, id, tokens[at] ?? '', until)))
    return ids.filter((_, at) => !held[at])
  }

  // Events

  async publishEvent({ event, ...fields }: Record<string, string | number>): Promise<string> {
    return this.queue.tell(String(event), fields)
  }

  /** No event is kept for later listeners. */
  async trimEvents(): Promise<number> {
    return 0
  }

  async readEvents(_id: string, blockMs: Millis): Promise<[string, EventEntry[]][] | null> {
    const events = (await this.inbox?.take(blockMs || eventsMsDefault, this.waits.signal)) ?? []
    return events.length > 0 ? [['events', events]] : null
  }
}

// Flows: parents and children that are added together, in any queues.
//
// Invariant: a parent is added when all below it are there. So if the process ends meanwhile, no parent waits for a child that never came.

/** One job of a flow. */
export interface FlowJob {
  readonly job: JobJson
  readonly id: string
  /** It waits for its children. */
  readonly isParent: boolean
  readonly queue: JobQueue
  readonly adding: Adding
}

interface Planned extends FlowJob {
  /** 0: its parent is not in the flow, or it has none. */
  readonly depth: number
  /** Names the tree that it belongs to. */
  readonly root: string
  readonly stored: StoredJob
}

/**
 * Adds trees of parents and children, and returns their ids; or, for the jobs of a tree that BullMQ's rules forbid, why. Each parent comes
 * before its children in `jobs`.
 */
async function addFlow(jobs: readonly FlowJob[]): Promise<(string | JobError)[]> {
  const planned = plan(jobs)
  const trees = new Map<string, Planned[]>()
  for (const job of planned) {
    const tree = trees.get(job.root)
    if (tree === undefined) trees.set(job.root, [job])
    else tree.push(job)
  }
  const adding = Promise.all([...trees.values()].map(addTree))
  // Workers of this thread see all of them together.
  await Promise.all(planned.map(({ queue, adding: { batch } }) => batch.run(queue, () => adding)))
  // Workers of others may have ended some children before their parent came.
  for (const { queue, adding, depth, stored, isParent } of planned) {
    const now = depth > 0 ? await queue.store.read<StoredJob>(queue.jobKey(stored.job.id)) : undefined
    if (now?.list === 'ending') await settleEnd(queue, adding, now)
    if (isParent && !(await hasChildren(queue, stored.job.id, 'unprocessed')))
      await releaseParent(queue, stored.job.id)
  }
  const results = new Map((await adding).flatMap((tree) => [...tree]))
  return planned.map((job) => results.get(job) as string | JobError)
}

function plan(jobs: readonly FlowJob[]): Planned[] {
  const known = new Map<string, Planned>()
  return jobs.map((flowJob) => {
    const { job, id, queue, isParent } = flowJob
    const parent = known.get(job.parentKey ?? '')
    const name = `${queue.name}:${id}`
    const stored = storedJob(queue, job, id, queue.store.turn())
    const waits = { list: 'waiting-children', rank: Date.now(), isParent } as const
    const planned = {
      ...flowJob,
      depth: parent === undefined ? 0 : parent.depth + 1,
      root: parent?.root ?? name,
      stored: isParent ? { ...stored, ...waits } : stored,
    }
    known.set(name, planned)
    return planned
  })
}

async function addTree(jobs: readonly Planned[]): Promise<Map<Planned, string | JobError>> {
  const batches = new Map(jobs.map((job) => [job, job.adding.batch]))
  const ids = new Map<Planned, string>()
  try {
    await Promise.all(jobs.map(prepareParent))
    for (let depth = Math.max(...jobs.map((job) => job.depth)); depth >= 0; depth--)
      await Promise.all(
        jobs.map(async (job) => {
          if (job.depth !== depth) return
          const batch = batches.get(job) as Adding['batch']
          ids.set(job, await putJob(job.queue, batch, job.stored, depth > 0))
        }),
      )
    return ids
  } catch (error) {
    if (!(error instanceof JobError)) throw error
    return new Map(jobs.map((job) => [job, error]))
  }
}

/** Has the parent expect the job. */
async function prepareParent({ queue, depth, stored: { job } }: Planned): Promise<void> {
  if (job.parent?.id === undefined) return
  const parents = queue.sibling(job.parent.queueKey)
  if (depth === 0) await makeParent(parents, job.parent.id, 'addJob')
  else await expectChild(parents, job.parent.id, { queue: queue.name, id: job.id })
}
