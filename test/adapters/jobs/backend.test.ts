// Tests the behavior of the BullMQ backend that the two checkers do not reach, on the in-memory stand-in.

import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { type Job, type Processor, withBackend } from 'bullmq'
import { expect, onTestFinished, test, vi } from 'vitest'
import { bullmq, type JobCluster } from '../../../dist/adapters/bullmq.js'
import { RingspunError } from '../../../dist/base/errors.js'
import { seededRandom } from '../../../dist/base/random.js'
import { type Faults, MemoryStore, memoryCluster, noFaults } from './memory-cluster.js'

const nextTurn = () => new Promise<void>((resolve) => setImmediate(resolve))

async function startProcess(store = new MemoryStore(), faults: Faults = noFaults) {
  const { Queue, Worker, QueueEvents } = withBackend(await bullmq(memoryCluster(store, faults)))
  const options = { connection: {} }
  const closing = <T extends { close(force?: boolean): Promise<void> }>(user: T): T => {
    onTestFinished(() => user.close(true))
    return user
  }
  return {
    queue: closing(new Queue('old', options)),
    events: () => closing(new QueueEvents('old', options)),
    worker: (work: Processor | null, more = {}) => closing(new Worker('old', work, { ...options, ...more })),
  }
}

/**
 * Counts the calls of a method. After 1,000 calls it yields to the event loop, so that a busy loop fails the
 * test instead of hanging it.
 */
function countCalls(object: object, name: string): () => number {
  const methods = object as Record<string, (...all: unknown[]) => Promise<unknown>>
  const method = methods[name]?.bind(object) as (...all: unknown[]) => Promise<unknown>
  let calls = 0
  methods[name] = (...all) => (++calls > 1_000 ? nextTurn().then(() => method(...all)) : method(...all))
  return () => calls
}

async function passTurns(count: number): Promise<void> {
  for (let turn = 0; turn < count; turn++) await nextTurn()
}

test('queues that an earlier release stored keep running', async () => {
  const store = new MemoryStore()
  const records = JSON.parse(readFileSync(new URL('../../fixtures/queues-1.json', import.meta.url), 'utf8'))
  for (const [key, value] of records) store.write(key, value)
  const { queue, worker } = await startProcess(store)
  const logged = (await queue.getJob('logged')) as Job
  expect(logged.progress).toEqual({ share: 0.5 })
  await logged.log('new row')
  expect((await queue.getJobLogs('logged')).logs).toEqual(['old row', 'new row'])
  const results = new Map<string, unknown[]>()
  worker(async (job) => results.set(job.name, Object.values(await job.getChildrenValues())) && job.name)
  const names = ['active', 'daily', 'due', 'kept', 'open-child', 'parent', 'throttled', 'waiting']
  await expect.poll(() => [...results.keys()].sort()).toEqual(names)
  await expect.poll(() => queue.getActiveCount()).toBe(0)
  expect(results.get('parent')).toEqual(['old result', 'open-child'])
  for (const id of ['simple', 'throttle'])
    await queue.add('dropped', {}, { deduplication: { id }, delay: 1e9 })
  expect((await queue.getDelayed()).map(({ name, data }) => [name, data])).toEqual([
    ['daily', { n: 1 }],
    ['later', {}],
  ])
  await queue.obliterate({ force: true })
  expect(store.live()).toEqual([])
})

test('a busy worker starts jobs in the order in which they were added', async () => {
  const random = seededRandom(1)
  const { queue, worker } = await startProcess(new MemoryStore(), {
    ...noFaults,
    point: () => passTurns(1 + random() * 6),
  })
  const numbers = Array.from({ length: 1_000 }, (_, n) => n)
  await queue.addBulk(numbers.map((n) => ({ name: 'job', data: n })))
  const started: number[] = []
  worker(async ({ data }) => started.push(data), { concurrency: 64 })
  await expect.poll(() => started.length).toBe(numbers.length)
  expect(started).toEqual(numbers)
})

test('a large bulk has a bounded number of writes in flight, and its ids follow its order', async () => {
  let [inFlight, most] = [0, 0]
  const point = async () => {
    most = Math.max(most, ++inFlight)
    await nextTurn()
    inFlight--
  }
  const { queue } = await startProcess(new MemoryStore(), { ...noFaults, point })
  const numbers = Array.from({ length: 3_000 }, (_, n) => n + 1)
  const jobs = await queue.addBulk(numbers.map((n) => ({ name: 'job', data: n })))
  expect(jobs.map(({ id }) => Number(id))).toEqual(numbers)
  expect(await queue.getWaitingCount()).toBe(numbers.length)
  expect(most).toBeLessThan(600)
})

test('close resolves only after other processes have been notified of a new job', async () => {
  const store = new MemoryStore()
  const channel = 'bullmq:work:bull:old'
  const messages: string[] = []
  store.channels.on(channel, ({ message }) => messages.push(String(message)))
  const { queue } = await startProcess(store)
  await queue.add('job', {})
  await queue.close()
  expect(messages.join()).toContain('"list":"wait"')
})

test('a new worker subscribes to notifications before it first looks for a job', async () => {
  const store = new MemoryStore()
  const cluster: JobCluster = memoryCluster(store, noFaults)
  const subscribe: JobCluster['subscribe'] = (...all) => passTurns(50).then(() => cluster.subscribe(...all))
  const { Worker } = withBackend(await bullmq({ ...cluster, subscribe }))
  const worker = new Worker('old', async () => {}, { connection: {} })
  onTestFinished(() => worker.close(true))
  await once(worker, 'drained')
  expect(store.channels.listenerCount('bullmq:work:bull:old')).toBe(1)
})

test('a log may be larger than a value, and rows that are not awaited precede the result', async () => {
  const { queue, worker } = await startProcess()
  const rows = Array.from({ length: 5_000 }, (_, n) => `row ${n}`.padEnd(100))
  const job = await queue.add('job', {})
  worker(async (active) => {
    for (const row of rows) void active.log(row)
  })
  await expect.poll(() => job.getState()).toBe('completed')
  expect(await queue.getJobLogs(job.id as string)).toEqual({ logs: rows, count: rows.length })
  await expect(job.log('x'.repeat(70_000))).rejects.toMatchObject({ code: 'value-too-large' })
})

test('another process receives events that are larger than a message', async () => {
  const store = new MemoryStore()
  const [here, there] = await Promise.all([startProcess(store), startProcess(store)])
  const events = here.events()
  await events.waitUntilReady()
  const result = '"'.repeat(25_000)
  const completed = new Promise((resolve) =>
    events.on('completed', ({ returnvalue }) => resolve(returnvalue)),
  )
  await here.queue.add('job', {})
  there.worker(async () => result)
  expect(await completed).toBe(result)
})

test('numbers may be given as strings', async () => {
  const { queue, worker } = await startProcess()
  const job = await queue.add('job', {}, { delay: '60000' as never })
  await queue.upsertJobScheduler('tick', { every: '3600000' as never })
  const first = await worker(null, { lockDuration: '30000' }).getNextJob('token', { block: false })
  const tickAt = Number(first.id?.split(':')[2])
  expect((await queue.getJobScheduler('tick'))?.next).toBe(tickAt + 3_600_000)
  expect(await queue.getJob(job.id as string)).toMatchObject({ delay: 60_000 })
  expect(await job.getState()).toBe('delayed')
})

test('a worker backs off when every request fails at once', async () => {
  let isClosed = false
  const point = () =>
    isClosed ? Promise.reject(new RingspunError('closed', 'the cluster is closed')) : nextTurn()
  const { queue, worker } = await startProcess(new MemoryStore(), { ...noFaults, point })
  await queue.addBulk([1, 2, 3].map((data) => ({ name: 'job', data })))
  const onError = vi.fn()
  const busy = worker(async () => {
    isClosed = true
  }).on('error', onError)
  const fetches = countCalls(busy.getBackend(), 'moveToActive')
  await expect.poll(() => onError.mock.calls.length).toBeGreaterThan(3)
  expect(fetches()).toBeLessThan(50)
})

test('a worker blocks again after it was paused and resumed during a job', async () => {
  const { queue, worker } = await startProcess()
  const { promise: released, resolve: release } = gate()
  const busy = worker(() => released)
  const fetches = countCalls(busy.getBackend(), 'moveToActive')
  const job = await queue.add('job', {})
  await expect.poll(() => job.getState()).toBe('active')
  void busy.pause()
  await busy.resume()
  release()
  await expect.poll(() => job.getState()).toBe('completed')
  await passTurns(200)
  expect(fetches()).toBeLessThan(20)
  const next = await queue.add('job', {})
  await expect.poll(() => next.getState()).toBe('completed')
})

function gate() {
  let resolve = () => {}
  const promise = new Promise<void>((given) => {
    resolve = given
  })
  return { promise, resolve }
}

test('a disconnected worker takes no job, and neither it nor a listener spins', async () => {
  const { queue, worker, events } = await startProcess()
  const [idle, listener] = [worker(async () => {}), events()]
  const counts = [
    countCalls(idle.getBackend(), 'moveToActive'),
    countCalls(listener.getBackend(), 'readEvents'),
  ]
  await new Promise((resolve) => idle.once('drained', () => resolve(undefined)))
  await Promise.all([idle.disconnect(), listener.disconnect()])
  const job = await queue.add('job', {})
  await passTurns(200)
  expect(await job.getState()).toBe('waiting')
  for (const count of counts) expect(count()).toBeLessThan(20)
})
