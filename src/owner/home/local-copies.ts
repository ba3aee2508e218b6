// The replicator's access to the local cluster (src/replication/home.ts), in the owning thread. It reads,
// merges, lists and watches the keys of replicated buckets. Create it before the nodes start, because until
// then their reapers do not know which buckets have a home.
//
// Invariants: the results of `read` and `merge` include every write whose last notification through `follow`
// came before the call. Objects are passed in and out without their encoded bytes, whose checksum is only
// valid on one host.

import { RingspunError } from '../../base/errors.js'
import { bucketPrefix } from '../../base/internal-key.js'
import { limits } from '../../base/limits.js'
import { queueMicrotask } from '../../base/system/real-time.js'
import type { Key } from '../../base/units.js'
import type { BucketOptions, BucketProperties } from '../../client/api/api.js'
import { isCacheBucket } from '../../client/arguments/keys.js'
import { BucketKeys } from '../../client/bucket/bucket-keys.js'
import { mergeObject } from '../../client/bucket/make-put.js'
import { type FoundObject, readInBackground, readUnconfirmed } from '../../client/bucket/read-object.js'
import { pagesWithRetries } from '../../client/bucket/scan.js'
import type { BackgroundCore } from '../../client/cluster/core.js'
import type { BucketWatch, KeyEvent } from '../../client/watch/bucket-watches.js'
import type { ClientEvents } from '../../client/watch/client-events.js'
import { type Timing, threadTiming } from '../../client/watch/event-clock.js'
import { keysIn } from '../../core/protocol/key-list.js'
import type { GetResponse } from '../../core/protocol/read.js'
import type { KeyWords } from '../../core/ring/key-words.js'
import { merge } from '../../core/versions/merge.js'
import { conflictsOf, withPlace } from '../../core/versions/mode.js'
import type { StoredObject, Timestamp } from '../../core/versions/object.js'
import { encodeObject } from '../../core/versions/object-codec.js'
import type { HomedKey, LocalCopies, WriteSubscription } from '../../replication/home.js'

/**
 * Delays the writes to buckets until their watch is `confirmed`. It calls `failed` if one may come sooner.
 */
type HoldWrites = (buckets: readonly string[], confirmed: Promise<void>, failed: () => void) => void

/** The cluster of this host. */
export interface HostCluster {
  readonly core: BackgroundCore
  hasBucket(name: string): boolean
  /** Creates a bucket with these options and a home, unless a queued change creates it first. */
  storedBucket(name: string, options: BucketOptions<unknown>): unknown
  storedNames(): readonly string[]
  /** Stores that a bucket exists. If a later run gives it a home, it then downloads the skipped entries. */
  recordBucket?(name: string): void
  readonly holdWrites?: HoldWrites
}

export class ClusterCopies implements LocalCopies {
  private readonly keys = new Map<string, BucketKeys>()
  private readonly watches = new Set<HomedWatches>()

  constructor(
    private readonly cluster: HostCluster,
    private readonly isHomed: (bucket: string) => boolean,
    private readonly timing: Timing = threadTiming,
    private readonly storedProperties = (bucket: string) => cluster.core.current.propertiesOf(bucket),
  ) {
    for (const name of cluster.storedNames()) this.bucketChanged(name)
  }

  /** Call this when a bucket may have gained or lost its home. */
  bucketChanged(bucket: string): void {
    const { homes } = this.cluster.core.current
    const isHomed = this.isHomed(bucket)
    if (homes.has(bucket) === isHomed) return
    if (!homes.set(bucket, isHomed)) {
      const limit = limits.homedBucketsMax
      throw new RingspunError('option-invalid', `${limit} buckets have a home already`, { bucket, limit })
    }
    for (const watches of this.watches) {
      if (isHomed) watches.add([bucket])
      else watches.remove(bucket)
    }
  }

  follow(
    wrote: (key: HomedKey, stamp: Timestamp) => void,
    missed: (until?: Promise<void>) => void,
  ): WriteSubscription {
    const { events, homes } = this.cluster.core.current
    const watches = new HomedWatches(events, wrote, missed, this.cluster.holdWrites)
    this.watches.add(watches)
    watches.add(homes.names())
    return {
      // A node sends the changes that it has collected in the same turn as a confirmation, but after it.
      flush: () => events.watch([]).then(() => events.watch([])),
      close: () => {
        this.watches.delete(watches)
        watches.close()
      },
    }
  }

  async read(key: HomedKey): Promise<StoredObject | undefined> {
    const { bucket } = partsOf(key)
    // Once a bucket has left its home, its data is private to this host.
    if (!this.cluster.hasBucket(bucket) || !this.isHomed(bucket)) return undefined
    const properties = this.storedProperties(bucket)
    const response = this.readAs(key, properties)
    // Most reads are served synchronously from shared memory.
    const { object: found } = response instanceof Promise ? await response : response
    if (found === undefined) return undefined
    // The last write may come from a host on which the bucket has the other mode, and that mode then applies
    // (core/versions/mode.ts).
    const conflicts = conflictsOf(found)
    if (conflicts === properties.conflicts) return withoutBytes(found)
    const { object } = await this.readAs(key, { ...properties, conflicts })
    return object && withoutBytes(object)
  }

  private readAs(key: HomedKey, properties: BucketProperties): FoundObject | Promise<FoundObject> {
    const { core } = this.cluster
    core.current.requests.check(undefined)
    const { internal, words } = this.prepare(key)
    const found = readUnconfirmed(core, properties, words)
    if (found !== undefined) return found
    if (!properties.exact) return readInBackground(core, properties, words.hash, internal)
    // An exact get would go to the home.
    const { conflicts, n, r } = properties
    const get = { type: 'get', key: internal, hash: words.hash, conflicts, n, r, pr: 0 } as const
    return core.current.requests.send(get, core.current.timeoutMs, undefined) as Promise<GetResponse>
  }

  /** Reads a key of an exact bucket as the application would, which ends a transaction's lock on it. */
  async readExactly(key: HomedKey): Promise<StoredObject | undefined> {
    const { internal, words } = this.prepare(key)
    const properties = this.storedProperties(partsOf(key).bucket)
    return (await readInBackground(this.cluster.core, properties, words.hash, internal)).object
  }

  isExact(bucket: string): boolean {
    return this.cluster.hasBucket(bucket) && this.storedProperties(bucket).exact === true
  }

  homedBuckets(): string[] {
    return this.cluster.core.current.homes.names()
  }

  merge(key: HomedKey, object: StoredObject): Promise<StoredObject> {
    return this.store(key, object, false)
  }

  /** Merges an entry of an ordinary or an exact bucket. */
  async store(key: HomedKey, object: StoredObject, isExact: boolean): Promise<StoredObject> {
    const { core } = this.cluster
    const isDataType = object.siblings.some(({ type }) => type !== undefined)
    const kind = isExact ? { exact: true } : { conflicts: conflictsOf(object) }
    const properties = this.accept(partsOf(key).bucket, kind, isDataType)
    if (isDataType) await core.current.declareTypes()
    const { conflicts, n, r, w, durability, clockEntries } = properties
    const isVolatile = durability === 'memory'
    const incoming = withPlace(object, isVolatile, n)
    core.current.requests.check(undefined)
    const { internal, words } = this.prepare(key)
    const stored = readUnconfirmed(core, properties, words)?.object
    // Most of the versions that a comparison with the home delivers are already on this host.
    if (stored !== undefined && merge(stored, incoming, conflictsOf(incoming, stored)) === stored)
      return withoutBytes(stored)
    const { hash } = words
    const value = encodeObject(withoutBytes(incoming), hash)
    // The replicator will not fetch this object from the home again, so it must survive a power failure.
    // Exact writes wait for this merge, and rely on the delayed position instead (watch-position.ts).
    const dw = isVolatile || isExact ? 0 : Math.max(1, properties.dw)
    const level = isVolatile ? 'memory' : 'disk'
    const needs = { conflicts, n, r, w, dw, level, clockEntriesMax: clockEntries } as const
    await mergeObject(core, { key: internal, hash }, value, needs)
    // Read the key again, because the coordinator may be the one replica that is missing a write of this
    // host.
    const held = await this.read(key)
    return held === undefined ? incoming : merge(held, incoming, conflictsOf(incoming, held))
  }

  /**
   * Returns the properties of a bucket, or throws if it cannot accept entries of this kind. A bucket that is
   * new on this host is created with `kind` as its options.
   */
  accept(
    bucket: string,
    kind: Pick<BucketOptions<unknown>, 'conflicts' | 'exact'>,
    isDataType = false,
  ): BucketProperties {
    const { cluster } = this
    let reason: string | undefined
    if (isCacheBucket(bucket)) reason = 'it belongs to a cache, and caches have no home'
    else if (isDataType && !kind.exact) reason = 'a counter, map or set cannot come from another host'
    else if (!cluster.hasBucket(bucket) && cluster.core.current.creationOf(bucket) === undefined)
      reason = "it was dropped on this host. To share it again, open it with home: 'all'"
    else if (!cluster.hasBucket(bucket)) cluster.storedBucket(bucket, kind)
    if (reason === undefined && !this.isHomed(bucket)) {
      cluster.recordBucket?.(bucket)
      reason = "it has no home on this host. To share it, give it home: 'all' here, too"
    }
    if (reason === undefined && this.isExact(bucket) !== (kind.exact === true))
      reason = `it is exact ${kind.exact ? 'on another host, but not here' : 'here, but not on another host'}. Use the same options and release on all hosts, or another bucket name`
    if (reason === undefined) return cluster.core.current.propertiesOf(bucket)
    throw new RingspunError('option-invalid', `bucket ${bucket} ignores writes from other hosts: ${reason}`, {
      bucket,
    })
  }

  /** Returns the internal key. `words` is only valid until the next call. */
  private prepare(key: HomedKey): { readonly internal: Key; readonly words: KeyWords } {
    const { bucket, text } = partsOf(key)
    const keys = this.keys.getOrInsertComputed(bucket, () => new BucketKeys(this.cluster.core, bucket))
    const internal = keys.internal(keys.prepare(Buffer.from(text, 'latin1')))
    return { internal, words: keys.words }
  }

  async *walk(since: Timestamp): AsyncGenerator<HomedKey> {
    const { core } = this.cluster
    for (const bucket of core.current.homes.names())
      yield* keysSince(core, this.timing, bucket, this.storedProperties(bucket), since)
  }

  areRequestsLate(): boolean {
    return this.cluster.core.current.areRequestsLate()
  }

  keepFrom(stamp: Timestamp): void {
    this.cluster.core.current.homes.keepFrom(stamp)
  }
}

export function partsOf(key: HomedKey): { readonly bucket: string; readonly text: string } {
  const end = Math.max(0, key.indexOf('\0'))
  return { bucket: key.slice(0, end), text: key.slice(end + 1) }
}

function withoutBytes({ clock, siblings }: StoredObject): StoredObject {
  return { clock, siblings }
}

// Yields, for the replicator, the keys of a bucket that have a version at or after a timestamp, including
// deleted and expired keys. It fetches pages, which r replicas read when other requests leave them time.
//
// Invariant: every key that exists throughout the walk is yielded at least once, whatever happens to the
// nodes and the ring.

/** Most partitions have a single page, so a walk would otherwise spend its time on round trips. */
const partitionsAtOnce = 16

async function* keysSince(
  core: BackgroundCore,
  timing: Timing,
  bucket: string,
  { conflicts, n, r }: BucketProperties,
  since: Timestamp,
): AsyncGenerator<HomedKey> {
  const prefix = bucketPrefix(bucket, core.current.generations.of(bucket))
  const request = { form: 'keys', prefix, conflicts, n, r, since: Math.max(1, since) } as const
  const { partitions } = core.current
  for (let first = 0; first < partitions; first += partitionsAtOnce) {
    let walks = Array.from({ length: Math.min(partitionsAtOnce, partitions - first) }, (_, at) =>
      pagesWithRetries(core, timing, { ...request, partition: first + at, begunAt: timing.now() }),
    )
    while (walks.length > 0) {
      const pages = await Promise.all(walks.map((walk) => walk.next()))
      walks = walks.filter((_, at) => !pages[at]?.done)
      for (const { done, value } of pages)
        if (!done) for (const key of keysIn(value.keys)) yield `${bucket}\0${key.toString('latin1')}`
    }
  }
}

// Watches all buckets that have a home, for the replicator. Each write is reported with its key and
// timestamp, no later than reads can see it, and often more than once.

export class HomedWatches {
  private readonly watches = new Map<string, BucketWatch>()
  private hasReportedMissed = false

  constructor(
    private readonly events: Pick<ClientEvents, 'watch' | 'unwatch'>,
    private readonly wrote: (key: HomedKey, stamp: Timestamp) => void,
    private readonly missed: (until?: Promise<void>) => void,
    private readonly holdWrites: HoldWrites = (_buckets, _confirmed, failed) => failed(),
  ) {}

  /**
   * Starts watching these buckets. Writes may be missed until all nodes have confirmed the watch, but one
   * unresponsive node does not delay the events from the others.
   */
  add(buckets: readonly string[]): void {
    if (buckets.length === 0) return
    const added = buckets.map((bucket) => {
      const emit = (event: KeyEvent) => this.emit(event)
      const watch = { bucket, prefix: '', isActive: true, emit, copied: this.wrote }
      this.watches.set(bucket, watch)
      return watch
    })
    const confirmed = this.events.watch(added)
    this.holdWrites(buckets, confirmed, () => this.missed(confirmed))
  }

  remove(bucket: string): void {
    const watch = this.watches.get(bucket)
    this.watches.delete(bucket)
    if (watch !== undefined) this.events.unwatch([watch])
  }

  private emit(event: KeyEvent): void {
    if (event.type === 'put' || event.type === 'delete')
      this.wrote(`${event.bucket}\0${event.key}`, event.stamp)
    else if (event.type === 'missed') this.reportMissed()
  }

  /** Reports missed events only once per tick, although the watch of every bucket is notified of them. */
  private reportMissed(): void {
    if (this.hasReportedMissed) return
    this.hasReportedMissed = true
    queueMicrotask(() => {
      this.hasReportedMissed = false
    })
    this.missed()
  }

  close(): void {
    this.events.unwatch([...this.watches.values()])
    this.watches.clear()
  }
}
