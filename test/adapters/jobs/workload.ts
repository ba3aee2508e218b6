// The random calls that the processes of the concurrency checker make. Ids come from small pools, so that
// the processes collide.

import type { FlowJob, FlowProducer, JobsOptions, Queue, Worker } from 'bullmq'
import { type Random, randomBelow } from '../../../dist/base/random.js'
import type { Ledger } from './ledger.js'

export const queueNames = ['a', 'b'] as const

export interface Host {
  readonly queues: [Queue, Queue]
  readonly workers: Worker[]
  readonly flows: FlowProducer
}

export interface Payload {
  readonly uid: string
  /** Jobs in the same group deduplicate each other, by job id or deduplication id. */
  readonly group?: string
  /** The `uid` of the flow's root. `children` holds the uids of this job's children. */
  readonly flow?: string
  readonly children?: readonly string[]
  /** The number of rounds. In each round, the job adds a child with the same id and waits for it. */
  readonly rounds?: number
  readonly round?: number
  /** The number of attempts that fail. */
  readonly fails?: number
  readonly logs?: boolean
}

interface Call {
  readonly queue: Queue
  readonly flows: FlowProducer
  readonly ledger: Ledger
  readonly random: Random
  readonly uid: string
}

export const pick = <T>(random: Random, items: readonly T[]): T =>
  items[randomBelow(random, items.length)] as T

async function add({ queue, ledger }: Call, data: Payload, options: JobsOptions): Promise<void> {
  const accept = ledger.offer([data])
  await queue.add('job', data, options)
  accept()
}

function treeOf(random: Random, uid: string, depth: number, all: Payload[], isShared: boolean): FlowJob {
  const count =
    depth === 0 || (depth === 1 && !isShared && random() < 0.3)
      ? isShared
        ? 2
        : 1 + randomBelow(random, 3)
      : 0
  const uids = Array.from({ length: count }, (_, at) => `${uid}.${at}`)
  const fails = count === 0 && !isShared && random() < 0.2 ? 1 : 0
  const data = { uid, flow: all[0]?.uid ?? uid, fails, ...(count > 0 && { children: uids }) }
  all.push(data)
  const onFailure = fails ? { ignoreDependencyOnFailure: true } : { failParentOnFailure: true }
  const opts = { jobId: uid, removeOnComplete: !isShared && random() < 0.5, ...(depth > 0 && onFailure) }
  const children = uids.map((child) => treeOf(random, child, depth + 1, all, isShared))
  return { name: 'node', queueName: isShared ? 'a' : pick(random, queueNames), data, opts, children }
}

async function addFlow({ flows, ledger, random }: Call, uid: string, isShared: boolean): Promise<void> {
  const all: Payload[] = []
  const tree = treeOf(random, uid, 0, all, isShared)
  const accept = ledger.offer(all)
  await flows.add(tree)
  accept()
}

const modes = {
  simple: {},
  throttle: { ttl: 300 },
  debounce: { ttl: 2_000, extend: true, replace: true },
  latest: { keepLastIfActive: true },
}

const calls = {
  plain(call: Call) {
    const { random, uid } = call
    const options = { delay: pick(random, [0, 0, 200]), priority: pick(random, [0, 0, 2]), attempts: 2 }
    const data = { uid, fails: pick(random, [0, 0, 1]), logs: random() < 0.3 }
    return add(call, data, { ...options, removeOnComplete: pick(random, [false, true, 2]) })
  },
  customId(call: Call) {
    const data = { uid: call.uid, group: `id ${call.queue.name}`, logs: call.random() < 0.3 }
    return add(call, data, { jobId: 'same', removeOnComplete: true })
  },
  async deduplicated(call: Call) {
    const { random, uid, queue } = call
    const id = pick(random, Object.keys(modes) as (keyof typeof modes)[])
    for (let n = 0; n < 3; n++) {
      const options = { deduplication: { id, ...modes[id] }, delay: id === 'debounce' ? 150 : 0 }
      await add(
        call,
        { uid: `${uid}-${n}`, group: `${id} ${queue.name}` },
        { ...options, removeOnComplete: random() < 0.5 },
      )
    }
  },
  flow: (call: Call) => addFlow(call, call.uid, false),
  sharedFlow: (call: Call) => addFlow(call, 'shared', true),
  rounds: (call: Call) => add(call, { uid: call.uid, rounds: 2 }, { removeOnComplete: call.random() < 0.5 }),
  async upsert({ queue, random }: Call) {
    const repeat = pick(random, [
      { every: 3_000 },
      { every: 3_000 },
      { every: 5_000 },
      { pattern: '*/4 * * * * *' },
    ])
    const template = { data: { uid: 'tick' }, opts: { removeOnComplete: random() < 0.5 } }
    // Redis also refuses a pattern whose next job exists.
    await queue.upsertJobScheduler('tick', repeat, template).catch((error) => {
      if (error.code !== -10) throw error
    })
  },
  async removeScheduler({ queue, ledger }: Call) {
    ledger.pendingRemovals++
    await queue.removeJobScheduler('tick')
    ledger.pendingRemovals--
  },
  async remove({ queue, ledger, random }: Call) {
    const job = pick(random, await queue.getJobs(['waiting-children', 'waiting', 'delayed', 'completed']))
    if (job === undefined || job.repeatJobKey || job.data.flow === 'shared') return
    ledger.excuse(job.data)
    await queue.remove(job.id as string, { removeChildren: random() < 0.5 })
  },
}

type Kind = keyof typeof calls
const kinds = [...Object.keys(calls), 'deduplicated', 'flow', 'upsert', 'upsert'] as Kind[]

export async function act(
  { queues, flows }: Host,
  ledger: Ledger,
  random: Random,
  kind = pick(random, kinds),
): Promise<void> {
  await calls[kind]({ queue: queues[random() < 0.8 ? 0 : 1], flows, ledger, random, uid: ledger.nextUid() })
}
