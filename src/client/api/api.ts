// The public types of clusters and buckets, with units, ranges and defaults.

import type { Millis } from '../../base/units.js'
import type { Conflicts } from '../../core/versions/object.js'
import type { HomeSettings } from '../../replication/home-settings.js'
import type { Cache, CacheOptions, UntypedCache } from '../cache/api/api.js'
import type { Locking } from '../lock/api.js'
import type { Transacting } from '../transactions/api.js'
import type { DataTypes } from '../types/api.js'
import type { Messaging, Watchable } from './events.js'
import type {
  IndexesOf,
  KeyInput,
  KeyTypes,
  ListedEntry,
  PageOptions,
  PrefixOptions,
  RangeBounds,
  Ranges,
  RequestOptions,
  ScanOptions,
  ScanPage,
} from './listings.js'
import type { Admin, AttachedAdmin, Faults } from './operator.js'
import type { ClusterStatus, Comparison, StatusOptions } from './reports.js'
import type {
  ContextToken,
  DeleteOptions,
  Durability,
  GetResult,
  PutOptions,
  ReadOptions,
  UpdateOptions,
  UpdateResult,
  WriteOptions,
  WriteResult,
} from './requests.js'

export type {
  ContextToken,
  DeleteOptions,
  Durability,
  GetResult,
  KeyInput,
  KeyTypes,
  ListedEntry,
  PageOptions,
  PrefixOptions,
  PutOptions,
  ReadOptions,
  RequestOptions,
  ScanOptions,
  ScanPage,
  UpdateOptions,
  UpdateResult,
  WriteOptions,
  WriteResult,
}

/**
 * The properties of a bucket, which are stored in the data directory. An omitted property keeps its current
 * value, or takes the cluster's default.
 */
export interface BucketProperties {
  /**
   * Chooses one of Dynamo's modes instead of an exact bucket. `'siblings'` keeps all concurrent values of a
   * key for you to merge, and `'last-write-wins'` keeps the latest. An exact bucket reports the latter. A
   * bucket keeps the mode of its first write until you set another.
   * @defaultValue none, so that a new bucket is exact; 'siblings' with `merge`
   */
  readonly conflicts: Conflicts
  /**
   * The number of replicas of each value, from 1 to 16 and at most `nodes`. If you change it, existing values
   * are copied in the background, and stay readable.
   * @defaultValue 3
   */
  readonly n: number
  /**
   * The number of replicas that must respond to a read, from 1 to n. If r + w <= n, a read may miss the
   * latest writes of other threads.
   * @defaultValue 2
   */
  readonly r: number
  /**
   * The number of replicas that must store a write before it is acknowledged, from 1 to n.
   * @defaultValue 2
   */
  readonly w: number
  /**
   * How many of the `w` replicas must store a write at the `durability` level, from 0 to w. With 0, a process
   * crash loses the last 20 ms of writes, or more under overload.
   * @defaultValue 1, or 0 if `durability` is 'memory'
   */
  readonly dw: number
  /**
   * What a durable write survives. With `'memory'`, nothing is written to disk, and the bucket's data is lost
   * when the process exits. Passing `'memory'` also lets the bucket evict values when memory is full. A
   * bucket that becomes durable keeps its values.
   * @defaultValue 'disk' with a data directory; without one, values stay in memory and are not evicted
   */
  readonly durability: Durability
  /**
   * The number of entries at which a key's version clock is pruned, from 1 to 40. Each entry covers the
   * writes of one node between two restarts, and takes at least 13 bytes. Raise it for keys that outlive many
   * restarts: after pruning, a node that was down may show a replaced value again, until the next put with a
   * context.
   * @defaultValue 10, or 32 in a bucket with a home
   */
  readonly clockEntries: number
  /**
   * The time to live of values whose put sets no expiry, in milliseconds. With 0, they never expire. A put
   * can opt out with `ttl: Infinity`.
   * @defaultValue 0
   */
  readonly ttl: Millis
  /**
   * The bucket's memory budget in bytes across all nodes, at least 1 MiB. It counts the key, the value and
   * the overhead of every replica. The bucket evicts its own values to stay within the budget, and never
   * takes memory from another bucket. Values on disk stay readable. Without `dir`, an exact bucket instead
   * refuses further writes with `memory-full`. All budgets together can reserve three quarters of the nodes'
   * memory. With 0, the bucket shares the unreserved memory.
   * @defaultValue 0
   */
  readonly memory?: number
  /**
   * Makes the requests for each key linearizable, even while nodes crash, stall or join. Use it for locks,
   * stock and bookings. An exact bucket keeps the last write, and waits for the disks of w replicas. In a
   * cluster without `dir`, it is kept in memory but never evicted. Listings are not linearizable. An
   * existing bucket needs `admin.makeExact`. Passing `false` turns an exact bucket into a last-write-wins
   * one, unless it has a home, holds queues or has taken part in a transaction.
   * @defaultValue true, unless the bucket or its cluster names `conflicts`, or the bucket has `merge`
   */
  readonly exact?: boolean
  /**
   * `'all'` replicates the whole bucket to every host that shares the cluster's `home`. Such a bucket must be
   * stored on disk, and does not support maps, sets or transactions. With `exact`, the home decides every
   * write, so conditions, updates and counters hold across hosts, and calls fail while the home is down.
   * Without it, the bucket does not support counters either.
   * @defaultValue 'none'
   */
  readonly home?: 'all' | 'none'
  /**
   * Secondary indexes for `range`, by name. Each is a list of fields, such as `['customer', 'address.city']`.
   * A value that lacks one of the fields is left out of that index. Requires a last-write-wins or exact
   * bucket.
   */
  readonly indexes?: Readonly<Record<string, readonly string[]>>
}

/** Options for `cluster.bucket`: the stored properties, plus settings of the returned object. */
export interface BucketOptions<T, Index extends string = string> extends Partial<BucketProperties> {
  /** Secondary indexes for `range`, by name, such as `{ byCity: ['address.city'] }`. */
  readonly indexes?: IndexesOf<T, Index>
  /**
   * Merges two siblings into one value when they are read. It must be commutative, associative and
   * idempotent; test it with `checkMerge`.
   * @example merge: (a, b) => [...new Set([...a, ...b])].sort()
   */
  readonly merge?: (a: T, b: T) => T
  /**
   * How values are serialized. `'auto'` accepts bytes, strings and plain data: objects, arrays, numbers,
   * 64-bit bigints, dates and null. A class instance is stored as its fields, or as the result of its
   * `toJSON`. A value that would not survive the round trip, such as a Map or an instance with private
   * fields, is refused with `value-invalid`. `'bytes'` accepts and returns only Uint8Arrays.
   * @defaultValue 'auto'
   */
  readonly codec?: 'auto' | 'bytes'
}

/** One entry for `putMany`: a key, a value and optionally its own expiry. */
export type PutEntry<T> =
  | readonly [key: KeyInput, value: T]
  | readonly [key: KeyInput, value: T, expiry: Pick<PutOptions, 'ttl' | 'expiresAt' | 'keepExpiry'>]

/**
 * A named collection of keys and values.
 *
 * Writes to one key from one thread take effect in call order, even if they are not awaited.
 *
 * Methods fail with a `RingspunError`. If its `outcome` is `'refused'`, the write had no effect. If it is
 * `'indeterminate'` (`deadline`, `quorum-lost`, `coordinator-lost`, `storage-failed`, `aborted-in-flight`),
 * the write may have taken effect or may still do so; read the key before you retry. Arguments are copied, so
 * you may modify them as soon as a method returns.
 */
export interface Bucket<T, Index extends string = string> extends DataTypes, Ranges<T, Index>, Watchable {
  /** The name that was passed to `cluster.bucket`. */
  readonly name: string
  /** The bucket's current properties, including defaults. */
  readonly properties: BucketProperties
  /**
   * Reads a key. For a missing key, the result's `value` is `undefined`. Fails with `unavailable` if fewer
   * than `r` replicas can respond, and with `deadline` on timeout.
   * @example const { value } = await users.get('ann')
   */
  get(key: KeyInput, options?: ReadOptions): Promise<GetResult<T>>
  /**
   * Reads a key synchronously from shared memory. Returns `undefined` if memory alone cannot answer, in which
   * case you should call `get`. Throws the same errors as `get`.
   * @example const { value } = users.getSync('ann') ?? (await users.get('ann'))
   */
  getSync(key: KeyInput, options?: ReadOptions): GetResult<T> | undefined
  /** Checks whether the key has a value that has not expired. */
  has(key: KeyInput, options?: ReadOptions): Promise<boolean>
  /**
   * Writes a value, and resolves once `w` replicas have stored it, `dw` of them durably. Typical refusals are
   * `condition-failed`, `value-too-large`, `unavailable` and `overloaded`. After an indeterminate error, the
   * value may have been stored.
   * @example await users.put('ann', { city: 'Oslo' }, { ttl: 60_000 })
   */
  put(key: KeyInput, value: T, options?: PutOptions): Promise<WriteResult<T>>
  /**
   * Reads, modifies and writes a value. `change` receives the current value (or `undefined`), and returns the
   * new value, or `undefined` to leave the key unchanged. It may be async, and is called again if another
   * write intervenes. Nothing is written if it throws or the timeout expires before it returns. After an
   * indeterminate error, the change may have been applied. In a bucket without `ttl`, the key keeps its
   * expiry.
   * @example const { written } = await stock.update('lamp', (left = 0) => (left > 0 ? left - 1 : undefined))
   */
  update<Change extends (value: T | undefined) => T | undefined | Promise<T | undefined>>(
    key: KeyInput,
    change: Change,
    options?: UpdateOptions,
  ): Promise<UpdateResult<T, undefined extends Awaited<ReturnType<Change>> ? undefined : never>>
  /** The general form, for wrappers and mocks of a bucket. */
  update<_Change extends (value: T | undefined) => T | undefined | Promise<T | undefined>>(
    key: KeyInput,
    change: (value: T | undefined) => T | undefined | Promise<T | undefined>,
    options?: UpdateOptions,
  ): Promise<UpdateResult<T>>
  /**
   * Deletes the versions that `context` covers or, without a context, those that a read would see now. In a
   * bucket with siblings, concurrently written values may remain. Deleting a missing key is not an error
   * (`existed` is false). After an indeterminate error, the key may have been deleted.
   */
  delete(key: KeyInput, options?: DeleteOptions): Promise<WriteResult<T>>
  /**
   * Changes when a key expires, and keeps its value. `expiresAt` is in milliseconds since 1970, or 0 for
   * never. Fails with `condition-failed` if the key has no value. After an indeterminate error, the expiry
   * may have changed.
   * @example await sessions.expire('ann', Date.now() + 60_000)
   */
  expire(
    key: KeyInput,
    expiresAt: Millis,
    options?: WriteOptions & { readonly returnPrevious?: boolean | undefined },
  ): Promise<WriteResult<T>>
  /** Reads up to 100,000 keys, and returns the results in the same order. Rejects with the first error. */
  getMany(keys: readonly KeyInput[], options?: ReadOptions): Promise<GetResult<T>[]>
  /**
   * Writes up to 100,000 entries from an array, a Map or any other iterable, and returns the results in the
   * same order. An entry's own expiry overrides the one in `options`. The batch is not atomic: if only some
   * entries are written, it fails with `batch-incomplete`. The error's `details` then contain the number
   * `written`, and the `index` and `code` of the first failure, whose error is the `cause`.
   * @example await users.putMany([['ann', { city: 'Oslo' }], ['bob', { city: 'Rome' }, { ttl: 60_000 }]])
   */
  putMany(entries: Iterable<PutEntry<T>>, options?: PutOptions): Promise<WriteResult<T>[]>
  /**
   * Deletes up to 100,000 keys, and returns the results in the same order. The batch is not atomic: if only
   * some keys are deleted, it fails with `batch-incomplete`.
   */
  deleteMany(
    keys: readonly KeyInput[],
    options?: Omit<WriteOptions, 'context'> & { readonly returnPrevious?: boolean | undefined },
  ): Promise<WriteResult<T>[]>
  /** Returns one unordered page of entries. A key present throughout the scan is returned exactly once. */
  scan<K extends keyof KeyTypes = 'bytes', Missing extends undefined = never>(
    options?: PageOptions<K> & { readonly values?: true | undefined },
  ): Promise<ScanPage<T, K, Missing>>
  /** With `values: false`, the entries have no value. */
  scan<K extends keyof KeyTypes = 'bytes', _Missing extends undefined = never>(
    options?: PageOptions<K>,
  ): Promise<ScanPage<T, K>>
  /**
   * Iterates over all keys in no particular order, fetching them a page at a time.
   * @example for await (const key of users.keys({ prefix: 'an', keyType: 'text' })) console.log(key)
   */
  keys<K extends keyof KeyTypes = 'bytes'>(options?: ScanOptions<K>): AsyncIterable<KeyTypes[K]>
  /**
   * Iterates over all entries in no particular order, fetching them a page at a time.
   * @example for await (const { key, value } of users.entries({ keyType: 'text' })) console.log(key, value)
   */
  entries<K extends keyof KeyTypes = 'bytes', Missing extends undefined = never>(
    options?: ScanOptions<K>,
  ): AsyncIterable<ListedEntry<T, K, Missing>>
  /** The general form, for wrappers and mocks of a bucket. */
  entries<K extends keyof KeyTypes = 'bytes', _Missing extends undefined = never>(
    options?: ScanOptions<K>,
  ): AsyncIterable<ListedEntry<T, K>>
  /**
   * Counts the keys in the bucket or in a range. Counting the whole bucket does not read the keys, except
   * during a transaction in the bucket. Counting with only a `prefix` costs as much as listing those keys.
   */
  count(options?: RangeBounds<Index>): Promise<number>
  /**
   * Removes all keys in one atomic step, and returns how many there were. Once it resolves, no thread can
   * find them. It works even if nodes are down, but the count then omits keys with too few available
   * replicas. With a `prefix`, in a bucket with a home, or after 4,096 others were cleared or dropped, it
   * deletes the keys one by one, so some may have been deleted after an indeterminate error.
   */
  clear(options?: PrefixOptions): Promise<number>
}

/**
 * Options for `Cluster.open`. Bucket properties such as `n`, `r`, `w` and `durability` become the defaults
 * for buckets that do not set their own.
 */
export interface ClusterOptions extends Partial<Omit<BucketProperties, 'exact' | 'home' | 'indexes'>> {
  /**
   * The mode of the new buckets that name none. With either value, new Redis databases, including the bucket
   * named `default`, use `'last-write-wins'`.
   * @defaultValue none, so that new buckets are exact
   */
  readonly conflicts?: Conflicts
  /**
   * The path of the data directory, which is created if it does not exist. Unless `shared` is set, only one
   * process can have it open. Without a directory, nothing is written to disk.
   */
  readonly dir?: string
  /**
   * The number of nodes, from 1 to 64. It applies when the directory is created; use `admin.plan` to add or
   * remove nodes later. With a `dir` and more than three nodes in your own process, set
   * `UV_THREADPOOL_SIZE=16` in the environment.
   * @defaultValue 3, or `n` if that is more; with `threads`, one per thread, up to 16 as memory allows
   */
  readonly nodes?: number
  /**
   * The number of worker threads on which the nodes run, from 0 to 64. With 0, they run in the thread that
   * opens the cluster, or in the main thread of the holder. Fewer threads start faster and need less memory.
   * On two cores, a write also takes about a third less CPU time with 1 than with 3. However, the nodes of
   * one thread share a core, and hang or crash together. A directory opens with any value.
   * @defaultValue one per node
   */
  readonly threads?: number
  /**
   * The number of partitions in the ring, from 1 to 65,536. It is fixed when the directory is created. Raise
   * it only for clusters with many nodes.
   * @defaultValue 256
   */
  readonly partitions?: number
  /**
   * The ring's hash function, fixed when the directory is created. `'md5'` is the one in the Dynamo paper,
   * and is slower.
   * @defaultValue 'halfsip'
   */
  readonly hash?: 'halfsip' | 'md5'
  /**
   * The storage engine, fixed when the directory is created. `'sqlite'` needs no native package, but writes
   * more to the disk. To convert a directory, back it up and restore it.
   * @defaultValue 'rocksdb', or 'sqlite' where RocksDB does not load, as on Alpine, Bun and Deno
   */
  readonly store?: 'rocksdb' | 'sqlite'
  /**
   * The memory for stored objects on each node, in bytes, from 4 MiB to 4,095 MiB. Raise it to serve more
   * keys from memory. Without `dir`, it also limits what the buckets can hold.
   * @defaultValue 256 MiB, or less if the nodes would take over half of the machine's or container's memory
   */
  readonly memory?: number
  /**
   * The maximum size of a value in bytes: at most 64 MiB, and at most one sixteenth of `memory`.
   * @defaultValue 1 MiB
   */
  readonly valueBytesMax?: number
  /**
   * The approximate memory that each thread uses for the decoded values of caches and buckets, in bytes, up
   * to 4 GiB. With 0, every read decodes its value, which is slower.
   * @defaultValue 16 MiB
   */
  readonly decodedBytesMax?: number
  /**
   * How long a deleted or expired key leaves a tombstone, in milliseconds, up to one year. 0 keeps tombstones
   * forever. A tombstone is always kept until no replica can bring the old value back. Without `dir`,
   * tombstones and expired values are purged sooner if they take much memory.
   * @defaultValue 600000 (10 minutes)
   */
  readonly reapAfterMs?: Millis
  /**
   * How long `close` may spend on freeing the disk space of cleared, deleted and expired keys, in
   * milliseconds, up to one hour. Later runs continue the work. Raise it in a batch job that leaves many such
   * keys.
   * @defaultValue 750
   */
  readonly cleanupMs?: Millis
  /**
   * The interval at which a node gossips about membership, in milliseconds, from 10 to 3,600,000.
   * @defaultValue 1000
   */
  readonly gossipEveryMs?: Millis
  /**
   * Where requests are coordinated: in the calling thread, which can read shared memory (`'client'`), or on a
   * node (`'server'`).
   * @defaultValue 'client'
   */
  readonly routing?: 'client' | 'server'
  /**
   * The default `timeout` of calls, and the timeout of a cache's `set` and `delete`, in milliseconds. Each
   * process sets its own. `count`, `clear`, `verify` and `repair` keep their defaults if those are longer.
   * If you set it, it is a fixed deadline. Otherwise, a call may wait longer while a burst drains.
   * @defaultValue 5000
   */
  readonly timeout?: Millis
  /**
   * The upstream store through which this host shares buckets with other hosts: the result of `jetstream`
   * from `ringspun/jetstream`, or the path of a module that exports it as `home`. Requires `dir`.
   */
  readonly home?: HomeSettings | string
  /** Receives log lines. By default, warnings and errors are written to standard error. */
  readonly log?: (level: 'info' | 'warn' | 'error', text: string) => void
}

/**
 * An opaque reference to an open cluster. Pass it through `workerData` or `postMessage` to another thread of
 * this process, which calls `Cluster.attach` with it.
 */
export interface ClusterHandle {
  readonly kind: 'ringspun-cluster'
  readonly format: number
  readonly version: string
  readonly process: number
  readonly thread: number
  readonly name: string
}

/**
 * A cluster that another thread or process has opened. `close` detaches this thread, and leaves it open.
 * Only the owning thread can change the membership or inject faults.
 */
export type AttachedCluster = Omit<Cluster, OwningThreadOnly>

type OwningThreadOnly = 'admin' | 'faults' | 'handle'

/**
 * What `Cluster.attach` and `Cluster.open({ shared: true })` return. It can be passed wherever a `Cluster` is
 * expected. `faults` and `handle` are undefined, and the compiler rejects their use.
 */
export type AnyCluster = AttachedCluster &
  Readonly<Record<'faults' | 'handle', never> & { admin: AttachedAdmin }>

/** An open cluster, as returned by `Cluster.open`. */
export interface Cluster extends AsyncDisposable, Messaging, Locking, Transacting {
  /** The effective options, including defaults. */
  readonly options: Readonly<
    Required<Omit<ClusterOptions, 'dir' | 'log' | 'home' | 'store' | 'threads' | 'conflicts'>>
  > & {
    readonly dir: string | undefined
    /** It is absent if new buckets are exact. */
    readonly conflicts?: Conflicts
    /** It is absent if each node has its own thread. */
    readonly threads?: number
    /** The storage engine in use. It is absent if the nodes store nothing on disk. */
    readonly store?: 'rocksdb' | 'sqlite'
    /** The path of the module that exports the home, if the home was given that way. */
    readonly home?: string
  }
  /**
   * Returns a bucket, creating it on first use. New properties are written to disk before the call returns,
   * which takes a few milliseconds, so do not create a bucket per user. Throws `bucket-invalid`,
   * `option-unknown`, `option-invalid` or `quorum-invalid`.
   * @example const carts = cluster.bucket<string[]>('carts', { conflicts: 'siblings' })
   * @example const orders = cluster.bucket<Order, 'byCity'>('orders', { indexes: { byCity: ['city'] } })
   */
  bucket<T = unknown, Index extends string = string>(
    name: string,
    options?: BucketOptions<T, Index>,
  ): Bucket<T, Index>
  /**
   * Returns a cache, creating it on first use. All threads and processes of the cluster share its entries and
   * options, and the most recently passed value of an option wins. `codec`, `values` and `uncacheable` apply
   * only to the returned object. If the cache has a `tier`, every thread that changes it must pass one.
   * @example const users = cluster.cache<User>('users', { ttl: 60_000, grace: 600_000 })
   */
  cache(name: string, options?: CacheOptions<unknown>): UntypedCache
  cache<T>(name: string, options?: CacheOptions<T>): Cache<T>
  /** Lists every bucket that has been used or configured. */
  buckets(): readonly { readonly name: string; readonly properties: BucketProperties }[]
  /**
   * Changes the given properties of a bucket, and returns all of its properties. The change applies
   * immediately to every `Bucket` object with this name. If the bucket becomes durable, the call waits until
   * its values are on disk.
   */
  setBucket(name: string, properties: Partial<BucketProperties>): Promise<BucketProperties>
  /**
   * Resolves when this host serves its replicated buckets, or at once if the cluster has no home. A new host
   * must first download the home's data. The call has no default timeout. With one, it may fail with
   * `home-not-ready`. It fails with `option-invalid` if a bucket's `exact` option disagrees with the home.
   */
  ready(options?: RequestOptions): Promise<void>
  /** Returns the state and counters of all nodes from shared memory, so a blocked node cannot delay it. */
  status(options?: StatusOptions): ClusterStatus
  /**
   * Compares all replicas without repairing them. By default, it reads and checks every object. With `deep:
   * false`, it compares hash trees, which is fast, and reads only the objects where they differ.
   */
  verify(options?: RequestOptions & { readonly deep?: boolean }): Promise<Comparison>
  /**
   * Returns a handle with which up to 128 other threads of this process can attach to the cluster.
   * @example
   * // worker.js calls Cluster.attach(workerData)
   * new Worker('./worker.js', { workerData: cluster.handle() })
   */
  handle(): ClusterHandle
  /** Operator functions: membership changes, repair, backup and hints. */
  readonly admin: Admin
  /** Fault injection, for tests. */
  readonly faults: Faults
  /**
   * Shuts the cluster down gracefully: waits for in-flight requests (up to 10 seconds without an acknowledged
   * write, and two minutes in all), syncs everything to disk, and stops the threads. The process cannot exit
   * on its own until this is called. Fails with `storage-failed` if a node could not sync its data. Freeing
   * disk space adds up to `cleanupMs`.
   */
  close(): Promise<void>
}
