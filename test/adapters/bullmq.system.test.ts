// Tests BullMQ queues and workers on a cluster. Each call of `bullmq` represents a process, which shares no
// state with the others except through the cluster.

import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type Job, UnrecoverableError, type Worker, withBackend } from 'bullmq'
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from 'vitest'
import { bullmq } from '../../dist/adapters/bullmq.js'
import { openStore } from '../../dist/adapters/bullmq-queue/open-bucket.js'
import type { Cluster } from '../../dist/index.js'
import { expectRefused, openShared } from '../client/helpers.js'
import { until } from '../runtime/threads/cluster-helpers.js'

const connection = {}
/** Must match the declaration in src/adapters/bullmq-queue/records.ts. */
const indexes = { places: ['queue', 'list', 'rank', 'turn'] }
let cluster: Cluster

beforeAll(async () => {
  const dir = mkdtempSync(join(tmpdir(), 'ringspun-jobs-'))
  afterAll(() => rmSync(dir, { recursive: true, force: true }))
  cluster = await openShared({ dir })
})

async function startProcess() {
  const { Queue, Worker, QueueEvents, FlowProducer } = withBackend(await bullmq(cluster))
  const closing = <T extends { close(): Promise<void> }>(user: T): T => {
    onTestFinished(() => user.close())
    return user
  }
  return {
    queue: (name: string) => closing(new Queue(name, { connection })),
    events: async (name: string) => {
      const events = closing(new QueueEvents(name, { connection }))
      await events.waitUntilReady()
      return events
    },
    worker: (name: string, work: (job: Job) => Promise<unknown>, options = {}) =>
      closing(new Worker(name, work, { connection, ...options })),
    flows: () => closing(new FlowProducer({ connection })),
  }
}

/** Resolves when the worker has completed `count` jobs. */
function completed(worker: Worker, count: number): Promise<void> {
  return new Promise((resolve) => {
    let left = count
    worker.on('completed', () => --left === 0 && resolve())
  })
}

test('a worker takes jobs in priority order, runs delayed jobs when they are due, and retries failed ones', async () => {
  const { queue, worker } = await startProcess()
  const mail = queue('order')
  await Promise.all([
    mail.add('third', {}, { priority: 2 }),
    mail.add('second', {}, { priority: 1 }),
    mail.add('first', {}),
  ])
  await mail.add('fifth', {}, { delay: 50, priority: 4 })
  await mail.add('fourth', {}, { priority: 3, attempts: 2, backoff: 100 })
  expect(await mail.getJobCounts('waiting', 'prioritized', 'delayed')).toEqual({
    waiting: 1,
    prioritized: 3,
    delayed: 1,
  })
  const done: string[] = []
  const working = worker('order', async ({ name, attemptsMade }) => {
    done.push(name)
    if (name === 'fourth' && attemptsMade === 0) throw new Error('try again')
  })
  await completed(working, 5)
  expect(done.slice(0, 3)).toEqual(['first', 'second', 'third'])
  expect(done.slice(3).sort()).toEqual(['fifth', 'fourth', 'fourth'])
  expect(await mail.getJobCounts('completed', 'failed', 'active')).toEqual({
    completed: 5,
    failed: 0,
    active: 0,
  })
})

test('a new worker emits drained only after the jobs that were added immediately', async () => {
  const { queue, worker } = await startProcess()
  const done: string[] = []
  const working = worker('drained', async ({ name }) => void done.push(name))
  const drained = new Promise((resolve) => working.once('drained', () => resolve([...done])))
  await queue('drained').addBulk(['first', 'second'].map((name) => ({ name, data: {} })))
  expect(await drained).toEqual(['first', 'second'])
})

test('a process is notified of the result of a job that another process ran', async () => {
  const [here, there] = await Promise.all([startProcess(), startProcess()])
  const events = await here.events('results')
  there.worker('results', async ({ data }) => {
    if (data.n === 0) throw new UnrecoverableError('no number')
    return data.n * 2
  })
  const queue = here.queue('results')
  const [bad, good] = await queue.addBulk([0, 21].map((n) => ({ name: 'double', data: { n } })))
  expect(await good?.waitUntilFinished(events, 30_000)).toBe(42)
  await expect(bad?.waitUntilFinished(events, 30_000)).rejects.toThrow('no number')
})

test('a stalled job is completed by exactly one other worker', async () => {
  const [here, there] = await Promise.all([startProcess(), startProcess()])
  const queue = here.queue('stalled')
  const job = await queue.add('once', {})
  const gone = here.worker('stalled', async () => {}, { autorun: false, lockDuration: 200 })
  const taken = await gone.getNextJob('token of the dead')
  expect(taken?.id).toBe(job.id)
  const heir = there.worker('stalled', async () => 'done', { stalledInterval: 50 })
  await completed(heir, 1)
  await expect(taken?.moveToCompleted('late', 'token of the dead', false)).rejects.toThrow('Missing lock')
  expect((await queue.getJob(job.id as string))?.returnvalue).toBe('done')
})

test('concurrency and rate limits apply across processes, and each job runs once', async () => {
  const processes = await Promise.all([startProcess(), startProcess()])
  const queue = processes[0].queue('limits')
  await queue.setGlobalConcurrency(2)
  await queue.setGlobalRateLimit(4, 300)
  const begun: { readonly id: string | undefined; readonly at: number }[] = []
  let active = 0
  let activeMax = 0
  const work = async ({ id }: Job) => {
    begun.push({ id, at: performance.now() })
    activeMax = Math.max(activeMax, ++active)
    await new Promise((resolve) => setTimeout(resolve, 5))
    active--
  }
  const workers = processes.map(({ worker }) => worker('limits', work, { concurrency: 4 }))
  let left = 9
  const all = new Promise<void>((resolve) => {
    for (const worker of workers) worker.on('completed', () => --left === 0 && resolve())
  })
  await queue.addBulk(Array.from({ length: 9 }, (_, n) => ({ name: 'limited', data: { n } })))
  await all
  expect(new Set(begun.map(({ id }) => id)).size).toBe(9)
  expect(begun.length).toBe(9)
  expect(activeMax).toBeLessThanOrEqual(2)
  // With nine jobs and four per window, the last one starts in the third window.
  expect((begun[8]?.at ?? 0) - (begun[0]?.at ?? 0)).toBeGreaterThan(300)
})

test('a worker that is closed while it stores a result does not wait for the end of its rate limit', async () => {
  const { queue, worker } = await startProcess()
  const jobs = queue('closing')
  await jobs.add('job', {})
  const hour = 3_600_000
  const options = { limiter: { max: 1, duration: hour }, maximumRateLimitDelay: hour }
  await new Promise((resolve) => {
    const limited = worker('closing', async () => void setImmediate(() => resolve(limited.close())), options)
  })
  expect(await jobs.getCompletedCount()).toBe(1)
})

test('a scheduler produces successive jobs, and jobs with the same deduplication id run once', async () => {
  const { queue, worker } = await startProcess()
  const ticks = queue('ticks')
  await ticks.upsertJobScheduler('clock', { every: 50 }, { name: 'tick' })
  const deduplication = { id: 'report' }
  const one = await ticks.add('report', { n: 1 }, { deduplication })
  const other = await ticks.add('report', { n: 2 }, { deduplication })
  expect(other.id).toBe(one.id)
  const names: string[] = []
  const working = worker('ticks', async ({ name }) => void names.push(name))
  await completed(working, 4)
  expect(names.filter((name) => name === 'report')).toHaveLength(1)
  expect(await ticks.removeJobScheduler('clock')).toBe(true)
  expect(await ticks.getJobSchedulersCount()).toBe(0)
  expect((await ticks.add('report', {}, { deduplication })).id).not.toBe(one.id)
})

test('a parent starts when its children complete in any process, and receives their results', async () => {
  const [here, there] = await Promise.all([startProcess(), startProcess()])
  const children = [1, 2, 3].map((n) => ({ name: 'part', queueName: 'parts', data: { n } }))
  const opts = { removeOnComplete: true }
  const tree = { name: 'sum', queueName: 'sums', children: [...children, { ...children[0], opts }] as never }
  const { job } = await here.flows().add(tree)
  expect(await job.getState()).toBe('waiting-children')
  const parent = await here.queue('sums').getJob(job.id as string)
  await expect(parent?.moveToCompleted(0, '0')).rejects.toThrow('pending dependencies')
  there.worker('parts', async ({ data }) => data.n)
  const sums = here.worker('sums', async (sum) => {
    const values = Object.values(await sum.getChildrenValues<number>())
    return values.reduce((total, value) => total + value, 0)
  })
  await completed(sums, 1)
  expect((await here.queue('sums').getJob(job.id as string))?.returnvalue).toBe(7)
  // A child notifies its parent before it counts as completed.
  const parts = here.queue('parts')
  await expect.poll(() => parts.getActiveCount()).toBe(0)
  expect(await parts.getJobCountByTypes('completed')).toBe(3)
})

test('a parent starts even if a process exits just before notifying it of its child', async () => {
  const { flows, worker } = await startProcess()
  const tree = { name: 'whole', queueName: 'told', children: [{ name: 'part', queueName: 'untold' }] }
  const child = (await flows().add(tree)).children?.[0]?.job.id
  // Recreate the state after the first of the two steps.
  const jobs = cluster.bucket<{ job: object }>('bullmq', { exact: true, indexes })
  const { written } = await jobs.update(`job:bull:untold:${child}`, (stored) => ({
    ...(stored as { job: object }),
    ...{ list: 'ending', rank: Date.now() - 10_000, end: { state: 'completed', isRemoved: false } },
    job: { ...stored?.job, returnvalue: '42' },
  }))
  expect(written).toBe(true)
  worker('untold', async () => 'again', { stalledInterval: 50 })
  const whole = worker('told', async (parent) => Object.values(await parent.getChildrenValues()))
  const ended = new Promise((resolve) => whole.on('completed', (_job, result) => resolve(result)))
  expect(await ended).toEqual([42])
})

test('removeOrphanedJobs removes only the logs and flow links that a crash left behind', async () => {
  const { flows, queue } = await startProcess()
  const tree = { name: 'whole', queueName: 'left', children: [{ name: 'part', queueName: 'left' }] }
  const { job } = await flows().add(tree)
  await job.log('kept')
  const place = { queue: 'bull:left', rank: 0, child: { queue: 'bull:left', id: 'gone' } }
  const jobs = cluster.bucket('bullmq', { exact: true, indexes })
  await jobs.put('child:bull:left:lost:bull:left:gone', { ...place, list: 'unprocessed:lost', turn: 1 })
  await jobs.put('log:bull:left:lost', { rows: ['lost'] })
  expect(await queue('left').removeOrphanedJobs()).toBe(2)
  expect(await queue('left').removeOrphanedJobs()).toBe(0)
  expect(await job.getDependenciesCount()).toMatchObject({ unprocessed: 1 })
  expect((await queue('left').getJobLogs(job.id as string)).logs).toEqual(['kept'])
})

test('a failed child makes its parent fail, continue or wait, depending on the flow options', async () => {
  const { flows, queue, worker } = await startProcess()
  worker('bad-parts', async () => {
    throw new UnrecoverableError('no part')
  })
  const failures: string[] = []
  const parents = worker('wholes', async (job) => Object.values(await job.getIgnoredChildrenFailures()))
  parents.on('failed', (_job, { message }) => failures.push(message))
  const add = async (opts: object) => {
    const child = { name: 'part', queueName: 'bad-parts', opts }
    return (await flows().add({ name: 'whole', queueName: 'wholes', children: [child] })).job.id as string
  }
  const ended = completed(parents, 1)
  const waits = await add({})
  await add({ failParentOnFailure: true })
  const goesOn = await add({ ignoreDependencyOnFailure: true })
  await ended
  expect((await queue('wholes').getJob(goesOn))?.returnvalue).toEqual(['no part'])
  await until('the other parent has failed', () => failures.length === 1)
  expect(failures[0]).toMatch(/^child bull:bad-parts:.* failed$/)
  expect(await (await queue('wholes').getJob(waits))?.getState()).toBe('waiting-children')
})

test('a delayed job starts even if its timer fires before the clock says that it is due', async () => {
  const { queue, worker } = await startProcess()
  const idle = worker('early', async () => {}, { drainDelay: 3_600 })
  await once(idle, 'drained')
  const done = completed(idle, 1)
  const job = await queue('early').add('later', {}, { delay: 1_000 })
  const now = Date.now
  const behind = vi.spyOn(Date, 'now').mockImplementation(() => now() - 100)
  onTestFinished(() => behind.mockRestore())
  await done
  expect(await job.getState()).toBe('completed')
})

test('cleaning a state that has no list removes no job of another state', async () => {
  const { queue, worker } = await startProcess()
  const mail = queue('clean')
  const done = completed(
    worker('clean', async () => {}),
    1,
  )
  const job = await mail.add('kept', {})
  await done
  expect(await mail.clean(0, 0, 'paused')).toEqual([])
  expect(await mail.clean(0, 0, 'completed')).toEqual([job.id])
})

test('progress is stored as JSON, whatever the object contains', async () => {
  const mail = (await startProcess()).queue('progress')
  const job = await mail.add('long', {})
  await job.updateProgress({ at: new Date(0), seen: new Set([1]), share: Number.NaN })
  const { progress } = (await mail.getJob(job.id as string)) as Job
  expect(progress).toEqual({ at: '1970-01-01T00:00:00.000Z', seen: {}, share: null })
})

test('the largest accepted job runs, and its errors are truncated to fit', async () => {
  const { queue, worker } = await startProcess()
  const mail = queue('largest')
  const { valueBytesMax } = cluster.options
  const dataOf = (free: number) => 'x'.repeat(valueBytesMax - free)
  await expectRefused(() => mail.add('too large', dataOf(64 * 1024)), 'value-too-large')
  const job = await mail.add('large', dataOf(65 * 1024), { attempts: 3 })
  await expectRefused(() => job.updateData(dataOf(1024)), 'value-too-large')
  const errors: Error[] = []
  let attempts = 0
  worker('largest', async () => {
    throw new Error(`attempt ${++attempts} ${'!'.repeat(attempts === 3 ? 200_000 : 20_000)}`)
  }).on('error', (error) => errors.push(error))
  await expect.poll(() => job.getState()).toBe('failed')
  expect(await mail.getJob(job.id as string)).toMatchObject({
    attemptsMade: 3,
    failedReason: expect.stringMatching(/^attempt 3 !{10000}/),
  })
  expect(errors).toEqual([])
})

test('a job with a missing parent is refused, and so is a missing cluster', async () => {
  const { flows, queue } = await startProcess()
  const parent = { id: '1', queue: 'bull:flows' }
  await expect(queue('flows').add('child', {}, { parent })).rejects.toThrow('Missing key for parent job')
  const lost = { name: 'child', queueName: 'flows', opts: { parent } }
  await expect(flows().add(lost)).rejects.toThrow('Missing key for parent job')
  const [, sound] = await flows().addBulk([lost, { name: 'alone', queueName: 'flows' }])
  expect(await queue('flows').getJob(sound?.job.id as string)).toBeDefined()
  await expectRefused(() => bullmq(undefined as never), 'option-invalid')
})

test('a bulk that starts over several turns keeps its order, and later calls wait for it', async () => {
  const queue = (await startProcess()).queue('paced')
  const ids = Array.from({ length: 600 }, (_, at) => `job${at}`)
  const added = queue.addBulk(ids.map((jobId) => ({ name: 'job', data: 0, opts: { jobId } })))
  await new Promise(setImmediate)
  const [, jobs] = await Promise.all([added, queue.getJobs('waiting', 0, -1, true)])
  expect(jobs.map(({ id }) => id)).toEqual(ids)
})

test('a record that replaces a removed one does not inherit the expiry of its tombstone', async () => {
  const store = await openStore(cluster, 'replaced-records')
  await store.change('record', () => ({ version: 1 }))
  await store.remove('record')
  expect((await store.bucket.get('record')).expiresAt).toBeGreaterThan(0)
  await store.change('record', () => ({ version: 2 }))
  expect(await store.bucket.get('record')).toMatchObject({ value: { version: 2 }, expiresAt: 0 })
})
