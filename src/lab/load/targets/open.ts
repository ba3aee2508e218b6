// Opens a target from a URL, an open cluster, or cluster options. The code for each kind of target is loaded
// on demand.

import type { BucketProperties, Cluster } from '../../../client/api/api.js'
import { withoutCredentials } from '../../../redis-client/address.js'
import { optionError } from '../option-error.js'
import type {
  Address,
  Connection,
  FaultPlan,
  Target,
  TargetInput,
  TargetOptions,
  TargetSettings,
} from './connection.js'

export async function openTarget(
  input: TargetInput,
  settings: TargetSettings,
  faults: FaultPlan = { events: [], isAllowed: false, clients: 0 },
): Promise<Target> {
  const { prefix } = settings
  if (typeof input !== 'string' || input.startsWith('cluster:')) {
    const { openCluster, parseClusterUrl, targetOfCluster } = await import('./in-process.js')
    const [name, given] = typeof input === 'string' ? [input, parseClusterUrl(input)] : ['cluster', input]
    if ('bucket' in given && typeof given.bucket === 'function')
      return targetOfCluster(given as Cluster, name, { prefix })
    const options = given as TargetOptions
    if (options.shared === undefined || options.shared === false) return openCluster(options, name, prefix)
    return (await import('./shared.js')).openSharedTarget(options, name, prefix, faults)
  }
  if (/^((redis|valkey)s?|unix):/.test(input))
    return (await import('./redis/open-redis.js')).openRedis(input, settings)
  if (/^cache:/.test(input)) return (await import('./open-cache.js')).openCache(input, faults)
  if (input === 'empty:') return (await import('./empty.js')).emptyTarget
  const known =
    'redis://HOST:PORT, rediss://HOST:PORT, unix:///PATH, cluster: (a new cluster in this process), cluster:?shared=true (a cluster in a holder process), cache: (a new shared cache) and empty: (responds immediately)'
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
  if (address.type === 'shared') return (await import('./shared.js')).connectToShared(address, bucket)
  const { Cluster } = await import('../../../processes/open.js')
  const { connectToCluster } = await import('./in-process.js')
  return connectToCluster(await Cluster.attach(address.handle), address, bucket, true)
}
