// The target `cache:`, which is `cluster.cache` on a shared cluster in a temporary directory (shared.ts).

import { limits } from '../../../base/limits.js'
import type { AnyCluster, ClusterOptions } from '../../../client/api/api.js'
import { memoryDefault, nodesDefault } from '../../../client/arguments/default-sizes.js'
import type { Cache } from '../../../client/cache/api/api.js'
import { optionError } from '../option-error.js'
import { CacheConnection } from './cache-connection.js'
import type { CacheAddress, Connection, FaultPlan, Target } from './connection.js'
import { attachTo, openSharedTarget } from './shared.js'
import { optionsInUrl } from './target-url.js'

const MiB = 2 ** 20
const budgetDefault = 64 * MiB
/** The largest value of a workload must fit together with the header of its entry. */
const valueBytesMax = 2 * limits.valueBytesMaxDefault

/** The units are binary, like those of Redis's `maxmemory`. */
function budgetOf(given: unknown): number {
  const [, digits, unit = 'b'] = /^(\d+)(?:([kmg])i?b)?$/.exec(String(given).toLowerCase()) ?? []
  const bytes = Number(digits) * 1024 ** 'bkmg'.indexOf(unit)
  if (bytes >= limits.bucketMemoryMin) return bytes
  throw optionError(
    'target',
    `the cache's memory must be at least 1mb, in bytes, kb, mb or gb, got ${JSON.stringify(given)}`,
  )
}

function parseCacheUrl(url: string): { budget: number; options: ClusterOptions } {
  const { memory = budgetDefault, ...rest } = optionsInUrl(url, 'cache:?memory=64mb')
  const unknown = Object.keys(rest).find((name) => name !== 'nodes' && name !== 'threads')
  if (unknown !== undefined) {
    const reason = `the target cache: takes memory, nodes and threads, but not ${JSON.stringify(unknown)}: see --processes, and the workload's origin and ttl`
    throw optionError('target', reason)
  }
  const budget = budgetOf(memory)
  const { threads, nodes = nodesDefault(undefined, threads) }: ClusterOptions = rest
  // A budget may take only three quarters of the nodes' memory.
  const needed = Math.ceil((4 * budget) / 3 / nodes / MiB) * MiB
  return {
    budget,
    options: { ...rest, valueBytesMax, memory: Math.max(needed, memoryDefault(nodes, valueBytesMax)) },
  }
}

/** As in Redis, an entry expires only if the workload gives it a time to live, and without jitter. */
async function attach({ options, budget }: CacheAddress): Promise<[AnyCluster, Cache<Buffer>]> {
  const cluster = await attachTo(options)
  try {
    const lifetimes = { ttl: Number.POSITIVE_INFINITY, jitter: 0, timeout: 3_600_000 }
    return [cluster, cluster.cache<Buffer>('load', { memory: budget, codec: 'bytes', ...lifetimes })]
  } catch (error) {
    await cluster.close()
    throw error
  }
}

export async function connectToCache(address: CacheAddress): Promise<Connection> {
  return new CacheConnection(...(await attach(address)))
}

export async function openCache(url: string, plan: FaultPlan): Promise<Target> {
  const { budget, options } = parseCacheUrl(url)
  const shared = await openSharedTarget({ ...options, shared: true }, url, '', plan)
  const address: CacheAddress = { type: 'cache', options: shared.address.options, budget }
  return {
    ...shared,
    description: `cluster.cache with a budget of ${Number((budget / MiB).toFixed(1))} MiB, on a temporary shared cluster of ${shared.cluster.options.nodes} nodes`,
    address,
    cluster: undefined,
    connect: () => connectToCache(address),
  }
}
