// Keeps a run apart from everything else in a directory. The workload's code gets a view of the cluster that
// puts the run's scope before the name of every bucket, cache, lock and channel.
//
// Invariants: no name that a workload passes to the view can reach an application's data, and no bucket of
// the run raises the quorums of an application's transactions. Consecutive runs have the same scope, because
// a directory remembers only a limited number of dropped buckets.

import { createHash, randomBytes } from 'node:crypto'
import type { AnyCluster, AttachedCluster, BucketProperties } from '../../../client/api/api.js'
import type { ChannelMessage } from '../../../client/api/events.js'
import type { Cache, CacheOptions } from '../../../client/cache/api/api.js'
import type { ClusterBase } from '../../../client/cluster/cluster-base.js'
import { recordsBucket } from '../../../transactions/ports.js'
import { workloadError } from '../workload.js'
import { chosenPrefixEnd, type Scope } from './connection.js'

/** Matches the name of a bucket or a cache in any scope. */
export const scopedName = /^(@cache:)?load\.[0-9a-f]+:/

/** Runs with a chosen prefix find each other's buckets. `slot` separates other runs that overlap. */
export function newScope(prefix: string, slot = 0): Scope {
  const isChosen = prefix.endsWith(chosenPrefixEnd)
  const id = isChosen ? createHash('sha256').update(prefix).digest('hex').slice(0, 8) : slot
  return { name: `load.${id}:`, run: `load.${randomBytes(5).toString('hex')}:` }
}

/** Drops the buckets of a scope. Until the run is over, its clients are using the generator's own bucket. */
export async function dropScope(cluster: AttachedCluster, scope: Scope, isOver: boolean): Promise<void> {
  for (const { name } of cluster.buckets()) {
    if (name.startsWith(scope.name) && (isOver || !name.startsWith(`${scope.name}load:`)))
      await (cluster as AnyCluster).admin.dropBucket(name)
  }
}

/** Returns an object with the methods of `target`, except for those that `replaced` has. */
function overlay<T extends object>(target: T, replaced: Partial<Record<keyof T, unknown>>): T {
  return new Proxy(target, {
    get: (_, name) => {
      const found = Reflect.get(Object.hasOwn(replaced, name) ? replaced : target, name)
      return typeof found === 'function' ? found.bind(target) : found
    },
  })
}

type Catalog = Pick<ClusterBase, 'hasBucket' | 'inspectBucket'>

/** The commit records of a directory adopt the n and w of every bucket in a transaction, and keep them. */
function refuseStrongerQuorums(cluster: Catalog, name: string, quorums: Partial<BucketProperties>): void {
  const records = cluster.inspectBucket(recordsBucket)
  for (const option of ['n', 'w'] as const) {
    if ((quorums[option] ?? 0) > records[option])
      throw workloadError(
        `transactions in bucket ${name} would permanently raise the ${option} of the application's transactions from ${records[option]} to ${quorums[option]}: lower the bucket's ${option}, or give dir a new directory`,
      )
  }
}

/** Returns the view, and a function that empties the caches that were opened through it. */
export function viewOf(
  attached: AttachedCluster,
  { name: start, run, defaults }: Scope,
): { readonly view: AttachedCluster; clearCaches(): Promise<unknown> } {
  const cluster = attached as AnyCluster & Catalog
  const caches = new Map<string, Cache<unknown>>()
  // An invalid name is left for the cluster to refuse, and `bucket.name` already has the scope.
  const own = (name: string): string =>
    typeof name !== 'string' || name === '' || name.startsWith(start) ? name : start + name
  const withDefaults = <T extends Partial<BucketProperties>>(name: string, given: T): T => {
    if (defaults === undefined) return given
    if (!cluster.hasBucket(own(name))) {
      const { conflicts: _conflicts, dw: _dw, ...ofExact } = defaults
      return { ...(given?.exact ? ofExact : defaults), ...given }
    }
    // The bucket may have had a transaction, in any client.
    const { exact, n, w } = cluster.inspectBucket(own(name))
    if (exact && ((given?.n ?? 0) > n || (given?.w ?? 0) > w))
      refuseStrongerQuorums(cluster, own(name), given)
    return given
  }
  const withoutScope = (messages: AsyncIterableIterator<ChannelMessage>) => {
    const next = async () => {
      const { done, value } = await messages.next()
      return { done, value: value && { ...value, channel: value.channel.slice(start.length) } }
    }
    const renamed: typeof messages = overlay(messages, { next, [Symbol.asyncIterator]: () => renamed })
    return renamed
  }
  const replaced: Partial<AnyCluster> = {
    bucket: (name, options = {}) => cluster.bucket(own(name), withDefaults(name, options)),
    setBucket: (name, properties) => cluster.setBucket(own(name), withDefaults(name, properties)),
    buckets: () =>
      cluster
        .buckets()
        .filter(({ name }) => name.startsWith(start))
        .map(({ name, properties }) => ({ name: name.slice(start.length), properties })),
    cache: ((name: string, options?: CacheOptions<unknown>) => {
      const cache = cluster.cache<unknown>(own(name), options)
      caches.set(name, cache)
      return cache
    }) as AnyCluster['cache'],
    lock: (name, work, options) => cluster.lock(own(name), work, options),
    publish: (channel, message, options) => cluster.publish(own(channel), message, options),
    subscribe: (channels, options) =>
      cluster.subscribe([channels].flat().map(own), options).then(withoutScope),
    update: async (keys, change, options) => {
      for (const entry of defaults !== undefined && Array.isArray(keys) ? keys : []) {
        const bucket = entry?.[0]
        if (bucket?.properties?.exact) refuseStrongerQuorums(cluster, bucket.name, bucket.properties)
      }
      return cluster.update(keys, change, options?.id ? { ...options, id: `${run}${options.id}` } : options)
    },
    admin: overlay(cluster.admin, {
      dropBucket: (name: string) => cluster.admin.dropBucket(own(name)),
      makeExact: (name: string, options?: object) => cluster.admin.makeExact(own(name), options),
    }),
  }
  return {
    view: overlay<AnyCluster>(cluster, replaced),
    clearCaches: () => Promise.all([...caches.values()].map((cache) => cache.clear())),
  }
}
