// The rows for BullMQ queues: one for each kind of change that the backend makes, and for its reads.

import { deepEqual, equal } from 'node:assert/strict'
import { dayMs } from '../fixture.mjs'

const onQueue = (use) => async (cell) => use(await cell.bull('Queue', cell.key), cell)
const add = (options) => onQueue((queue) => queue.add('mail', { to: 'ann' }, { jobId: 'job', ...options }))
const state = onQueue((queue) => queue.getJobState('job'))

const read = { accepts: [], isRead: true, prepare: add() }
const change = { accepts: [], isPinned: true, state }
const removal = { ...change, prepare: add(), before: 'waiting', after: 'unknown' }

/** @type {import('./row.js').Rows} */
export const queueRows = {
  'queue.getJob': {
    ...read,
    call: onQueue(async (queue) => equal((await queue.getJob('job')).data.to, 'ann')),
  },
  'queue.getJobs': {
    ...read,
    call: onQueue(async (queue) => equal((await queue.getJobs('wait')).length, 1)),
  },
  'queue.getJobCounts': {
    ...read,
    call: onQueue(async (queue) => deepEqual(await queue.getJobCounts('wait'), { wait: 1 })),
  },
  'queue.add': { ...change, call: add(), before: 'unknown', after: 'waiting' },
  'queue.addBulk': {
    ...change,
    call: onQueue((queue) => queue.addBulk([{ name: 'a' }, { name: 'b' }])),
    state: onQueue((queue) => queue.getWaitingCount()),
    before: 0,
    between: [1],
    after: 2,
  },
  'queue.remove': { ...removal, call: onQueue(async (queue) => equal(await queue.remove('job'), 1)) },
  'queue.drain': { ...removal, call: onQueue((queue) => queue.drain()) },
  'queue.promoteJobs': {
    ...change,
    prepare: add({ delay: dayMs }),
    call: onQueue((queue) => queue.promoteJobs()),
    before: 'delayed',
    after: 'waiting',
  },
  'queue.pause': {
    ...change,
    call: onQueue((queue) => queue.pause()),
    state: onQueue((queue) => queue.isPaused()),
    before: false,
    after: true,
  },
  'queue.upsertJobScheduler': {
    ...change,
    call: onQueue((queue) => queue.upsertJobScheduler('daily', { every: dayMs })),
    state: onQueue((queue) => queue.getJobSchedulersCount()),
    before: 0,
    after: 1,
  },
  'flow.add': {
    ...change,
    async call({ bull, key }) {
      const child = { name: 'child', queueName: key }
      await (await bull('FlowProducer')).add({ ...child, opts: { jobId: 'job' }, children: [child] })
    },
    before: 'unknown',
    after: 'waiting-children',
  },
  'worker that completes a job': {
    ...change,
    suspends: true,
    prepare: add(),
    async call({ bull, key, halfway }) {
      const job = await (await bull('Worker', key)).getNextJob('token', { block: false })
      await halfway()
      await job.moveToCompleted('sent', 'token', false)
    },
    state: async (cell) => (await state(cell)).replace(/^(waiting|active)$/, 'unfinished'),
    before: 'unfinished',
    after: 'completed',
  },
}
