// The differential checker. It makes the same random BullMQ calls on Redis and on ringspun, and after every
// step compares the results, the jobs in each state, the schedulers and the events. The calls avoid the
// differences that docs/guides/jobs.md lists.

import * as bull from 'bullmq'
import { vi } from 'vitest'
import type { bullmq } from '../../../dist/adapters/bullmq.js'
import { seededRandom } from '../../../dist/base/random.js'
import { nextStep, type Side } from './differential-steps.js'

const steps = 40
const states = [
  'waiting',
  'prioritized',
  'delayed',
  'active',
  'waiting-children',
  'completed',
  'failed',
] as const

function open(classes: typeof bull, connection: object, prefix: string) {
  const options = { connection, prefix }
  const worker = new classes.Worker('q', null, { ...options, lockDuration: '3600000' as never, name: 'w' })
  const queue = new classes.Queue('q', options)
  const side: Side = { queue, worker, flows: new classes.FlowProducer(options), active: [] }
  const events = new classes.QueueEvents('q', { ...options, autorun: false })
  const generated = new Map<string, string>()
  let lastEvent = '0'
  return {
    side,
    /** Numbers generated ids by first appearance. A lone surrogate becomes one to three U+FFFD on Redis. */
    normalize: (value: unknown): unknown =>
      JSON.parse(JSON.stringify(value ?? null).replace(/\ufffd+/g, '\ufffd'), (name, field) => {
        if (!/^(id|jobId|deduplicatedJobId)$/.test(name) || !/^\d+$/.test(field)) return field
        if (!generated.has(field)) generated.set(field, `generated ${generated.size}`)
        return generated.get(field)
      }),
    async readEvents(): Promise<Record<string, string>[]> {
      await events.waitUntilReady()
      await queue.getBackend().publishEvent({ event: 'end of step' }, 10_000)
      const all: Record<string, string>[] = []
      while (all.at(-1)?.['event'] !== 'end of step')
        for (const [id, fields] of (await events.getBackend().readEvents(lastEvent, 10_000))?.[0]?.[1] ??
          []) {
          lastEvent = id
          all.push(bull.array2obj(fields))
        }
      return all
    },
    close: () => Promise.all([worker.close(true), queue.close(), side.flows.close(), events.close()]),
  }
}

async function describeJob(job: bull.Job): Promise<object> {
  const { id, name, data, progress, returnvalue, failedReason, attemptsMade, attemptsStarted, priority } = job
  const { parentKey, processedOn, finishedOn, processedBy, deferredFailure, repeatJobKey, deduplicationId } =
    job
  const { processed, unprocessed, ignored, failed } =
    name === 'parent' ? await job.getDependencies() : ({} as never)
  return {
    ...{
      id,
      name,
      data,
      progress,
      returnvalue,
      failedReason,
      attemptsMade,
      attemptsStarted,
      priority,
      parentKey,
    },
    ...{
      processedOn,
      finishedOn,
      processedBy,
      deferredFailure,
      repeatJobKey,
      deduplicationId,
      delay: job.delay,
    },
    children: { processed, ignored, unprocessed: unprocessed?.sort(), failed: failed?.sort() },
  }
}

async function snapshot({ queue }: Side): Promise<object> {
  const jobs = await Promise.all(
    states.map(async (state) => [
      state,
      await Promise.all((await queue.getJobs([state], 0, -1, true)).map(describeJob)),
    ]),
  )
  return { ...Object.fromEntries(jobs), schedulers: await queue.getJobSchedulers() }
}

/** Redis releases a parent between the removal of its children and its own removal. */
function withoutLastRelease(events: Record<string, string>[]): Record<string, string>[] {
  const idsOf = (name: string, prev: string) =>
    events.filter((each) => each['event'] === name && each['prev'] === prev).map((each) => each['jobId'])
  const ids = idsOf('waiting', 'waiting-children').filter((id) => idsOf('removed', 'wait').includes(id))
  return events.flatMap((each): Record<string, string> | [] => {
    if (!ids.includes(each['jobId'])) return each
    return each['event'] === 'removed' ? { ...each, prev: 'waiting-children' } : []
  })
}

export interface Difference {
  readonly calls: readonly string[]
  readonly redis: unknown
  readonly ringspun: unknown
}

/** Runs one seed. `compare` throws if the two sides differ. */
export async function compareWithRedis(
  backend: Awaited<ReturnType<typeof bullmq>>,
  redis: { readonly path: string },
  seed: number,
  compare: (difference: Difference) => void,
): Promise<void> {
  const random = seededRandom(seed)
  const prefix = `${bull.randomUUID()}:app`
  // BullMQ passes its own clock to Redis, so both sides see the same time.
  vi.useFakeTimers({ now: Date.UTC(2030, 0), toFake: ['Date'] })
  const both = [open(bull, redis, prefix), open(bull.withBackend(backend) as never, {}, prefix)] as const
  const calls: string[] = []
  try {
    for (let index = 0; index < steps; index++) {
      vi.setSystemTime(Date.now() + (random() < 0.15 ? 7_001 : 3))
      const { name, run } = nextStep(random, index)
      calls.push(name)
      const outcomes = both.map(async ({ side, normalize, readEvents }) => {
        const result = normalize(await run(side).catch((error) => `error: ${error.message}`))
        const state = normalize(await snapshot(side))
        // The order of events matters within a job.
        const events = normalize(withoutLastRelease(await readEvents())) as { jobId?: string }[]
        return { result, state, events: events.sort((a, b) => `${a.jobId}`.localeCompare(`${b.jobId}`)) }
      })
      const [there, here] = await Promise.all(outcomes)
      compare({ calls, redis: there, ringspun: here })
    }
  } finally {
    vi.useRealTimers()
    await Promise.all(both.map(({ close }) => close()))
  }
}
