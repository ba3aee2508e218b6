// The random calls of the differential checker. A step draws its arguments once and then runs on both sides.

import type { FlowJob, FlowProducer, Job, JobsOptions, KeepJobs, Queue, Worker } from 'bullmq'
import type { Random } from '../../../dist/base/random.js'
import { pick } from './workload.js'

export interface Side {
  readonly queue: Queue
  readonly worker: Worker
  readonly flows: FlowProducer
  /** The jobs that the worker has taken, oldest first. */
  readonly active: Job[]
}

interface Draw {
  /** Picks one of the arguments, and records it for the failure message. */
  one<const T>(...items: T[]): T
  readonly index: number
}

type Run = (side: Side) => Promise<unknown>

const token = 'token'
const hourMs = 3_600_000
/** A string that was truncated in the middle of an emoji. */
const cut = 'cut 😀'.slice(0, -1)
const asText = (value: number) => String(value) as never

const deduplications = [
  { id: 'simple' },
  { id: 'throttle', ttl: hourMs },
  { id: 'debounce', replace: true },
  { id: 'extended', ttl: hourMs, extend: true, replace: true },
  { id: 'moved', reschedule: true },
  { id: 'latest', keepLastIfActive: true },
]

function optionsOf({ one }: Draw): JobsOptions {
  const kept = () =>
    one<boolean | number | KeepJobs>(false, false, true, 2, { age: 10 }, { age: 5, limit: 1 })
  return {
    ...one({}, {}, { delay: 5_000 }, { delay: 9_000 }, { priority: 1 }, { priority: 2 }, { lifo: true }),
    ...one({}, { attempts: 2 }, { attempts: 3, backoff: { type: 'fixed', delay: asText(4_000) } }),
    ...one({}, { keepLogs: 3 }),
    removeOnComplete: kept(),
    removeOnFail: kept(),
  }
}

/** Runs `act` on the job at a random position of a state, if there is one. */
function onJob(
  { one }: Draw,
  states: Parameters<Queue['getJobs']>[0][],
  act: (job: Job, side: Side) => Promise<unknown>,
): Run {
  const [state, at] = [one(...states), one(0, 1, 2)]
  return async (side) => {
    const jobs = await side.queue.getJobs(state, 0, -1, true)
    const job = jobs[at % jobs.length]
    return job && act(job, side)
  }
}

function onActive({ one }: Draw, act: (job: Job, side: Side) => Promise<unknown>): Run {
  const at = one(0, 1)
  return async (side) => {
    const [job] = side.active.splice(at % side.active.length, 1)
    return job && act(job, side)
  }
}

function treeOf(draw: Draw, id: string, depth: number): FlowJob {
  const { one } = draw
  const count = depth === 0 ? one(1, 2, 3) : depth === 1 ? one(0, 0, 2) : 0
  const onFailure = one(
    'failParentOnFailure',
    'ignoreDependencyOnFailure',
    'removeDependencyOnFailure',
    'continueParentOnFailure',
    'none',
  )
  const opts = { jobId: id, removeOnComplete: one(false, true), ...(depth > 0 && { [onFailure]: true }) }
  const children = Array.from({ length: count }, (_, at) => treeOf(draw, `${id}.${at}`, depth + 1))
  return { name: count > 0 ? 'parent' : 'child', queueName: 'q', data: { id }, opts, children }
}

/** Redis puts the id into the message, and generated ids differ. */
const withoutId = (job: Job) => (error: Error) => error.message.replace(`${job.id}`, 'ID')
const anyState = [
  'waiting',
  'prioritized',
  'delayed',
  'active',
  'waiting-children',
  'completed',
  'failed',
] as const

const steps: Record<string, (draw: Draw) => Run> = {
  add(draw) {
    const options = { ...optionsOf(draw), ...draw.one({}, { jobId: 'x' }, { jobId: 'y' }) }
    const name = draw.one('job', cut)
    return async ({ queue }) => ({ id: (await queue.add(name, { n: draw.index, cut }, options)).id })
  },
  addDeduplicated(draw) {
    const deduplication = draw.one(...deduplications)
    const options = {
      ...optionsOf(draw),
      ...draw.one({}, { delay: 6_000 }),
      ...draw.one({}, {}, { jobId: 'x' }),
      deduplication,
    }
    // The calls are not awaited one by one, so that a debounce must pick the last of them.
    const burst = draw.one([0], [0, 1, 2])
    return async ({ queue }) => {
      const jobs = await Promise.all(burst.map((n) => queue.add('job', { n: draw.index + n / 10 }, options)))
      return [...jobs.map(({ id }) => ({ id })), { id: await queue.getDeduplicationJobId(deduplication.id) }]
    }
  },
  addBulk(draw) {
    const jobs = [0, 1, 2].map((n) => ({
      name: 'job',
      data: { n: draw.index + n / 10 },
      opts: optionsOf(draw),
    }))
    return async ({ queue }) => (await queue.addBulk(jobs)).map(({ id }) => ({ id }))
  },
  addFlow(draw) {
    const tree = treeOf(draw, `f${draw.index}`, 0)
    return async ({ flows }) => (await flows.add(tree)).job.id
  },
  addChild: (draw) =>
    onJob(draw, ['waiting-children'], async ({ id = '', queueQualifiedName: queue }, side) => {
      return (await side.queue.add('child', {}, { jobId: `c${draw.index}`, parent: { id, queue } })).id
    }),
  getFlow: (draw) =>
    onJob(draw, ['waiting-children'], async ({ id = '' }, { flows }) => {
      const { children = [] } = await flows.getFlow({ id, queueName: 'q', maxChildren: 100 })
      return children.map((child) => child?.job.id).sort()
    }),
  take: () => async (side) => {
    const job = await side.worker.getNextJob(token, { block: false })
    if (job) side.active.push(job)
    return { id: job?.id }
  },
  complete(draw) {
    const [result, fetchNext] = [
      draw.one<unknown>(undefined, 0, cut, { rows: '"'.repeat(9_000) }),
      draw.one(false, true),
    ]
    return onActive(draw, async (job, { worker, active }) => {
      const next = await job.moveToCompleted(result, token, fetchNext).catch(withoutId(job))
      if (!Array.isArray(next) || !next[0]) return typeof next === 'string' && next
      const [data, id] = next
      active.push(
        await (worker as never as { nextJobFromJobData: (...all: unknown[]) => Job }).nextJobFromJobData(
          data,
          id,
          token,
        ),
      )
      return { id }
    })
  },
  fail(draw) {
    const reason = draw.one('failed', cut)
    return onActive(draw, async (job) => void (await job.moveToFailed(new Error(reason), token)))
  },
  postpone: (draw) => onActive(draw, (job) => job.moveToDelayed(Date.now() + 2_000, token)),
  giveBack: (draw) =>
    onActive(draw, async (job) =>
      job.priority ? job.moveToDelayed(Date.now() + 1, token) : job.moveToWait(token),
    ),
  wrongToken: (draw) =>
    onJob(draw, ['active', 'waiting'], (job) => job.moveToDelayed(0, 'wrong').catch(withoutId(job))),
  log(draw) {
    const [rows, start, end, asc] = [
      draw.one(2, 12),
      draw.one(0, 1),
      draw.one(-1, 2, 9),
      draw.one(true, false),
    ]
    return onJob(draw, [...anyState], async (job, { queue }) => {
      const lengths = Promise.all(
        Array.from({ length: rows }, (_, n) => job.log(`${n} ${cut}`.padEnd(n * 1_000))),
      )
      return [await queue.getJobLogs(job.id as string, start, end, asc), await lengths]
    })
  },
  clearLogs(draw) {
    const kept = draw.one(0, 2)
    return onJob(draw, [...anyState], async (job, { queue }) => [
      await job.clearLogs(kept),
      await queue.getJobLogs(job.id as string),
    ])
  },
  update: (draw) =>
    onJob(draw, [...anyState], (job) =>
      Promise.all([
        job.updateProgress(1),
        job.updateProgress({ cut }),
        job.updateData({ n: 1 }),
        job.updateData({ n: 2 }),
      ]),
    ),
  changeDelay: (draw) =>
    onJob(draw, ['delayed', 'waiting'], (job) => job.changeDelay(asText(8_000)).catch(withoutId(job))),
  changePriority(draw) {
    const change = draw.one({ priority: 0 }, { priority: 0, lifo: true }, { priority: 1 }, { priority: 3 })
    return onJob(
      draw,
      ['waiting', 'prioritized', 'delayed'],
      async (job) => job.name === 'parent' || job.changePriority(change),
    )
  },
  promote: (draw) => onJob(draw, ['delayed', 'waiting'], (job) => job.promote().catch(withoutId(job))),
  retry(draw) {
    const state = draw.one('failed', 'completed')
    return onJob(draw, [state], (job) => job.retry(state, { resetAttemptsMade: true }))
  },
  remove(draw) {
    const removeChildren = draw.one(true, false)
    return onJob(draw, [...anyState], (job, { queue }) => queue.remove(job.id as string, { removeChildren }))
  },
  removeChildDependency: (draw) =>
    onJob(draw, ['waiting'], async (job) => job.parentKey && job.removeChildDependency()),
  removeUnprocessedChildren: (draw) =>
    onJob(draw, ['waiting-children'], (job) => job.removeUnprocessedChildren()),
  removeDeduplicationKey(draw) {
    const id = draw.one('simple', 'throttle', 'debounce')
    return ({ queue }) => queue.removeDeduplicationKey(id)
  },
  upsertScheduler(draw) {
    const key = draw.one('s', 't')
    const repeat = draw.one(
      { every: 6_000 },
      { every: 6_000, limit: 2 },
      { every: 9_000, offset: 500 },
      { pattern: '*/10 * * * * *' },
    )
    const template = {
      data: draw.one({}, { n: draw.index }),
      opts: draw.one({}, { priority: 1 }, { removeOnComplete: true }),
    }
    return async ({ queue }) => (await queue.upsertJobScheduler(key, repeat, template)).id
  },
  removeScheduler:
    () =>
    async ({ queue }) => {
      const next = (await queue.getJobScheduler('s'))?.next
      const state = await queue.getJobState(`repeat:s:${next}`)
      return state !== 'waiting' && state !== 'prioritized' && queue.removeJobScheduler('s')
    },
  clean(draw) {
    const [grace, state] = [
      draw.one(0, 5_000),
      draw.one('completed', 'failed', 'delayed', 'prioritized', 'wait'),
    ]
    return async ({ queue }) => (await queue.clean(grace, 0, state)).length
  },
  drain(draw) {
    const withDelayed = draw.one(true, false)
    return async ({ queue }) => (await queue.getJobSchedulersCount()) === 0 && queue.drain(withDelayed)
  },
  pause:
    () =>
    async ({ queue, worker }) => {
      await queue.pause()
      const job = await worker.getNextJob(token, { block: false })
      return [job?.id, await queue.isPaused(), await queue.resume()]
    },
  count:
    () =>
    ({ queue }) =>
      Promise.all([queue.getJobCounts(), queue.getCountsPerPriority([0, 1, 2])]),
}

const frequent = ['add', 'addDeduplicated', 'addDeduplicated', 'upsertScheduler', 'fail', 'fail']
const names = [
  ...Object.keys(steps),
  ...frequent,
  ...Array(10).fill('take'),
  ...Array(5).fill('complete'),
] as string[]

export function nextStep(random: Random, index: number): { name: string; run: Run } {
  const name = pick(random, names)
  const drawn: unknown[] = []
  const one = <T>(...items: T[]) => {
    drawn.push(pick(random, items))
    return drawn.at(-1) as T
  }
  const run = (steps[name] as (draw: Draw) => Run)({ one, index })
  return { name: `${index} ${name} ${JSON.stringify(drawn).slice(0, 300)}`, run }
}
