// Snapshots let a backup or a listing read buckets key by key, and still see each transaction whole or not at
// all. The reader registers its snapshot under one key. A transaction reads that key while it holds its
// locks. If it finds a snapshot, it saves an *image* of each key that it changes before it commits, and the
// reader uses that image instead of the key.
//
// Invariant: a transaction that did not find the snapshot had locked all its keys before the snapshot was
// registered, so the reader meets either its locks or its results. Every later transaction on those keys
// finds the snapshot. Writes outside transactions save no image, and may or may not be seen.

import { RingspunError } from '../base/errors.js'
import { bucketOf, bucketPrefix } from '../base/internal-key.js'
import { limits } from '../base/limits.js'
import type { Key, Millis, Partition } from '../base/units.js'
import type { StoredObject } from '../core/versions/object.js'
import { decodeVerified, encodeObject } from '../core/versions/object-codec.js'
import { isPending, transactionIdBytes } from '../core/versions/pending.js'
import type { Attempt } from './attempt.js'
import { type ExactKeys, isLive, valueIn } from './exact-keys.js'
import { KeyedMutex } from './keyed-mutex.js'
import { isTransactionBucket, snapshotsBucket } from './ports.js'
import { committedIn, type Resolver } from './resolver.js'

export interface Row {
  readonly key: Key
  readonly object: StoredObject
}

/** The open snapshots by ID, each with the wall clock time from which others may drop it. */
type Registry = Map<string, Millis>

/** The registry is a list of { 16 bytes ID, f64 time }. */
const registryKey = `${bucketPrefix(snapshotsBucket)}open` as Key
const entryBytes = transactionIdBytes + 8
/** The key of an image is this tag, the snapshot, the bucket's prefix, the partition and the user's key. */
const imageTag = 'i'
const partitionBytes = 2

const leaseMs: Millis = 60_000
const renewEveryMs: Millis = 15_000
/** A reader that makes no progress for this long loses its snapshot, in case it has been abandoned. */
const idleMsMax: Millis = 600_000
const noBytes = Buffer.alloc(0)

function decodeRegistry(object: StoredObject | undefined): Registry {
  const bytes = Buffer.from(valueIn(object)?.bytes ?? noBytes)
  const registry: Registry = new Map()
  for (let at = 0; at < bytes.length; at += entryBytes)
    registry.set(
      bytes.toString('latin1', at, at + transactionIdBytes),
      bytes.readDoubleLE(at + transactionIdBytes),
    )
  return registry
}

function encodeRegistry(registry: Registry): Buffer {
  const bytes = Buffer.alloc(registry.size * entryBytes)
  let at = 0
  for (const [id, until] of registry) at = bytes.writeDoubleLE(until, at + bytes.write(id, at, 'latin1'))
  return bytes
}

function imagesOf(snapshot: string, prefix: string, partition?: Partition): string {
  const start = imageTag + snapshot + prefix
  return partition === undefined ? start : start + String.fromCharCode(partition >>> 8, partition & 255)
}

function imageName(snapshot: string, key: Key, partition: Partition): string {
  const end = key.indexOf('\0') + 1
  return imagesOf(snapshot, key.slice(0, end), partition) + key.slice(end)
}

function imageKey(name: string): Key {
  return (bucketPrefix(snapshotsBucket) + name) as Key
}

export class Snapshots {
  readonly keys: ExactKeys
  readonly resolver: Resolver
  private readonly changes = new KeyedMutex()

  constructor(keys: ExactKeys, resolver: Resolver) {
    this.keys = keys
    this.resolver = resolver
  }

  /**
   * Registers a snapshot. `timeoutMs` applies to this step, and to each later one. The caller must close it.
   */
  async open(timeoutMs: Millis): Promise<Snapshot> {
    const { ports } = this.keys
    const id = ports.newId()
    const snapshot = new Snapshot(this, id, timeoutMs)
    try {
      await this.change(ports.now() + timeoutMs, (registry) => {
        const limit = limits.snapshotsMax
        if (!registry.has(id) && registry.size >= limit) {
          const reason = `${limit} listings or backups of buckets with transactions are running, which is the limit`
          throw new RingspunError('overloaded', reason, { limit })
        }
        registry.set(id, ports.wall() + leaseMs)
      })
    } catch (error) {
      void snapshot.close()
      throw error
    }
    return snapshot
  }

  async registered(deadline: Millis): Promise<Registry> {
    return decodeRegistry(await this.keys.read(registryKey, deadline))
  }

  /** Edits the registry atomically, and drops the snapshots whose readers have stopped renewing them. */
  change(deadline: Millis, edit: (registry: Registry) => void): Promise<void> {
    const { keys } = this
    return keys.retry(deadline, async () => {
      const turn = this.changes.join([registryKey])
      try {
        await turn.ready
        for (;;) {
          const object = await keys.read(registryKey, deadline)
          const registry = decodeRegistry(object)
          const before = encodeRegistry(registry)
          for (const [id, until] of registry) if (until < keys.ports.wall()) registry.delete(id)
          edit(registry)
          const bytes = encodeRegistry(registry)
          if (bytes.equals(before)) return
          if (await keys.replace(registryKey, object, { encoding: 0, bytes, expires: 0 }, deadline)) return
          keys.checkTime(deadline, 'the timeout passed while a snapshot was being registered')
        }
      } finally {
        turn.leave()
      }
    })
  }

  /**
   * Saves the versions that an attempt is about to replace, for every open snapshot. The attempt must hold
   * all its locks. Returns false if it has lost one.
   */
  async preserve(attempt: Attempt, replaced: () => Map<Key, StoredObject | undefined>): Promise<boolean> {
    const { keys } = this
    const { ports } = keys
    const { deadline } = attempt
    const registry = await this.registered(deadline)
    if (registry.size === 0) return true
    // Otherwise a transaction that the snapshot includes may have changed a key since it was locked.
    if (!(await attempt.holdsAll())) return false
    const saves: Promise<unknown>[] = []
    for (const [key, object] of replaced()) {
      if (isTransactionBucket(bucketOf(key))) continue
      const bytes = object === undefined ? noBytes : encodeObject(object, ports.hash(key))
      for (const id of registry.keys())
        saves.push(this.save(imageKey(imageName(id, key, ports.partitionOf(key))), bytes, deadline))
    }
    await Promise.all(saves)
    return true
  }

  /** The first image of a key stays, because it precedes all transactions that the snapshot excludes. */
  private save(key: Key, bytes: Uint8Array, deadline: Millis): Promise<unknown> {
    return this.keys.create(key, bytes, deadline)
  }

  /** Drops the snapshots of dead readers, and deletes the images of all snapshots that are no longer open. */
  async purge(timeoutMs: Millis): Promise<void> {
    const { keys } = this
    await this.change(keys.ports.now() + timeoutMs, () => {})
    for await (const names of keys.list(snapshotsBucket, imageTag, timeoutMs)) {
      const deadline = keys.ports.now() + timeoutMs
      // The registry is read after the list, so it has every open snapshot that has an image in it.
      const registry = await this.registered(deadline)
      const unused = names.filter((name) => !registry.has(name.slice(1, 1 + transactionIdBytes)))
      await Promise.all(
        unused.map((name) => keys.write(imageKey(name), undefined, 'none', undefined, deadline)),
      )
    }
  }
}

export class Snapshot {
  private readonly snapshots: Snapshots
  private readonly keys: ExactKeys
  private readonly id: string
  private readonly timeoutMs: Millis
  private usedAt: Millis
  private stopTimer: (() => void) | undefined

  constructor(snapshots: Snapshots, id: string, timeoutMs: Millis) {
    this.snapshots = snapshots
    this.keys = snapshots.keys
    this.id = id
    this.timeoutMs = timeoutMs
    this.usedAt = this.keys.ports.now()
    this.renewLater()
  }

  /** Keeps the snapshot open for a reader that is making progress elsewhere. */
  keepAlive(): void {
    this.usedAt = this.keys.ports.now()
  }

  private deadline(): Millis {
    this.keepAlive()
    return this.usedAt + this.timeoutMs
  }

  private renewLater(): void {
    const { ports } = this.keys
    this.stopTimer = ports.after(renewEveryMs, () => {
      if (ports.now() - this.usedAt > idleMsMax) return void this.close()
      this.renewLater()
      const renew = (registry: Registry) => {
        if (registry.has(this.id)) registry.set(this.id, ports.wall() + leaseMs)
      }
      this.snapshots.change(ports.now() + renewEveryMs, renew).catch(() => {})
    })
  }

  /** Reads keys of one bucket. There must be at least one. */
  async readKeys(keys: readonly Key[]): Promise<(StoredObject | undefined)[]> {
    const objects = await this.keys.inGroups(keys, async (key) => {
      const stored = committedIn(await this.snapshots.resolver.readAfterWaiting(key, this.deadline()))
      // An image is saved before its transaction commits, so it exists if the key shows the result.
      return this.imageOr(imageName(this.id, key, this.keys.ports.partitionOf(key)), stored)
    })
    await this.confirm(keys[0] as Key)
    return objects
  }

  /**
   * Yields the live objects of a bucket. `prefix` is the bucket's prefix, optionally followed by a prefix of
   * the user's keys. `live` has the partitions that had keys at some time after the snapshot was opened, and
   * `pagesOf` reads the stored objects of one partition.
   */
  async *read(
    prefix: string,
    live: readonly Partition[],
    pagesOf: (partition: Partition) => AsyncIterable<readonly Row[]>,
  ): AsyncGenerator<Row[]> {
    const own = prefix.slice(0, prefix.indexOf('\0') + 1)
    const partitions = new Set(live)
    const start = imagesOf(this.id, own).length
    for await (const names of this.list(own, undefined))
      for (const name of names) partitions.add((name.charCodeAt(start) << 8) | name.charCodeAt(start + 1))
    await this.confirm(own)
    for (const partition of [...partitions].sort((a, b) => a - b))
      yield* this.readPartition(prefix, own, partition, pagesOf(partition))
  }

  private async *readPartition(
    prefix: string,
    own: string,
    partition: Partition,
    pages: AsyncIterable<readonly Row[]>,
  ): AsyncGenerator<Row[]> {
    const seen = new Set<Key>()
    let images = new Map<Key, string>()
    const withImages = async (rows: readonly { key: Key; object: StoredObject | undefined }[]) => {
      const objects = await Promise.all(rows.map(({ key, object }) => this.imageOr(images.get(key), object)))
      await this.confirm(own)
      const wall = this.keys.ports.wall()
      return rows.flatMap(({ key }, at) => {
        const object = objects[at]
        return object !== undefined && isLive(valueIn(object), wall) ? { key, object } : []
      })
    }
    for await (const page of pages) {
      const rows = await Promise.all(page.map((row) => this.decided(row)))
      // An image is saved before its transaction commits, so it is in this list if the page shows the result.
      images = await this.imagesIn(own, partition)
      for (const { key } of page) seen.add(key)
      yield await withImages(rows)
    }
    const deleted = this.deletedKeys(images, seen).filter((key) => key.startsWith(prefix))
    for (let at = 0; at < deleted.length; at += limits.walkRowsMax)
      yield await withImages(
        deleted.slice(at, at + limits.walkRowsMax).map((key) => ({ key, object: undefined })),
      )
  }

  /** The keys that have an image, but were in no page. */
  private deletedKeys(images: ReadonlyMap<Key, string>, seen: ReadonlySet<Key>): Key[] {
    return [...images.keys()].filter((key) => !seen.has(key))
  }

  /** Waits for the transaction that has locked a key, because the snapshot may have to include it. */
  private async decided(row: Row): Promise<{ key: Key; object: StoredObject | undefined }> {
    if (!isPending(row.object)) return row
    const { key } = row
    return { key, object: committedIn(await this.snapshots.resolver.readAfterWaiting(key, this.deadline())) }
  }

  private async imagesIn(prefix: string, partition: Partition): Promise<Map<Key, string>> {
    const start = imagesOf(this.id, prefix).length + partitionBytes
    const images = new Map<Key, string>()
    for await (const names of this.list(prefix, partition))
      for (const name of names) images.set((prefix + name.slice(start)) as Key, name)
    return images
  }

  private list(prefix: string, partition: Partition | undefined): AsyncIterable<string[]> | [] {
    if (!this.keys.ports.isDeclared(bucketOf(prefix as Key))) return []
    return this.keys.list(snapshotsBucket, imagesOf(this.id, prefix, partition), this.timeoutMs)
  }

  /** A listed image may be an unacknowledged write that never takes effect. */
  private async imageOr(
    name: string | undefined,
    stored: StoredObject | undefined,
  ): Promise<StoredObject | undefined> {
    if (name === undefined) return stored
    const { keys } = this
    const deadline = this.deadline()
    const image = valueIn(await keys.retry(deadline, () => keys.read(imageKey(name), deadline)))
    if (image === undefined) return stored
    return image.bytes.length === 0 ? undefined : decodeVerified(image.bytes)
  }

  /** Throws if the snapshot was dropped, because its images may then be incomplete. */
  private async confirm(prefix: string): Promise<void> {
    const deadline = this.deadline()
    if (!this.keys.ports.isDeclared(bucketOf(prefix as Key))) return
    const registry = await this.keys.retry(deadline, () => this.snapshots.registered(deadline))
    if (registry.has(this.id)) return
    const reason =
      'the listing or backup has lost its snapshot, because it was paused for too long: start it again'
    throw new RingspunError('expired', reason)
  }

  /** Never rejects: a snapshot that cannot be removed expires. */
  async close(): Promise<void> {
    this.stopTimer?.()
    const deadline = this.keys.ports.now() + Math.min(this.timeoutMs, renewEveryMs)
    await this.snapshots.change(deadline, (registry) => registry.delete(this.id)).catch(() => {})
  }
}
