// Opens the bucket of the queues, whose properties come from client/catalog/internal-buckets.ts, and repairs
// a bucket that got the application's defaults.
//
// Invariant: the bucket keeps an inherited `ttl` until no record has it, so an interrupted repair resumes.

import { RingspunError, withRemedy } from '../../base/errors.js'
import type { Cluster } from '../../client/api/api.js'
import { holdsQueues, queueIndexes } from '../../client/catalog/internal-buckets.js'
import { inChunks, JobStore } from './store.js'

type QueueCluster = Pick<Cluster, 'bucket' | 'options'> &
  Partial<Pick<Cluster, 'buckets' | 'setBucket' | 'handle'>>

export async function openStore(cluster: QueueCluster, name: string): Promise<JobStore> {
  await checkUnused(cluster, name)
  // In the owning thread, `cluster.bucket` would block while a new bucket is stored.
  if (cluster.handle !== undefined) await cluster.setBucket?.(name, { exact: true, indexes: queueIndexes })
  const store = new JobStore(cluster, name)
  if (store.bucket.properties.ttl > 0) {
    const keys: string[] = []
    for await (const key of store.keys('')) keys.push(key)
    await inChunks(keys, (key) => store.persist(() => removeExpiry(store, key)))
    cluster.bucket(name, { ttl: 0 })
  }
  return store
}

/** The queues take over a bucket that was only read, but not one that holds the application's data. */
async function checkUnused(cluster: QueueCluster, name: string): Promise<void> {
  const isOrdinary = () =>
    cluster.buckets?.().some((each) => each.name === name && !holdsQueues(each.properties))
  // Another thread may take the bucket over, and add jobs, during the count.
  if (!isOrdinary() || (await cluster.bucket(name).count()) === 0 || !isOrdinary()) return
  const reason = `bucket ${name} cannot hold queues, because it has other data`
  const error = new RingspunError('option-invalid', reason, { option: 'bucket' })
  throw withRemedy(error, "give the queues their own bucket: bullmq(cluster, { bucket: 'jobs' })")
}

async function removeExpiry({ bucket }: JobStore, key: string): Promise<void> {
  const { value, expiresAt } = await bucket.get(key)
  // Rate counts, tombstones and the markers of finished jobs are meant to expire.
  const { gone, isEnded } = Object(value) as { gone?: string; isEnded?: boolean }
  if (expiresAt === 0 || key.startsWith('rate:') || gone !== undefined || isEnded) return
  await bucket.expire(key, 0).catch((error: RingspunError) => {
    if (error.code !== 'condition-failed') throw error
  })
}
