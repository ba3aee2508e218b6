// Reads keys and partitions as they were when a snapshot was opened (see snapshots.ts).
//
// Invariant: images are looked up after the stored objects were read. An image is saved before its
// transaction commits, so the reader finds it whenever it has seen the transaction's result.

import { isDeepStrictEqual } from 'node:util'
import { bucketOf } from '../base/internal-key.js'
import { limits } from '../base/limits.js'
import type { Key, Millis, Partition } from '../base/units.js'
import { isLocked, type LockVersion } from '../core/versions/lock-version.js'
import type { StoredObject } from '../core/versions/object.js'
import { decodeVerified } from '../core/versions/object-codec.js'
import { type ExactKeys, isLive, valueIn } from './exact-keys.js'
import { snapshotsBucket } from './ports.js'
import { committedIn, type Resolver } from './resolver.js'
import { imageName, imagesOf, markerTag, partitionBytes, snapshotKey } from './snapshot-keys.js'
import { lostSnapshot, type Registration } from './snapshot-registration.js'
import { isQuiet, type View } from './view.js'

export interface SnapshotObject {
  readonly key: Key
  readonly object: StoredObject
}

/** The keys of a partition that start with `prefix`, and lie after `after` and up to `last`. */
export interface Span {
  /** The bucket's prefix, optionally followed by a prefix of the user's keys. */
  readonly prefix: string
  readonly partition: Partition
  readonly after: string
  readonly last?: string | undefined
}

export class Snapshot {
  onClose = () => {}
  private readonly view: View<Snapshot> = {
    snapshot: this,
    mayHaveLocks: true,
    hasTransactions: true,
    isOutdated: () => false,
  }
  /** The locked keys whose old values were returned, although their transactions may still commit. */
  private readonly undecided = new Map<Key, LockVersion>()
  private isClosed = false

  constructor(
    readonly keys: ExactKeys,
    private readonly resolver: Resolver,
    private readonly registration: Registration,
    private readonly timeoutMs: Millis,
  ) {
    registration.join()
  }

  /**
   * Runs one step of a loop, such as reading a page. Until a transaction locks a key of the bucket, the step
   * reads the current objects, and costs nothing extra. `read` may run twice.
   */
  async step<R>(bucket: string, read: (view: View<Snapshot>) => Promise<R>): Promise<R> {
    this.registration.keepAlive()
    const first = this.registration.viewOf(bucket)
    if (isQuiet(first)) {
      const result = await read(first)
      if (isQuiet(first)) return result
    }
    return read(this.view)
  }

  private deadline(): Millis {
    this.registration.keepAlive()
    return this.keys.ports.now() + this.timeoutMs
  }

  /**
   * Reads keys of one bucket. With `mayPeek`, it prefers shared memory, where a single-key write may be
   * visible before it is acknowledged.
   */
  async readKeys(keys: readonly Key[], mayPeek = false): Promise<(StoredObject | undefined)[]> {
    const objects = await this.keys.inGroups(keys, async (key) => {
      const found = mayPeek ? this.keys.ports.peek(key) : undefined
      const stored = found === undefined || isLocked(found.object) ? await this.decided(key) : found.object
      return this.imageOr(key, stored)
    })
    await this.confirm()
    return objects
  }

  /**
   * Returns the partitions in which the snapshot may have keys, in order. `live` has the partitions that had
   * keys at some time after the snapshot was opened.
   */
  async partitions(prefix: string, live: Iterable<Partition>): Promise<Partition[]> {
    const partitions = new Set(live)
    for (const key of await this.imagedKeys(prefix)) partitions.add(this.keys.ports.partitionOf(key))
    await this.confirm()
    return [...partitions].sort((a, b) => a - b)
  }

  /** Returns the live objects of a span, given the page of its stored objects. */
  async readSpan(
    { prefix, partition, after, last }: Span,
    rows: readonly SnapshotObject[],
  ): Promise<SnapshotObject[]> {
    const found = new Map<Key, StoredObject | undefined>()
    // After a clear, the page has the keys of a later generation, which the snapshot does not include.
    for (const { key, object } of rows) if (key.startsWith(prefix)) found.set(key, object)
    const locked = [...found.keys()].filter((key) => isLocked(found.get(key)))
    await this.keys.inGroups(locked, async (key) => found.set(key, await this.decided(key)))
    const imaged = await this.imagedKeys(prefix, partition)
    const deleted = this.deletedKeys(imaged, found).filter((key) => key > after && key <= (last ?? key))
    const changed = [...imaged.filter((key) => found.has(key)), ...deleted]
    await this.keys.inGroups(changed, async (key) => found.set(key, await this.imageOr(key, found.get(key))))
    await this.confirm()
    const wall = this.keys.ports.wall()
    return [...found].flatMap(([key, object]) =>
      object && isLive(valueIn(object), wall) ? { key, object } : [],
    )
  }

  /** The keys that have an image, but are not in the page. */
  private deletedKeys(imaged: readonly Key[], page: ReadonlyMap<Key, unknown>): Key[] {
    return imaged.filter((key) => !page.has(key))
  }

  /** Waits for the transaction that has locked a key, because the snapshot may have to include it. */
  private async decided(key: Key): Promise<StoredObject | undefined> {
    // A later transaction on the same key has certainly found the snapshot.
    const remember = (lock: LockVersion) => this.undecided.set(key, this.undecided.get(key) ?? lock)
    return committedIn(await this.resolver.readAfterWaiting(key, this.deadline(), remember))
  }

  /**
   * Waits for the transactions that the snapshot includes, and returns the keys that a bucket's indexes may
   * still list under an older value. A key that is about to move into a range is not listed there, so the
   * transactions in flight are found by their markers instead.
   */
  async settleIndexes(prefix: string): Promise<Key[]> {
    await this.outwaitMarkers()
    return this.resolver.completeCommitted(prefix, this.deadline())
  }

  private async outwaitMarkers(): Promise<void> {
    for await (const names of this.keys.list(snapshotsBucket, markerTag, this.timeoutMs))
      await this.keys.inGroups(names.map(snapshotKey), (key) => this.decided(key))
  }

  /** Lists the keys with this prefix that have an image, and possibly some whose image was never stored. */
  async imagedKeys(prefix: string, partition?: Partition): Promise<Key[]> {
    const own = prefix.slice(0, prefix.indexOf('\0') + 1)
    const keys = new Set<Key>()
    for (const id of await this.registration.ids(this.deadline())) {
      const start = imagesOf(id, own).length + partitionBytes
      for await (const names of this.keys.list(snapshotsBucket, imagesOf(id, own, partition), this.timeoutMs))
        for (const name of names) keys.add((own + name.slice(start)) as Key)
    }
    return [...keys].filter((key) => key.startsWith(prefix))
  }

  /** Returns undefined if the key has no image. An image without an object means that it did not exist. */
  async imageOf(key: Key): Promise<{ readonly object: StoredObject | undefined } | undefined> {
    const { keys } = this
    const deadline = this.deadline()
    for (const id of await this.registration.ids(deadline)) {
      const imageKey = snapshotKey(imageName(id, key, keys.ports.partitionOf(key)))
      // Shared memory has every acknowledged image, so most keys need no request.
      const found = keys.ports.peek(imageKey)
      if (found !== undefined && found.object === undefined) continue
      const image = valueIn(await keys.retry(deadline, () => keys.read(imageKey, deadline)))
      if (image !== undefined)
        return { object: image.bytes.length === 0 ? undefined : decodeVerified(image.bytes) }
    }
    return undefined
  }

  private async imageOr(key: Key, stored: StoredObject | undefined): Promise<StoredObject | undefined> {
    // No transaction can name a longer key, and the name of its image might exceed the limit for keys.
    if (key.length - key.indexOf('\0') - 1 > limits.transactionKeyBytesMax) return stored
    const image = await this.imageOf(key)
    return image === undefined ? stored : image.object
  }

  /** Throws unless everything that was read so far belongs to one state. Call it before using a result. */
  async confirm(): Promise<void> {
    await this.keys.inGroups([...this.undecided.keys()], (key) => this.confirmUndecided(key))
    await this.registration.ids(this.deadline())
  }

  /** Once its transaction has ended, the key must still have the value that was returned for it. */
  private async confirmUndecided(key: Key): Promise<void> {
    const lock = this.undecided.get(key)
    if (!lock || (await this.resolver.isUndecided(key, lock.transaction, this.deadline()))) return
    const value = valueIn(await this.imageOr(key, await this.decided(key)))
    // A marker does not show whether its transaction has changed an index.
    if (bucketOf(key) === snapshotsBucket || !isDeepStrictEqual(value, valueIn(lock.before)))
      throw lostSnapshot('a transaction that was stuck while the nodes refused writes has continued')
    this.undecided.delete(key)
  }

  close(): void {
    if (this.isClosed) return
    this.isClosed = true
    this.onClose()
    this.registration.leave()
  }
}
