// The public interface: what an application passes to a cluster and gets back, with units, ranges and defaults. Types only.
// As in Dynamo 4.1, get(key) returns the values and an opaque context, and put(key, context, value) gives the context back.

import type { Millis } from '../base/units.js'
import type { HomeSettings } from '../home/carrier.js'
import type { Conflicts } from '../versions/object.js'
import type { Messaging, Watchable } from './api-events.js'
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
} from './api-listings.js'
import type { Admin, AttachedAdmin, Faults } from './api-operator.js'
import type { ClusterStatus, Comparison, Explanation, StatusOptions } from './api-reports.js'
import type { Cache, CacheOptions, UntypedCache } from './cache/api.js'
import type { DataTypes } from './types/api.js'

export type {
  KeyInput,
  KeyTypes,
  ListedEntry,
  PageOptions,
  PrefixOptions,
  RequestOptions,
  ScanOptions,
  ScanPage,
}

/**
 * What a write survives on a replica that counts for `dw`. 'memory': the end of a node's thread. 'os': the end of the process,
 * because it is written to a file. 'disk': a power cut, because that file is synced.
 */
export type Durability = 'memory' | 'os' | 'disk'

/** Says which versions of a key a read or write has seen. Store it or send it as text, and give it back unchanged. */
export type ContextToken = string

export interface ReadOptions extends RequestOptions {
  /**
   * True adds an `explanation` to the result, or to the error: which nodes were asked, what each answered and when, and which version won.
   * It takes some 100 ms. For `get`, `put`, `update` and `delete`. Default false.
   */
  readonly explain?: boolean | undefined
  /**
   * Replicas that must answer: 1 <= r <= n. Default: the bucket's `r`. Lower is faster. With r + w > n a read sees every
   * acknowledged write while the key's nodes are up.
   */
  readonly r?: number | undefined
  /**
   * How many of the r must be primaries, the first n nodes of the key: 0 <= pr <= r. Default 0. Use it with `pw` (pr + pw > n) to
   * see every acknowledged write even while nodes go down and come back.
   */
  readonly pr?: number | undefined
  /**
   * True asks the home first, so that the read sees what other hosts have written there. For buckets with a home. Fails with
   * `unavailable` when the home does not answer in time. Default false. `getSync` and data types do not know it.
   */
  readonly home?: boolean | undefined
}

export interface WriteOptions extends RequestOptions {
  /** As for reads. */
  readonly explain?: boolean | undefined
  /**
   * The context of an earlier get or put of this key: the write replaces exactly the versions that were seen there. Without it, a
   * put into a bucket of siblings adds a value beside the others.
   */
  readonly context?: ContextToken | undefined
  /** Replicas that must have stored the write before it is acknowledged: 1 <= w <= n. Default: the bucket's `w`. */
  readonly w?: number | undefined
  /**
   * How many of the w must have it at the bucket's `durability`: 0 <= dw <= w. Default: the bucket's `dw`. 0 does not wait for
   * the disk.
   */
  readonly dw?: number | undefined
  /**
   * How many of the w must be primaries, the first n nodes of the key: 0 <= pw <= w. Default 0: fallbacks count, so writes go on
   * while nodes are down.
   */
  readonly pw?: number | undefined
  /**
   * True waits until the home has the write, so that it survives the loss of this host. For buckets with a home. Fails with `home-pending`
   * at the timeout: the write has happened here, and gets there later. Default false.
   */
  readonly home?: boolean | undefined
}

export interface PutOptions extends WriteOptions {
  /** Time to live, in milliseconds. Default: the bucket's `ttl`. */
  readonly ttl?: Millis | undefined
  /** When the value expires, in milliseconds since 1970 as of `Date.now()`. Use it in place of `ttl`. */
  readonly expiresAt?: Millis | undefined
  /** True keeps the expiry that the key has now. Default false. Not together with `ttl` or `expiresAt`. */
  readonly keepExpiry?: boolean | undefined
  /**
   * Write only when the key has no live value ('absent'), has one ('present'), or was not written since `context` was made
   * ('unchanged'; without a context: never). Otherwise the put fails with `condition-failed`. One node decides for all writers of
   * the key; only in an `exact` bucket it does so whatever happens to nodes. Default: write always.
   * @example await stock.put('lamp', left - 1, { context, condition: 'unchanged' })
   */
  readonly condition?: 'absent' | 'present' | 'unchanged' | undefined
  /** True returns the values that the write has replaced, as `previous`. Default false: it costs a read. */
  readonly returnPrevious?: boolean | undefined
}

export interface DeleteOptions extends WriteOptions {
  /** True returns the values that were deleted, as `previous`. Default false: it costs a read. */
  readonly returnPrevious?: boolean | undefined
  /** 'unchanged' deletes only when the key was not written since `context` was made. Others are refused: `option-invalid`. */
  readonly condition?: PutOptions['condition']
}

/** Those of `put`, but for what `update` says itself. `timeout` is for all tries together. */
export interface UpdateOptions extends Omit<PutOptions, 'context' | 'condition' | 'returnPrevious'> {
  /** How often the value is read and changed at most. Default 1,000. After the last it fails with `condition-failed`. */
  readonly tries?: number | undefined
}

export interface UpdateResult<T> {
  /** With `explain`. */
  readonly explanation?: Explanation
  /** False: the function has returned undefined, and the value stays. */
  readonly written: boolean
  /** The value that the key has now, undefined for none. */
  readonly value: T | undefined
  readonly context: ContextToken | undefined
  readonly tries: number
}

export interface GetResult<T> {
  /** With `explain`. */
  readonly explanation?: Explanation
  /**
   * The live values, the last written at the end: none for an absent key, several after concurrent writes. They are copies, yours
   * to change. Bytes are Buffers; small ones share an ArrayBuffer, in which each begins at a multiple of 8 (`byteOffset`).
   */
  readonly values: readonly T[]
  /**
   * The value, or undefined for an absent key. Throws `too-many-siblings` when there are several that differ: use `values` or a
   * `merge` function.
   */
  readonly value: T | undefined
  /**
   * Pass it to the put or delete that replaces these values. Undefined for a key that was never written. `{ ...result }` and
   * postMessage leave it out.
   */
  readonly context: ContextToken | undefined
  /** When the first of the values expires, in milliseconds since 1970. 0: never. */
  readonly expiresAt: Millis
}

export interface WriteResult<T> {
  /** With `explain`. */
  readonly explanation?: Explanation
  /**
   * For the next write of this key by the same writer: it replaces this write and what this write had seen, and no other sibling.
   */
  readonly context: ContextToken
  /** Replicas that had stored the write when it was acknowledged. */
  readonly w: number
  /** How many of those had it at `level`. */
  readonly dw: number
  /** The bucket's durability. */
  readonly level: Durability
  /** Whether the key had a live value before this write. docs/reference/guarantees.md says how certain that is. */
  readonly existed: boolean
  /** The live values before this write. Empty unless the write asked with `returnPrevious`. */
  readonly previous: readonly T[]
}

/**
 * Properties of a bucket. They are kept in the data directory. One that is left out keeps its value, or takes the cluster's
 * default.
 */
export interface BucketProperties {
  /**
   * What concurrent writes of a key do. 'siblings' keeps all their values, for you to merge; 'last-write-wins' keeps the latest.
   * A bucket keeps the mode of its first use until it is given another.
   */
  readonly conflicts: Conflicts
  /**
   * Copies of each value, on as many nodes: 1 to 16, at most `nodes`. Default 3. When n is raised, the nodes copy earlier values
   * in the background; until that is done, a read may miss them unless its r is n.
   */
  readonly n: number
  /**
   * Replicas that must answer a read: 1 <= r <= n. Default 2. With r + w <= n a read may miss the latest writes of other threads.
   */
  readonly r: number
  /** Replicas that must have stored a write before it is acknowledged: 1 <= w <= n. Default 2. */
  readonly w: number
  /**
   * How many of the w must have it at `durability`: 0 <= dw <= w. Default 1; 0 for 'memory'. With 0, a crash of the process loses
   * the last milliseconds.
   */
  readonly dw: number
  /**
   * Default 'disk' with a data directory, otherwise 'memory': nothing is written to disk, and the end of the process loses the
   * bucket. After a change to 'memory', earlier values stay on disk until they are replaced or deleted.
   */
  readonly durability: Durability
  /**
   * Entries that the version clock of a key keeps: 1 to 40. Default 10. Each stands for the writes of one node between two
   * restarts and takes 13 bytes or more. Raise it for keys that outlive many restarts: after a cut, a node that was down may show
   * a replaced value again, until the next put with a context.
   */
  readonly clockEntries: number
  /**
   * How long a value lives when its put says nothing about expiry, in milliseconds. Default 0: it does not expire. A put with
   * `ttl: Infinity` writes a value that stays.
   */
  readonly ttl: Millis
  /**
   * Bytes that the bucket may take in the memory of all nodes together: 1 MiB or more, for keys, values, copies and 28 bytes
   * for each copy. Beyond, it evicts its own values, and it never takes room from another bucket. All such buckets together may
   * take three quarters of the nodes' memory. Default 0: the bucket shares what those leave.
   */
  readonly memory?: number
  /**
   * True: all requests for a key seem to happen one after the other, also while nodes die, stall or join (linearizability). For locks,
   * stock and bookings. It needs a cluster with `dir`, keeps the last write, and waits for the disks of w replicas. `getSync`, `getMany`
   * and listings read as in other buckets. Fixed at the first use of the bucket, as n and w are then. Default false.
   */
  readonly exact?: boolean
  /**
   * 'all': several hosts share the bucket, by the `home` of their clusters, and each holds all of it. It is written to disk, and has no
   * counters, maps and sets. Default 'none'.
   */
  readonly home?: 'all' | 'none'
  /**
   * Orders for `range`, by name: each a list of fields of the values, such as `['customer', 'address.city']`. A value without one of them
   * is not in that order. For buckets that keep the last write. Default: none.
   */
  readonly indexes?: Readonly<Record<string, readonly string[]>>
}

export interface BucketOptions<T, Index extends string = string> extends Partial<BucketProperties> {
  readonly indexes?: IndexesOf<T, Index>
  /**
   * Makes one value of two siblings when they are read. It must be commutative, associative and idempotent: test yours with
   * `checkMerge`.
   * @example merge: (a, b) => [...new Set([...a, ...b])].sort()
   */
  readonly merge?: (a: T, b: T) => T
  /**
   * How values become bytes. 'auto' (default) takes bytes, strings and plain data: objects, arrays, numbers, 64-bit bigints,
   * dates, bytes and null. An instance of a class is stored as its fields, or as what its `toJSON` returns. What would come back
   * changed, such as a Map, is refused with `value-invalid`. 'bytes' takes and returns Uint8Arrays only.
   */
  readonly codec?: 'auto' | 'bytes'
}

/** An entry of `putMany`. */
export type PutEntry<T> =
  | readonly [key: KeyInput, value: T]
  | readonly [key: KeyInput, value: T, expiry: Pick<PutOptions, 'ttl' | 'expiresAt' | 'keepExpiry'>]

/**
 * Keys and values. Failures are `RingspunError`s. `outcome` 'refused': the write had no effect. 'indeterminate' (`deadline`,
 * `quorum-lost`, `coordinator-lost`, `storage-failed`, `aborted-in-flight`): it may have happened, or may yet happen; read the
 * key before you repeat it. You may change arrays, bytes and options as soon as a method has returned.
 */
export interface Bucket<T, Index extends string = string> extends DataTypes, Ranges<T, Index>, Watchable {
  readonly name: string
  readonly properties: BucketProperties
  /**
   * Reads a key. An absent key has a result without values. Fails with `unavailable` when fewer than `r` replicas can answer, and
   * with `deadline`.
   * @example const { value } = await users.get('ann')
   */
  get(key: KeyInput, options?: ReadOptions): Promise<GetResult<T>>
  /**
   * The same, at once, from memory. Undefined when that cannot answer: then use `get`. Throws what `get` rejects with.
   * @example const { value } = users.getSync('ann') ?? (await users.get('ann'))
   */
  getSync(key: KeyInput, options?: ReadOptions): GetResult<T> | undefined
  /** Whether the key has a live value. */
  has(key: KeyInput, options?: ReadOptions): Promise<boolean>
  /**
   * Writes a value. Resolves when `w` replicas have stored it, `dw` of them durably. Refused, for instance, as
   * `condition-failed`, `value-too-large`, `unavailable` or `overloaded`. Indeterminate: the value may be stored.
   * @example await users.put('ann', { city: 'Oslo' }, { ttl: 60_000 })
   */
  put(key: KeyInput, value: T, options?: PutOptions): Promise<WriteResult<T>>
  /**
   * Changes a value in place. `change` gets the value, undefined for none, and returns the next one, or undefined to leave it. When
   * another write came between, it is called again with the new value. It may be async. Nothing is written when it throws, or when the
   * time is over before it returns. Indeterminate: the change may have been made.
   * @example const { written } = await stock.update('lamp', (left = 0) => (left > 0 ? left - 1 : undefined))
   */
  update(
    key: KeyInput,
    change: (value: T | undefined) => T | undefined | Promise<T | undefined>,
    options?: UpdateOptions,
  ): Promise<UpdateResult<T>>
  /**
   * Deletes the versions that `context` has seen. Without a context it deletes what a read sees now; values that others write
   * meanwhile may stay in a bucket of siblings. Deleting an absent key is no error (`existed` is false). Indeterminate: the key
   * may be deleted.
   */
  delete(key: KeyInput, options?: DeleteOptions): Promise<WriteResult<T>>
  /**
   * Changes when a key expires, and keeps its value. `expiresAt` is in milliseconds since 1970; 0: never. Fails with
   * `condition-failed` when the key has no live value. Indeterminate: the expiry may have changed.
   * @example await sessions.expire('ann', Date.now() + 60_000)
   */
  expire(
    key: KeyInput,
    expiresAt: Millis,
    options?: WriteOptions & { readonly returnPrevious?: boolean | undefined },
  ): Promise<WriteResult<T>>
  /** Reads up to 100,000 keys. Results are in the order of the keys. Rejects with the first error. */
  getMany(keys: readonly KeyInput[], options?: ReadOptions): Promise<GetResult<T>[]>
  /**
   * Writes up to 100,000 entries, one by one, not all or none. Results are in the order of the entries. When only some were
   * written it fails with `batch-incomplete`: `details` has their number (`written`), the first that failed (`index`) and its
   * `code`; `cause` is its error. An entry may have an expiry of its own, in place of that in `options`.
   * @example await users.putMany([['ann', { city: 'Oslo' }], ['bob', { city: 'Rome' }, { ttl: 60_000 }]])
   */
  putMany(entries: readonly PutEntry<T>[], options?: PutOptions): Promise<WriteResult<T>[]>
  /** Deletes up to 100,000 keys, each as `delete` does. Results and failures are those of `putMany`. */
  deleteMany(
    keys: readonly KeyInput[],
    options?: Omit<WriteOptions, 'context'> & { readonly returnPrevious?: boolean | undefined },
  ): Promise<WriteResult<T>[]>
  /** One page of keys and values, in no useful order. A key that exists during the whole scan is returned once. */
  scan<K extends keyof KeyTypes = 'bytes'>(options?: PageOptions<K>): Promise<ScanPage<T, K>>
  /**
   * All keys, a page at a time.
   * @example for await (const key of users.keys({ prefix: 'an', keyType: 'text' })) console.log(key)
   */
  keys<K extends keyof KeyTypes = 'bytes'>(options?: ScanOptions<K>): AsyncIterable<KeyTypes[K]>
  /**
   * All keys and values, a page at a time.
   * @example for await (const { key, value } of users.entries({ keyType: 'text' })) console.log(key, value)
   */
  entries<K extends keyof KeyTypes = 'bytes'>(options?: ScanOptions<K>): AsyncIterable<ListedEntry<T, K>>
  /** Counts the live keys, or those of a range. The nodes know their number. With a `prefix` alone they look at all keys. */
  count(options?: RangeBounds<Index>): Promise<number>
  /**
   * Removes all keys, at the price of one small write to disk, and returns how many there were. When it returns, no request of any
   * thread finds them. It needs no node, but does not count keys of which too few nodes can tell. With a `prefix` it deletes the
   * keys one by one; an error that is indeterminate may have deleted some.
   */
  clear(options?: PrefixOptions): Promise<number>
}

/**
 * Options of `Cluster.open`. Properties of buckets among them (`n`, `r`, `w`, `durability` ...) are defaults for buckets without
 * their own.
 */
export interface ClusterOptions extends Partial<Omit<BucketProperties, 'exact' | 'home' | 'indexes'>> {
  /**
   * What concurrent writes do in buckets that are used for the first time. Default 'siblings'; the bucket `default` always has
   * 'last-write-wins'.
   */
  readonly conflicts?: Conflicts
  /**
   * Path of the data directory, made when it does not exist. One process at a time can open it. Default: nothing is written to
   * disk.
   */
  readonly dir?: string
  /**
   * Nodes, each a worker thread: 1 to 64. Default: one per core, 3 to 16, fewer where memory is short. It counts when the
   * directory is made; later `admin.plan` adds and removes nodes.
   */
  readonly nodes?: number
  /** Partitions of the ring: 1 to 65,536. Default 256. Fixed when the directory is made. Use more only for many nodes. */
  readonly partitions?: number
  /** Hash function of the ring. Default 'halfsip'. 'md5' is that of the paper, and slower. Fixed when the directory is made. */
  readonly hash?: 'halfsip' | 'md5'
  /**
   * Bytes of memory for objects on each node: 4 MiB to 4,095 MiB. Default 256 MiB, less where all nodes together would take more
   * than half of the machine's or container's memory. Raise it to serve more keys from memory.
   */
  readonly memory?: number
  /** The longest value, in bytes: up to 64 MiB, and a sixteenth of `memory`. Default 1 MiB. */
  readonly valueBytesMax?: number
  /** Heap that each thread gives to decoded values of its caches, in bytes, about: up to 4 GiB. Default 16 MiB. 0: none, and slower hits. */
  readonly decodedBytesMax?: number
  /**
   * How long deleted and expired keys leave a tombstone, in milliseconds, up to one year. Default 600,000 (10 minutes). 0: for
   * ever. A tombstone always stays until no replica can bring the old value back.
   */
  readonly reapAfterMs?: Millis
  /** How often a node exchanges news about members with another, in milliseconds: 10 to 3,600,000. Default 1,000. */
  readonly gossipEveryMs?: Millis
  /**
   * Where requests are coordinated. 'client' (default): in the thread that makes them, which reads from shared memory. 'server':
   * on a node.
   */
  readonly routing?: 'client' | 'server'
  /**
   * The engine by which this host shares buckets with others, as `jetstream` of ringspun/jetstream returns it; or the path of a module
   * that exports it as `home`. It needs `dir`. Default: none.
   */
  readonly home?: HomeSettings | string
  /** Receives log lines. Default: warnings and errors go to standard error. */
  readonly log?: (level: 'info' | 'warn' | 'error', text: string) => void
}

/** Names an open cluster for `Cluster.attach` in another thread of this process. Pass it by `workerData` or `postMessage`. */
export interface ClusterHandle {
  readonly kind: 'ringspun-cluster'
  readonly format: number
  readonly version: string
  readonly process: number
  readonly thread: number
  readonly name: string
}

/**
 * A cluster that another thread has opened, in this process or in one of its own. `close` detaches this thread; the cluster stays open.
 * Membership changes and faults belong to the thread that has opened it.
 */
export type AttachedCluster = Omit<Cluster, OpenersOnly>

type OpenersOnly = 'admin' | 'faults' | 'handle'

/**
 * What `Cluster.attach` and `Cluster.open({ shared: true })` return. It can be passed wherever a `Cluster` is
 * expected. `faults` and `handle` are undefined, and the compiler rejects their use.
 */
export type AnyCluster = AttachedCluster &
  Readonly<Record<'faults' | 'handle', never> & { admin: AttachedAdmin }>

export interface Cluster extends AsyncDisposable, Messaging {
  /** The options in force, defaults included. */
  readonly options: Readonly<Required<Omit<ClusterOptions, 'dir' | 'log' | 'home'>>> & {
    readonly dir: string | undefined
    /** The module with the settings of the home, if it was given by its path. */
    readonly home?: string
  }
  /**
   * A bucket, made at its first use. New properties are on disk when it returns, which takes some milliseconds: do not make a
   * bucket per user. Throws `bucket-invalid`, `option-unknown`, `option-invalid` or `quorum-invalid`.
   * @example const carts = cluster.bucket<string[]>('carts', { conflicts: 'siblings' })
   * @example const orders = cluster.bucket<Order, 'byCity'>('orders', { indexes: { byCity: ['city'] } })
   */
  bucket<T = unknown, Index extends string = string>(
    name: string,
    options?: BucketOptions<T, Index>,
  ): Bucket<T, Index>
  /**
   * A cache, made at its first use. All threads of the process share its entries and its options: one that is given later
   * replaces that which was given earlier. `codec` belongs to this object, and a `tier` to this thread.
   * @example const users = cluster.cache<User>('users', { ttl: 60_000, grace: 600_000 })
   */
  cache(name: string, options?: CacheOptions<unknown>): UntypedCache
  cache<T>(name: string, options?: CacheOptions<T>): Cache<T>
  /** All buckets that were used or given properties. */
  buckets(): readonly { readonly name: string; readonly properties: BucketProperties }[]
  /**
   * Changes properties of a bucket, keeps the others, and returns all of them. They count at once for every `Bucket` of this
   * name.
   */
  setBucket(name: string, properties: Partial<BucketProperties>): Promise<BucketProperties>
  /** State and counters of all nodes. It reads shared memory, so that a blocked node cannot delay it. */
  status(options?: StatusOptions): ClusterStatus
  /**
   * Compares all replicas and repairs nothing. By default it reads every object and checks it; `deep: false` compares hash trees,
   * which is quick, and reads only where they differ.
   */
  verify(options?: RequestOptions & { readonly deep?: boolean }): Promise<Comparison>
  /**
   * Lets other threads of this process use the cluster, up to 16 at once.
   * @example new Worker('./worker.js', { workerData: cluster.handle() }) // there: await Cluster.attach(workerData)
   */
  handle(): ClusterHandle
  /** Members, repair and hints. */
  readonly admin: Admin
  /** Faults on purpose, for tests. */
  readonly faults: Faults
  /**
   * Waits up to 10 seconds for open requests, brings everything to disk and ends the threads. The process cannot end by itself
   * before. Fails with `storage-failed` when a node could not do so.
   */
  close(): Promise<void>
}
