// The entry point `ringspun/bullmq`: a backend for BullMQ 6 that stores queues in a bucket.

import type { BackendFactory } from 'bullmq'
import { RingspunError, withRemedy } from '../base/errors.js'
import type { Cluster } from '../client/api/api.js'
import { connectionThatRefusesRedis, markAsGuarded, warnOfDefaultRedis } from './bullmq-connection.js'
import { RingspunBackend } from './bullmq-queue/backend.js'
import { openStore } from './bullmq-queue/open-bucket.js'
import { SharedQueues } from './bullmq-queue/shared-queue.js'
import { Wire } from './bullmq-queue/wire.js'
import { warnUnlessReplicated } from './checked-bucket.js'
import { checkPeerVersion } from './peer-versions.js'

/**
 * The value for the `connection` option that BullMQ requires. ringspun ignores it. If it reaches BullMQ's
 * Redis backend by mistake, the constructor of the queue or worker throws instead of connecting to Redis.
 */
export const connection: { readonly host?: never } = connectionThatRefusesRedis()

export interface BullmqOptions {
  /** The bucket that holds all queues. Defaults to 'bullmq'. */
  readonly bucket?: string
  /** Queues exist on one host. In a cluster with a home, `'none'` confirms that and silences the warning. */
  readonly home?: 'none' | undefined
}

/** BullMQ requires a `connection` option, which ringspun ignores. Pass the exported `connection`. */
export type NoConnection = object

/** The part of a cluster that the queues use. Any open, attached or shared cluster fits. */
export type JobCluster = Pick<Cluster, 'bucket' | 'publish' | 'subscribe' | 'options'>

/**
 * Creates a backend factory for `withBackend` or `setDefaultBackendFactory` of BullMQ 6. Call it once in each
 * thread, with a cluster or a promise of one. If the cluster has no `dir`, the queues are kept in memory and
 * are lost when it closes.
 *
 * @example const { Queue, Worker, QueueEvents } = withBackend(await bullmq(cluster))
 */
export async function bullmq(
  given: JobCluster | PromiseLike<JobCluster>,
  settings?: BullmqOptions,
): Promise<BackendFactory<RingspunBackend, NoConnection>> {
  checkPeerVersion('bullmq')
  warnOfDefaultRedis()
  const cluster = await given
  if (typeof cluster?.subscribe !== 'function')
    throw new RingspunError('option-invalid', 'bullmq takes a cluster: pass what Cluster.open returns')
  if (settings?.home !== undefined && settings.home !== 'none') {
    const reason = "queues cannot span hosts, so the home option of bullmq must be 'none'"
    const error = new RingspunError('option-invalid', reason, { option: 'home' })
    throw withRemedy(error, "use BullMQ's Redis backend for a queue that several hosts share")
  }
  const store = await openStore(cluster, settings?.bucket ?? 'bullmq')
  if (settings?.home === undefined) warnUnlessReplicated(store.bucket, 'queue')
  const wire = new Wire(cluster, store.tag)
  await wire.open()
  const queues = new SharedQueues(store, wire)
  return markAsGuarded<BackendFactory<RingspunBackend, NoConnection>>(
    (name, options, { blocking = false, withBlockingConnection = false } = {}) => {
      const subscription = withBlockingConnection ? 'work' : blocking ? 'events' : 'nothing'
      const backend = new RingspunBackend(name, options, queues, subscription)
      const { name: worker } = options as { readonly name?: string }
      if (withBlockingConnection) backend.setName(backend.clientName(worker ? `:w:${worker}` : ''))
      return backend
    },
  )
}
