// The cluster methods that are available in every thread, whether the nodes belong to this thread, another
// thread or another process.

import type { Ring } from '../../core/ring/ring.js'
import type { Counters } from '../../runtime/shared/counters.js'
import type { AttachedCluster, Bucket, BucketOptions, BucketProperties, RequestOptions } from '../api/api.js'
import type { ChannelMessage, PublishOptions } from '../api/events.js'
import type { Admin } from '../api/operator.js'
import type { ClusterStatus, Comparison, StatusOptions } from '../api/reports.js'
import { checkBucketName } from '../arguments/keys.js'
import { checkBucketOptions } from '../arguments/options.js'
import { ClusterBucket } from '../bucket/bucket.js'
import { printed } from '../bucket/results.js'
import { noteBucketScope } from '../bus/host-scope.js'
import type { CacheOptions } from '../cache/api/api.js'
import { type OpenedCache, openCache } from '../cache/open-cache.js'
import { awaitPromotion } from '../catalog/await-promotion.js'
import type { Buckets } from '../catalog/buckets.js'
import type { Given } from '../catalog/given-properties.js'
import { locksBucket } from '../catalog/internal-buckets.js'
import type { LeftoverOptions } from '../catalog/leftover-options.js'
import type { UsageWarnings } from '../catalog/usage-warnings.js'
import { untilReady } from '../home/catching-up.js'
import type { HeldLock, LockOptions } from '../lock/api.js'
import { Locks } from '../lock/lock.js'
import { type CompareOptions, compareReplicas } from '../operator/compare.js'
import { pace } from '../requests/pace.js'
import type { TransactionOptions } from '../transactions/api.js'
import { type TransactionBody, updateKeys } from '../transactions/update.js'
import { publish, subscribe } from '../watch/messaging.js'
import type { ClientThread } from './client-thread.js'
import type { ClusterCore } from './core.js'

export abstract class ClusterBase implements AttachedCluster {
  abstract readonly options: AttachedCluster['options']
  abstract readonly admin: Pick<Admin, 'flush'>
  abstract readonly core: ClusterCore
  /** The ring, including the change in progress if partitions are moving. */
  abstract readonly ring: Ring
  protected abstract readonly catalog: Buckets
  protected abstract readonly client: ClientThread
  protected abstract readonly warnings: UsageWarnings
  /** Undefined in attached threads, which often leave the options to the thread that opened the cluster. */
  protected leftovers: LeftoverOptions | undefined
  private locks: Locks | undefined;

  /** A summary for `console.log`. The full object is large, and contains the secret that signs contexts. */
  [printed](): object {
    return { options: this.options }
  }

  bucket<T = unknown>(name: string, options: BucketOptions<T> = {}): Bucket<T> {
    checkBucketName(name)
    const bucket = this.storedBucket(name, options, this.warnings)
    this.warnings.noteOptions(name, { merge: options.merge, indexes: options.indexes && bucket.declared })
    this.leftovers?.noteOptions(name, options)
    noteBucketScope(this.core, name, options)
    return bucket
  }

  /** Opens a bucket by its stored name, which may be a reserved name. */
  storedBucket<T>(name: string, options: BucketOptions<T>, warnings?: UsageWarnings): ClusterBucket<T> {
    const given = checkBucketOptions(options)
    const isMerged = options.merge !== undefined && (given.conflicts ?? given.exact) === undefined
    const needsSiblings = isMerged && this.catalog.isUnwritten(name)
    this.useBucket(name, needsSiblings ? { ...given, conflicts: 'siblings' } : given)
    return new ClusterBucket<T>(this.core, name, options, warnings)
  }

  /** Applies a bucket's properties, which take effect in this thread immediately. */
  protected abstract useBucket(name: string, properties: Given): void

  /** Opens an internal exact bucket without waiting for the disk. */
  protected useManaged(name: string): void {
    this.bucket(name, { exact: true })
  }

  cache<T>(name: string, options: CacheOptions<T> = {}): OpenedCache<T> {
    return openCache(this, name, options)
  }

  update(
    keys: unknown,
    change: (...given: never) => unknown,
    options: TransactionOptions = {},
  ): Promise<never> {
    // The types of the values are those of the buckets, which only the interface knows.
    return pace.follow(updateKeys(this.core, keys, change as TransactionBody, options)) as Promise<never>
  }

  lock<R>(name: string, work: (lock: HeldLock) => R | Promise<R>, options: LockOptions = {}): Promise<R> {
    this.locks ??= new Locks(this.core, ({ bucket }) =>
      bucket === locksBucket ? this.useManaged(bucket) : this.useBucket(bucket, { exact: true, home: 'all' }),
    )
    return pace.follow(this.locks.run(name, work, options))
  }

  /** Returns the initial number of nodes, which an application may keep passing. */
  nodesAtFirst(): number {
    const { nodes, nodesAtFirst = nodes } = this.catalog.settings
    return nodesAtFirst
  }

  /** Returns whether a bucket has ever been used, in this process or an earlier one. */
  hasBucket(name: string): boolean {
    return this.catalog.has(name)
  }

  /** Tells the buckets of one name apart. Returns undefined while the name is dropped. */
  creationOf(name: string): number | undefined {
    return this.catalog.creationOf(name)
  }

  /** Returns the properties that a bucket has or would get, without creating it. */
  inspectBucket(name: string): BucketProperties {
    return this.catalog.inspect(name)
  }

  buckets(): readonly { readonly name: string; readonly properties: BucketProperties }[] {
    return this.catalog.list()
  }

  /** Returns the explicitly set properties of each bucket. */
  givenProperties(): ReturnType<Buckets['allGiven']> {
    return this.catalog.allGiven()
  }

  setBucket(name: string, properties: Given): Promise<BucketProperties> {
    const change = async () => {
      checkBucketName(name)
      const before = this.inspectBucket(name)
      const after = await this.changeBucket(name, properties)
      this.warnings.noteOptions(name, { indexes: properties.indexes && after.indexes })
      return awaitPromotion(this.admin, name, before, after)
    }
    return pace.follow(change())
  }

  protected abstract changeBucket(name: string, properties: Given): Promise<BucketProperties>

  publish(channel: string, message: string | Uint8Array, options: PublishOptions = {}): Promise<number> {
    return pace.follow(publish(this.core, channel, message, options))
  }

  subscribe(
    channels: string | readonly string[],
    options: Pick<RequestOptions, 'signal'> = {},
  ): Promise<AsyncIterableIterator<ChannelMessage>> {
    return pace.follow(subscribe(this.core, channels, options))
  }

  ready(options: RequestOptions = {}): Promise<void> {
    return pace.follow(untilReady(this.core, () => this.catalog.names(), options))
  }

  abstract status(options?: StatusOptions): ClusterStatus

  /** The shared counters of all threads. */
  get counters(): Counters {
    return this.client.status.counters
  }

  verify(options: CompareOptions = {}): Promise<Comparison> {
    return pace.follow(compareReplicas(this.core, this.catalog.replicasMax(), 'verify', options))
  }

  abstract close(): Promise<void>

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }
}
