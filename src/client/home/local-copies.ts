// What the carrier needs of its own cluster (src/replication/home.ts), in the thread that opened it. Make it before the nodes begin: until
// then their reapers do not know which buckets have a home.
//
// Invariants: `read` and `merge` answer with each write that `follow` had told for the last time before the call. Objects come and go without
// their encoded bytes, whose checksum holds on one host.

import { RingspunError } from '../../base/errors.js'
import { bucketPrefix } from '../../base/internal-key.js'
import { limits } from '../../base/limits.js'
import type { Key } from '../../base/units.js'
import { keysIn } from '../../core/protocol/key-list.js'
import type { KeyWords } from '../../core/ring/hash.js'
import { merge } from '../../core/versions/merge.js'
import { conflictsOf, withPlace } from '../../core/versions/mode.js'
import type { StoredObject, Timestamp } from '../../core/versions/object.js'
import { encodeObject } from '../../core/versions/object-codec.js'
import type { HomedKey, LocalCopies } from '../../replication/home.js'
import type { BucketOptions, BucketProperties } from '../api.js'
import { BucketKeys } from '../bucket/bucket-keys.js'
import { mergeObject } from '../bucket/make-put.js'
import { type FoundObject, readObject, readShared } from '../bucket/read-object.js'
import { patientPages } from '../bucket/scan.js'
import type { ClusterCore } from '../core.js'
import { isCacheBucket } from '../keys.js'
import { noOptions } from '../option-checks.js'
import type { BucketWatch, KeyEvent } from '../watch/bucket-watches.js'
import type { ClientEvents } from '../watch/client-events.js'
import { type Timing, threadTiming } from '../watch/event-queue.js'

/** The cluster of this host. */
export interface HostCluster {
  readonly core: ClusterCore
  hasBucket(name: string): boolean
  /** Makes a bucket with these options, and a home. */
  storedBucket(name: string, options: BucketOptions<unknown>): unknown
  storedNames(): readonly string[]
}

export class ClusterCopies implements LocalCopies {
  private readonly cluster: HostCluster
  private readonly isHomed: (bucket: string) => boolean
  private readonly timing: Timing
  private readonly keys = new Map<string, BucketKeys>()
  private readonly watches = new Set<HomedWatches>()

  constructor(cluster: HostCluster, isHomed: (bucket: string) => boolean, timing: Timing = threadTiming) {
    this.cluster = cluster
    this.isHomed = isHomed
    this.timing = timing
    for (const name of cluster.storedNames()) this.bucketChanged(name)
  }

  /** To be called when a bucket may have got a home, or lost it. */
  bucketChanged(bucket: string): void {
    const { homes } = this.cluster.core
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
  ): { close(): void } {
    const { events, homes } = this.cluster.core
    const watches = new HomedWatches(events, wrote, missed)
    this.watches.add(watches)
    watches.add(homes.names())
    return {
      close: () => {
        this.watches.delete(watches)
        watches.close()
      },
    }
  }

  async read(key: HomedKey): Promise<StoredObject | undefined> {
    const { bucket } = partsOf(key)
    // What a bucket keeps when it leaves its home is this host's alone.
    if (!this.cluster.hasBucket(bucket) || !this.isHomed(bucket)) return undefined
    const properties = this.cluster.core.propertiesOf(bucket)
    const answer = this.readAs(key, properties)
    // Mostly memory answers, at once.
    const { object: found } = answer instanceof Promise ? await answer : answer
    if (found === undefined) return undefined
    // The last write may come from a host on which the bucket has the other mode, which then decides (core/versions/mode.ts).
    const conflicts = conflictsOf(found)
    if (conflicts === properties.conflicts) return withoutBytes(found)
    const { object } = await this.readAs(key, { ...properties, conflicts })
    return object && withoutBytes(object)
  }

  private readAs(key: HomedKey, properties: BucketProperties): FoundObject | Promise<FoundObject> {
    const { core } = this.cluster
    core.requests.check(undefined)
    const { internal, words } = this.prepare(key)
    return (
      readShared(core, properties, words) ?? readObject(core, properties, words.hash, internal, noOptions)
    )
  }

  async merge(key: HomedKey, object: StoredObject): Promise<StoredObject> {
    const { core } = this.cluster
    const properties = this.propertiesFor(partsOf(key).bucket, object)
    const { conflicts, n, r, w, durability, clockEntries } = properties
    const isVolatile = durability === 'memory'
    const incoming = withPlace(object, isVolatile, n)
    core.requests.check(undefined)
    const { internal, words } = this.prepare(key)
    const stored = readShared(core, properties, words)?.object
    // Mostly a comparison tells versions that this host has.
    if (stored !== undefined && merge(stored, incoming, conflictsOf(incoming, stored)) === stored)
      return withoutBytes(stored)
    const { hash } = words
    const value = encodeObject(withoutBytes(incoming), hash)
    // The carrier does not ask the home for this object again, so a power cut must not take it.
    const dw = isVolatile ? 0 : Math.max(1, properties.dw)
    const level = isVolatile ? 'memory' : 'disk'
    const needs = { conflicts, n, r, w, dw, level, clockEntriesMax: clockEntries } as const
    await mergeObject(core, { key: internal, hash }, value, needs)
    // The coordinator may be the one replica that lacks a write of this host.
    const held = await this.read(key)
    return held === undefined ? incoming : merge(held, incoming, conflictsOf(incoming, held))
  }

  /** Of a bucket that may take this object. A bucket that is new on this host gets the object's mode. */
  private propertiesFor(bucket: string, object: StoredObject): BucketProperties {
    const { cluster } = this
    let reason: string | undefined
    if (isCacheBucket(bucket)) reason = 'it belongs to a cache, and caches have no home'
    else if (object.siblings.some(({ type }) => type !== undefined))
      reason = 'a counter, map or set cannot come from another host'
    else if (!cluster.hasBucket(bucket)) cluster.storedBucket(bucket, { conflicts: conflictsOf(object) })
    else if (!this.isHomed(bucket))
      reason = "it has no home on this host. To share it, give it home: 'all' here, too"
    if (reason === undefined) return cluster.core.propertiesOf(bucket)
    throw new RingspunError('option-invalid', `bucket ${bucket} ignores writes from other hosts: ${reason}`, {
      bucket,
    })
  }

  /** `words` hold until the next call. */
  private prepare(key: HomedKey): { readonly internal: Key; readonly words: KeyWords } {
    const { bucket, text } = partsOf(key)
    let keys = this.keys.get(bucket)
    if (keys === undefined) {
      keys = new BucketKeys(this.cluster.core, bucket)
      this.keys.set(bucket, keys)
    }
    const internal = keys.internal(keys.prepare(Buffer.from(text, 'latin1')))
    return { internal, words: keys.words }
  }

  async *walk(since: Timestamp): AsyncGenerator<HomedKey> {
    const { core } = this.cluster
    for (const bucket of core.homes.names()) yield* keysSince(core, this.timing, bucket, since)
  }

  areRequestsLate(): boolean {
    return this.cluster.core.areRequestsLate()
  }

  keepFrom(stamp: Timestamp): void {
    this.cluster.core.homes.keepFrom(stamp)
  }
}

function partsOf(key: HomedKey): { readonly bucket: string; readonly text: string } {
  const end = Math.max(0, key.indexOf('\0'))
  return { bucket: key.slice(0, end), text: key.slice(end + 1) }
}

function withoutBytes({ clock, siblings }: StoredObject): StoredObject {
  return { clock, siblings }
}

// Walks over the keys of a bucket that have a version of some stamp or later, also deleted and expired ones, for the carrier. One page at a time,
// which r replicas read when other requests leave them time.
//
// Invariant: each key that the bucket has from the begin to the end of the walk comes at least once, whatever happens to nodes and ring.

async function* keysSince(
  core: ClusterCore,
  timing: Timing,
  bucket: string,
  since: Timestamp,
): AsyncGenerator<HomedKey> {
  const { conflicts, n, r } = core.propertiesOf(bucket)
  const prefix = bucketPrefix(bucket, core.generations.of(bucket))
  const question = { form: 'keys', prefix, conflicts, n, r, since: Math.max(1, since) } as const
  for (let partition = 0; partition < core.partitions; partition++) {
    for await (const page of patientPages(core, timing, { ...question, partition, begunAt: timing.now() }))
      for (const key of keysIn(page.keys)) yield `${bucket}\0${key.toString('latin1')}`
  }
}

// Watches all buckets that have a home, for the carrier. It hears of each write by its key and stamp, at the latest when
// reads see it, and often several times.

export class HomedWatches {
  private readonly events: Pick<ClientEvents, 'watch' | 'unwatch'>
  private readonly wrote: (key: HomedKey, stamp: Timestamp) => void
  private readonly missed: (until?: Promise<void>) => void
  private readonly watches = new Map<string, BucketWatch>()
  private hasToldMissed = false

  constructor(
    events: Pick<ClientEvents, 'watch' | 'unwatch'>,
    wrote: (key: HomedKey, stamp: Timestamp) => void,
    missed: (until?: Promise<void>) => void,
  ) {
    this.events = events
    this.wrote = wrote
    this.missed = missed
  }

  /** Until all nodes tell of these buckets, some writes may not be told. One node that is silent does not hold up what the others tell. */
  add(buckets: readonly string[]): void {
    if (buckets.length === 0) return
    const added = buckets.map((bucket) => {
      const tell = (event: KeyEvent) => this.tell(event)
      const watch = { bucket, prefix: '', isBegun: true, tell, copied: this.wrote }
      this.watches.set(bucket, watch)
      return watch
    })
    this.missed(this.events.watch(added))
  }

  remove(bucket: string): void {
    const watch = this.watches.get(bucket)
    this.watches.delete(bucket)
    if (watch !== undefined) this.events.unwatch([watch])
  }

  private tell(event: KeyEvent): void {
    if (event.type === 'put' || event.type === 'delete')
      this.wrote(`${event.bucket}\0${event.key}`, event.stamp)
    else if (event.type === 'missed') this.tellMissed()
  }

  /** Each bucket has a watch, and all of them hear that events are missing. */
  private tellMissed(): void {
    if (this.hasToldMissed) return
    this.hasToldMissed = true
    queueMicrotask(() => {
      this.hasToldMissed = false
    })
    this.missed()
  }

  close(): void {
    this.events.unwatch([...this.watches.values()])
    this.watches.clear()
  }
}
