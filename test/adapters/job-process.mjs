// A process for bullmq-kills.long.test.ts. It adds jobs, runs them or both until it is killed, or else it
// runs all remaining jobs and exits. It logs what it does to a file.

import { appendFileSync } from 'node:fs'
import { FlowProducer, Queue, Worker } from 'bullmq'
import { bullmq } from '../../dist/adapters/bullmq.js'
import { Cluster } from '../../dist/ringspun.js'

const [role, dir, file, isShared] = process.argv.slice(2)
const note = (...words) => appendFileSync(file, `${words.join(' ')}\n`)
const own = { nodes: 3, partitions: 16, memory: 32 * 1024 * 1024, log: () => {} }
const cluster = await Cluster.open({ dir, ...own, ...(isShared === 'true' && { shared: { lingerMs: 0 } }) })
const backend = await bullmq(cluster)
const connection = {}
const queue = new Queue('jobs', { connection }, backend)
const flows = new FlowProducer({ connection }, backend)

async function add() {
  // Some jobs are delayed, some are prioritized, and some are removed on completion.
  const kinds = [{}, { delay: 100 }, { priority: 3 }, { removeOnComplete: true }]
  const bulk = Array.from({ length: 50 }, () => ({ name: 'job', data: {} }))
  for (let n = 0; ; n++) {
    const opts = kinds[n % 6]
    try {
      if (opts !== undefined) noteAdded(await queue.add('job', { n }, opts))
      else if (n % 6 === 4) await addFlow()
      else if ((await queue.getWaitingCount()) < 500)
        for (const job of await queue.addBulk(bulk)) noteAdded(job)
    } catch (error) {
      note('add-failed', error.code)
    }
  }
}

const noteAdded = ({ id, opts }) => note('added', id, opts.removeOnComplete === true)

async function addFlow() {
  const children = [{}, { removeOnComplete: true }].map((opts) => ({
    name: 'child',
    queueName: 'jobs',
    opts,
  }))
  const tree = await flows.add({ name: 'parent', queueName: 'jobs', children })
  for (const { job } of [tree, ...tree.children]) noteAdded(job)
  for (const { job } of tree.children) note('child', job.id, tree.job.id)
}

function work(name) {
  const does = async ({ id }) => {
    note('begun', id, name, Date.now())
    await new Promise((resolve) => setTimeout(resolve, Math.random() * 10))
    note('ended', id, name, Date.now())
  }
  const locks = { lockDuration: 30_000, stalledInterval: 1_000, maxStalledCount: 1_000 }
  const worker = new Worker('jobs', does, { connection, concurrency: 8, ...locks }, backend)
  worker.on('completed', ({ id }) => note('completed', id, name, Date.now()))
  worker.on('failed', (job, { message }) => note('failed', job?.id, name, message))
  worker.on('error', ({ message }) => note('error', message.replaceAll('\n', ' ')))
}

if (role === 'add' || role === 'both') for (let lane = 0; lane < 4; lane++) void add()
if (role !== 'add') for (let lane = 0; lane < 2; lane++) work(`${process.pid}.${lane}`)
note('open', process.pid)

if (role === 'finish') {
  const unfinished = ['waiting', 'prioritized', 'delayed', 'active', 'waiting-children']
  while ((await queue.getJobCountByTypes(...unfinished)) > 0)
    await new Promise((resolve) => setTimeout(resolve, 100))
  for (const { id } of await queue.getCompleted()) note('kept', id)
  process.exit(0)
}
