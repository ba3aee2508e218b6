// Opens a target from a URL, an open cluster, or cluster options. The code for each kind of target is loaded
// on demand.

import type { BucketProperties, Cluster, ClusterOptions } from '../../../client/api/api.js'
import { withoutCredentials } from '../../../redis-client/address.js'
import { optionError } from '../option-error.js'
import type { Address, Connection, Target, TargetInput, TargetSettings } from './connection.js'

export async function openTarget(
  input: TargetInput,
  settings: TargetSettings,
  hasEvents = false,
): Promise<Target> {
  const { prefix } = settings
  if (typeof input !== 'string') {
    const { openCluster, targetOfCluster } = await import('./in-process.js')
    const isOpen = 'bucket' in input && typeof input.bucket === 'function'
    return isOpen
      ? targetOfCluster(input as Cluster, 'cluster', prefix)
      : openCluster(input as ClusterOptions, 'cluster', prefix)
  }
  if (/^cluster:/.test(input)) {
    const { openCluster, parseClusterUrl } = await import('./in-process.js')
    return openCluster(parseClusterUrl(input), input, prefix)
  }
  if (/^((redis|valkey)s?|unix):/.test(input))
    return (await import('./redis/open-redis.js')).openRedis(input, settings)
  if (/^cache:/.test(input)) return (await import('./open-cache.js')).openCache(input, hasEvents)
  if (input === 'empty:') return (await import('./empty.js')).emptyTarget
  const known =
    'redis://HOST:PORT, rediss://HOST:PORT, unix:///PATH, cluster: (a new cluster in this process), cache: (a new shared cache) and empty: (responds immediately)'
  const reason = `there is no target ${JSON.stringify(withoutCredentials(input))}; targets are ${known}`
  throw optionError('target', reason)
}

/** Connects to a target from a client thread or process. */
export async function connectTo(address: Address, bucket: Partial<BucketProperties>): Promise<Connection> {
  if (address.type === 'empty') return (await import('./empty.js')).connectToEmpty()
  if (address.type === 'cache') return (await import('./open-cache.js')).connectToCache(address)
  if (address.type === 'redis') {
    return (await import('./redis/redis.js')).connectToRedis(address, bucket)
  }
  const { Cluster } = await import('../../../processes/open.js')
  const { connectToCluster } = await import('./in-process.js')
  return connectToCluster(await Cluster.attach(address.handle), address.prefix, bucket, true)
}
