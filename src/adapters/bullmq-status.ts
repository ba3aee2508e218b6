// Finds the BullMQ queues of a cluster and counts their jobs, for `ringspun status`. It reads the index of
// the queues' bucket, so it works in any process and does not load BullMQ.

import type { Millis } from '../base/units.js'
import type { Bucket, Cluster } from '../client/api/api.js'
import { holdsQueues } from '../client/catalog/internal-buckets.js'

/** The lists of the index that make up each state. A job that is ending has not finished yet. */
const listsOfState = {
  waiting: ['wait', 'prioritized'],
  active: ['active', 'ending'],
  delayed: ['delayed'],
  waitingChildren: ['waiting-children'],
  completed: ['completed'],
  failed: ['failed'],
} as const

type JobCounts = Record<keyof typeof listsOfState, number>

export interface QueueStatus extends JobCounts {
  readonly bucket: string
  readonly name: string
}

export interface QueuesStatus {
  /** The queues that hold jobs or schedulers, sorted by name within each bucket. */
  readonly queues: readonly QueueStatus[]
  /** Says why the list is incomplete, if it is. */
  readonly incomplete?: string
}

export const queuesMax = 100
/** `status` is most needed when the cluster is unwell, so it does not wait long for the counts. */
const patienceMs: Millis = 3_000

/** Does not reject: if a request fails, the result has the queues that were counted before it. */
export async function queuesStatus(cluster: Pick<Cluster, 'bucket' | 'buckets'>): Promise<QueuesStatus> {
  const queues: QueueStatus[] = []
  const signal = AbortSignal.timeout(patienceMs)
  try {
    for (const { name: bucketName } of cluster
      .buckets()
      .filter(({ properties }) => holdsQueues(properties))) {
      const bucket = cluster.bucket<Indexed>(bucketName)
      for await (const name of queueNames(bucket, signal)) {
        if (queues.length === queuesMax)
          return { queues, incomplete: `only the first ${queuesMax} are shown` }
        queues.push({ bucket: bucketName, name, ...(await countJobs(bucket, name, signal)) })
      }
    }
    return { queues }
  } catch (error) {
    const reason = signal.aborted ? `counting took more than ${patienceMs} ms` : (error as Error).message
    return { queues, incomplete: reason }
  }
}

interface Indexed {
  readonly queue: string
}

/** Skips from queue to queue, reading one entry of each. */
async function* queueNames(bucket: Bucket<Indexed>, signal: AbortSignal): AsyncGenerator<string> {
  for (let from = ''; ;) {
    const { entries } = await bucket.range({ index: 'places', from, limit: 1, signal })
    const name = entries[0]?.value?.queue
    if (name === undefined) return
    yield name
    from = `${name}\0`
  }
}

async function countJobs(bucket: Bucket<Indexed>, queue: string, signal: AbortSignal): Promise<JobCounts> {
  const count = (list: string) => bucket.count({ index: 'places', equals: [queue, list], signal })
  const counts = Object.entries(listsOfState).map(async ([state, lists]) => {
    const sizes = await Promise.all(lists.map(count))
    return [state, sizes.reduce((sum, size) => sum + size)]
  })
  return Object.fromEntries(await Promise.all(counts))
}
