// The databases of the Redis protocol (`SELECT`). They are buckets with reserved names that only the Redis
// server can open, so they never share keys with an application's bucket. The exception is database 0, which
// is the bucket `default`.

import { RingspunError, withRemedy } from '../../base/errors.js'
import type { Bucket, BucketOptions, BucketProperties, Cluster } from '../../client/api/api.js'
import type { Admin } from '../../client/api/operator.js'
import {
  checkBucketName,
  checkBucketOrDatabase,
  databaseBucket,
  isDatabaseBucket,
  isSelectable,
} from '../../client/arguments/keys.js'
import type { KeyCount } from '../../client/bucket/count.js'
import type { ValueReads } from '../bucket/value-reads.js'

/** The private methods that a cluster provides for the Redis server. */
export interface WithDatabases {
  /** Opens a bucket by its stored name, which may be a reserved name. */
  storedBucket<T>(name: string, options: BucketOptions<T>): Bucket<T>
  /** Returns the properties that a bucket has or would get, without creating it. */
  inspectBucket(name: string): BucketProperties
  creationOf(name: string): number | undefined
  /** Returns the names of all buckets, including databases. */
  storedNames(): readonly string[]
  /** Counts the keys of a bucket, and how many of them expire. */
  countStored(name: string): Promise<KeyCount>
  /** Returns the fast read path for a bucket, by its stored name. */
  valueReads?(name: string): ValueReads
  /** Whether requests of this thread are waiting for room in the send window. */
  isCongested?(): boolean
}

/** Returns the bucket name of a database from 0 to 15. */
function nameOfDatabase(index: number): string {
  return index === 0 ? 'default' : databaseBucket(index)
}

/**
 * Returns the properties of a bucket, by its stored name. This does not create the bucket.
 */
export function propertiesOf(cluster: Cluster, name: string): BucketProperties {
  checkBucketOrDatabase(name)
  return (cluster as Cluster & WithDatabases).inspectBucket(name)
}

export function propertiesOfDatabase(cluster: Cluster, index: number): BucketProperties {
  return propertiesOf(cluster, nameOfDatabase(index))
}

/**
 * Returns the fast read path for a database from 0 to 15, which allocates no result objects, or undefined if
 * the cluster has none.
 */
export function readsOfDatabase(cluster: Cluster, index: number): ValueReads | undefined {
  return (cluster as Cluster & WithDatabases).valueReads?.(nameOfDatabase(index))
}

/** Returns the key statistics of a database from 0 to 15, for `INFO keyspace`. */
export function countDatabase(cluster: Cluster, index: number): Promise<KeyCount> {
  return (cluster as Cluster & WithDatabases).countStored(nameOfDatabase(index))
}

/**
 * Opens a database from 1 to 15. It is exact or uses last-write-wins, so a key has one value, as in Redis.
 */
export function openDatabase<T>(cluster: Cluster, index: number, options: BucketOptions<T> = {}): Bucket<T> {
  const name = databaseBucket(index)
  const known = cluster as Cluster & WithDatabases
  return known.storedBucket(name, options)
}

/** Changes properties of a database from 1 to 15, and returns all its properties. */
export function setDatabase(
  cluster: Cluster,
  index: number,
  properties: Partial<BucketProperties>,
): BucketProperties {
  return openDatabase(cluster, index, properties).properties
}

/** Returns the databases other than 0 that are stored or open, in ascending order. The rest are empty. */
export function databasesInUse(cluster: Cluster): readonly number[] {
  const names = (cluster as Cluster & WithDatabases).storedNames()
  const numbers = names.flatMap((name) => (isDatabaseBucket(name) ? Number(name.slice(1)) : []))
  return numbers.sort((a, b) => a - b)
}

/** Converts a bucket for an operator, whose typing error must not create one. Databases always exist. */
export async function makeExistingExact(
  cluster: Pick<Cluster, 'buckets'> & { readonly admin: Pick<Admin, 'makeExact'> },
  name: string,
  keepLatest: boolean,
): Promise<void> {
  checkBucketOrDatabase(name)
  if (!isSelectable(name) && !cluster.buckets().some((each) => each.name === name)) {
    const error = new RingspunError('option-invalid', `the cluster has no bucket ${name}`, { bucket: name })
    throw withRemedy(error, 'list the buckets with `ringspun buckets`')
  }
  await cluster.admin.makeExact(name, { keepLatest })
}

/** Opens a bucket for a client or an operator. They pass no options, so stored ones cause no warning. */
export function openNamed<T>(cluster: Cluster, name: string, options: BucketOptions<T>): Bucket<T> {
  checkBucketName(name)
  return (cluster as Cluster & WithDatabases).storedBucket(name, options)
}
