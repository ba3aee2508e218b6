// A BullMQ process on the in-memory stand-in, which a test advances one call at a time.

import { type Job, withBackend } from 'bullmq'
import { onTestFinished, vi } from 'vitest'
import { bullmq } from '../../../dist/adapters/bullmq.js'
import { type MemoryStore, memoryCluster, noFaults } from './memory-cluster.js'

/** `intercept` runs before and after each request of the process, and can hold it up. */
export async function startProcess(
  store: MemoryStore,
  intercept: () => unknown = () => {},
  happens = noFaults.happens,
) {
  const point = async () => {
    await noFaults.point()
    await intercept()
  }
  const backend = withBackend(await bullmq(memoryCluster(store, { point, happens })))
  const options = { connection: {} }
  const queue = new backend.Queue('q', options)
  const flows = new backend.FlowProducer(options)
  const worker = new backend.Worker('q', null, options)
  onTestFinished(async () => {
    await Promise.all([worker.close(true), queue.close(), flows.close()])
  })
  await Promise.all([queue.waitUntilReady(), worker.waitUntilReady()])
  const take = () => worker.getNextJob('token', { block: false }) as Promise<Job | undefined>
  return {
    queue,
    flows,
    take,
    /** The first step of `take`, after which BullMQ advances the scheduler of the job. Returns the job id. */
    claim: async () => (await worker.getBackend().moveToActive('token'))[1] as string,
    recover: () => worker.startStalledCheckTimer(),
    addFlow: (...ids: string[]) => {
      const node = (jobId: string) => ({
        name: jobId,
        queueName: 'q',
        opts: { jobId, removeOnComplete: true },
      })
      return flows.add({ ...node('parent'), children: ids.map(node) })
    },
    async completeNext(result: string) {
      await ((await take()) as Job).moveToCompleted(result, 'token', false)
    },
  }
}

export function skipTime(ms: number): void {
  vi.useFakeTimers({ now: Date.now() + ms, toFake: ['Date'], shouldAdvanceTime: true })
  onTestFinished(() => void vi.useRealTimers())
}

export const inList = (store: MemoryStore, name: string) =>
  store.live().filter(({ list }) => list?.startsWith(name))
