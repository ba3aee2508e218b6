// The databases of the Redis protocol (`SELECT`): buckets with reserved names, which only the Redis server can open. So a
// database never shares keys with a bucket of the application. Database 0 is the bucket `default`.

import type { Bucket, BucketOptions, BucketProperties, Cluster } from './api.js'
import type { KeyCount } from './bucket/count.js'
import type { ValueReads } from './bucket/read-object.js'
import { cacheProperties } from './cache/bucket-properties.js'
import { checkBucketName, databaseBucket, isCacheBucket, isDatabaseBucket } from './keys.js'
import { defaultsOf } from './options.js'

/** Methods of a cluster for the Redis server. They are not public. */
export interface WithDatabases {
  /** Opens a bucket by its stored name, also a reserved one. */
  storedBucket<T>(name: string, options: BucketOptions<T>): Bucket<T>
  /** Names of all buckets, databases included. */
  storedNames(): readonly string[]
  /** Counts the keys of a bucket, and those that expire. */
  countStored(name: string): Promise<KeyCount>
  /** Reads of a bucket by its stored name. */
  valueReads?(name: string): ValueReads
}

/** The bucket of database 0 to 15. */
function nameOfDatabase(index: number): string {
  return index === 0 ? 'default' : databaseBucket(index)
}

/**
 * The properties of a bucket, by its stored name. To look at them is no use of the bucket: until its first request it can become exact.
 */
export function propertiesOf(cluster: Cluster, name: string): BucketProperties {
  const known = cluster as Cluster & WithDatabases
  if (known.storedNames().includes(name)) return known.storedBucket(name, {}).properties
  if (!isDatabaseBucket(name)) checkBucketName(name)
  return firstPropertiesOf(cluster.options, name)
}

/** What a bucket gets at its first use, unless it is given other properties. */
export function firstPropertiesOf(defaults: Cluster['options'], name: string): BucketProperties {
  if (isCacheBucket(name)) return { ...defaultsOf(defaults), ...cacheProperties }
  const isDatabase = name === nameOfDatabase(0) || isDatabaseBucket(name)
  return { ...defaultsOf(defaults), conflicts: isDatabase ? 'last-write-wins' : defaults.conflicts }
}

export function propertiesOfDatabase(cluster: Cluster, index: number): BucketProperties {
  return propertiesOf(cluster, nameOfDatabase(index))
}

/** Reads of database 0 to 15 that make no result object; undefined where the cluster has none. */
export function readsOfDatabase(cluster: Cluster, index: number): ValueReads | undefined {
  return (cluster as Cluster & WithDatabases).valueReads?.(nameOfDatabase(index))
}

/** The figures of database 0 to 15 for `INFO keyspace`. */
export function countDatabase(cluster: Cluster, index: number): Promise<KeyCount> {
  return (cluster as Cluster & WithDatabases).countStored(nameOfDatabase(index))
}

/**
 * The bucket of database 1 to 15, in which the last write wins, as in Redis. The first call for a database stores its properties,
 * which takes some milliseconds.
 */
export function openDatabase<T>(
  cluster: Cluster,
  index: number,
  options: Pick<BucketOptions<T>, 'codec'> = {},
): Bucket<T> {
  const name = databaseBucket(index)
  const known = cluster as Cluster & WithDatabases
  return known.storedBucket(name, { ...options, conflicts: 'last-write-wins' })
}

/** Changes properties of database 1 to 15, and returns all of them. */
export function setDatabase(
  cluster: Cluster,
  index: number,
  properties: Partial<Omit<BucketProperties, 'conflicts'>>,
): BucketProperties {
  const known = cluster as Cluster & WithDatabases
  const options = { ...properties, conflicts: 'last-write-wins' } as const
  return known.storedBucket(databaseBucket(index), options).properties
}

/** The databases from 1 on that were ever opened, in ascending order. All others are empty. */
export function databasesInUse(cluster: Cluster): readonly number[] {
  const names = (cluster as Cluster & WithDatabases).storedNames()
  const numbers = names.flatMap((name) => (isDatabaseBucket(name) ? Number(name.slice(1)) : []))
  return numbers.sort((a, b) => a - b)
}
