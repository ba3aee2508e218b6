// BullMQ in an existing application: the default backend, classes that are bound to Redis by mistake, queues
// without a data directory, and the queues that `ringspun status` shows. No test may open a connection.

import { once } from 'node:events'
import { Socket } from 'node:net'
import {
  type BackendFactory,
  FlowProducer,
  Queue,
  QueueEvents,
  setDefaultBackendFactory,
  Worker,
  withBackend,
} from 'bullmq'
import { afterEach, beforeEach, describe, expect, onTestFinished, test, vi } from 'vitest'
import { bullmq, connection } from '../../dist/adapters/bullmq.js'
import { queuesStatus } from '../../dist/adapters/bullmq-status.js'
import { Cluster } from '../../dist/index.js'

let cluster: Cluster

beforeEach(async () => {
  vi.spyOn(Socket.prototype, 'connect').mockImplementation(() => {
    throw new Error('a test has tried to open a connection')
  })
  cluster = await Cluster.open({ nodes: 3, partitions: 8, log: () => {} })
})

afterEach(() => {
  const attempts = vi.mocked(Socket.prototype.connect).mock.calls.length
  vi.restoreAllMocks()
  setDefaultBackendFactory()
  expect(attempts).toBe(0)
})

/** Closes the queues and workers in reverse order, and then the cluster. */
function closeAtEnd(...users: { close(): Promise<void> }[]): void {
  const opened = cluster
  onTestFinished(async () => {
    for (const user of [...users.reverse(), opened]) await user.close()
  })
}

test('the plain classes use the default backend, in a cluster without a directory', async () => {
  setDefaultBackendFactory(await bullmq(cluster))
  const queue = new Queue('mail', { connection })
  const worker = new Worker('mail', async ({ data }) => `sent to ${data.to}`, { connection })
  closeAtEnd(queue, worker)
  const completed = once(worker, 'completed')
  await queue.add('welcome', { to: 'ann' })
  expect((await completed)[1]).toBe('sent to ann')
})

test('the backend accepts a promise of a cluster', async () => {
  const classes = withBackend(await bullmq(Promise.resolve(cluster)))
  const queue = new classes.Queue('mail', { connection })
  closeAtEnd(queue)
  await queue.add('welcome', {})
  expect(await queue.getWaitingCount()).toBe(1)
})

describe('a class that is bound to Redis by mistake', () => {
  test('throws if it is given the exported connection', () => {
    closeAtEnd()
    for (const create of [
      () => new Queue('mail', { connection }),
      () => new Worker('mail', async () => {}, { connection }),
      () => new QueueEvents('mail', { connection }),
      () => new FlowProducer({ connection }),
    ]) {
      expect(create).toThrow(/uses Redis, not ringspun.*withBackend/)
    }
    expect(JSON.stringify({ connection })).toBe('{"connection":{}}')
  })

  test('emits one warning if its connection names no server, and none otherwise', async () => {
    closeAtEnd()
    const reached = new Error('reached the stand-in for Redis')
    const standIn: BackendFactory = () => {
      throw reached
    }
    setDefaultBackendFactory(standIn)
    const warn = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
    await bullmq(cluster)
    await bullmq(cluster)
    expect(() => new Queue('mail', { connection: { host: 'redis.invalid' } })).toThrow(reached)
    expect(warn).not.toHaveBeenCalled()
    expect(() => new Queue('mail', { connection: {} })).toThrow(reached)
    expect(warn.mock.calls).toMatchObject([
      [expect.stringContaining('"mail" connects to Redis'), { code: 'RINGSPUN_DEFAULT_REDIS' }],
    ])
  })
})

describe('the status of queues', () => {
  test('counts the jobs of each queue by state', async () => {
    expect(await queuesStatus(cluster)).toEqual({ queues: [] })
    const bound = withBackend(await bullmq(cluster, { bucket: 'jobs' }))
    const [mail, mailer] = [
      new bound.Queue('mail', { connection }),
      new bound.Queue('mailer', { connection }),
    ]
    const worker = new bound.Worker('mailer', undefined, { connection })
    closeAtEnd(mail, mailer, worker)
    for (const options of [{}, { priority: 1 }, { delay: 600_000 }]) await mail.add('job', {}, options)
    await mailer.addBulk([1, 2, 3].map((n) => ({ name: 'job', data: { n } })))
    await (await worker.getNextJob('first')).moveToCompleted('done', 'first', false)
    await (await worker.getNextJob('second')).moveToFailed(new Error('failed'), 'second')
    await worker.getNextJob('third')
    const none = { waiting: 0, active: 0, delayed: 0, waitingChildren: 0, completed: 0, failed: 0 }
    expect(await queuesStatus(cluster)).toEqual({
      queues: [
        { ...none, bucket: 'jobs', name: 'bull:mail', waiting: 2, delayed: 1 },
        { ...none, bucket: 'jobs', name: 'bull:mailer', active: 1, completed: 1, failed: 1 },
      ],
    })
  })

  test('reports a failure instead of rejecting', async () => {
    await bullmq(cluster)
    await cluster.close()
    expect(await queuesStatus(cluster)).toEqual({ queues: [], incomplete: expect.stringContaining('closed') })
  })
})
