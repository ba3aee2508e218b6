// Reads keys and partitions as they were when a snapshot was opened (see snapshots.ts).
//
// Invariant: images are looked up after the stored objects were read. An image is saved before its
// transaction commits, so the reader finds it whenever it has seen the transaction's result.

import { RingspunError } from '../base/errors.js'
import { bucketOf } from '../base/internal-key.js'
import { limits } from '../base/limits.js'
import type { Key, Millis, Partition } from '../base/units.js'
import type { StoredObject } from '../core/versions/object.js'
import { decodeVerified } from '../core/versions/object-codec.js'
import { isPending } from '../core/versions/pending.js'
import { type ExactKeys, isLive, valueIn } from './exact-keys.js'
import { snapshotsBucket } from './ports.js'
import { committedIn, type Resolver } from './resolver.js'
import { imageName, imagesOf, markerTag, partitionBytes, snapshotKey } from './snapshot-keys.js'
import type { Registration } from './snapshot-registry.js'

export interface Row {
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
  readonly keys: ExactKeys
  onClose = () => {}
  private readonly resolver: Resolver
  private readonly registration: Registration
  private readonly timeoutMs: Millis
  private closing: Promise<void> | undefined

  constructor(keys: ExactKeys, resolver: Resolver, registration: Registration, timeoutMs: Millis) {
    this.keys = keys
    this.resolver = resolver
    this.registration = registration
    this.timeoutMs = timeoutMs
    registration.join()
  }

  /** Keeps the snapshot open for a reader that is making progress elsewhere. */
  keepAlive(): void {
    this.registration.keepAlive()
  }

  private deadline(): Millis {
    this.keepAlive()
    return this.keys.ports.now() + this.timeoutMs
  }

  /**
   * Reads keys of one bucket. There must be at least one. With `mayPeek`, it prefers shared memory, where a
   * single-key write may be visible before it is acknowledged.
   */
  async readKeys(keys: readonly Key[], mayPeek = false): Promise<(StoredObject | undefined)[]> {
    const objects = await this.keys.inGroups(keys, async (key) => {
      const found = mayPeek ? this.keys.ports.peek(key) : undefined
      const stored = found === undefined || isPending(found.object) ? await this.decided(key) : found.object
      return this.imageOr(key, stored)
    })
    await this.confirm(keys[0] as Key)
    return objects
  }

  /** Yields the live objects of a bucket. `pagesOf` reads the stored objects of one partition. */
  async *read(
    prefix: string,
    live: readonly Partition[],
    pagesOf: (partition: Partition) => AsyncIterable<readonly Row[]>,
  ): AsyncGenerator<Row[]> {
    for (const partition of await this.partitions(prefix, live))
      yield* this.readSpan({ prefix, partition, after: '' }, pagesOf(partition))
  }

  /**
   * Returns the partitions in which the snapshot may have keys, in order. `live` has the partitions that had
   * keys at some time after the snapshot was opened.
   */
  async partitions(prefix: string, live: Iterable<Partition>): Promise<Partition[]> {
    const partitions = new Set(live)
    for (const key of await this.imagedKeys(prefix)) partitions.add(this.keys.ports.partitionOf(key))
    await this.confirm(prefix)
    return [...partitions].sort((a, b) => a - b)
  }

  /** Yields the live objects of a span, given its stored objects in one or more pages. */
  async *readSpan(
    { prefix, partition, after, last }: Span,
    pages: AsyncIterable<readonly Row[]> | Iterable<readonly Row[]>,
  ): AsyncGenerator<Row[]> {
    const seen = new Set<Key>()
    let imaged = new Set<Key>()
    const withImages = async (keys: readonly Key[], stored: readonly (StoredObject | undefined)[]) => {
      const objects = await Promise.all(
        keys.map((key, at) => (imaged.has(key) ? this.imageOr(key, stored[at]) : stored[at])),
      )
      await this.confirm(prefix)
      const wall = this.keys.ports.wall()
      return keys.flatMap((key, at) => {
        const object = objects[at]
        return object !== undefined && isLive(valueIn(object), wall) ? { key, object } : []
      })
    }
    for await (const rows of pages) {
      // After a clear, the pages have the keys of a later generation, which the snapshot does not include.
      const page = rows.filter(({ key }) => key.startsWith(prefix))
      const stored = await Promise.all(
        page.map(({ key, object }) => (isPending(object) ? this.decided(key) : object)),
      )
      imaged = new Set(await this.imagedKeys(prefix, partition))
      const keys = page.map(({ key }) => key)
      for (const key of keys) seen.add(key)
      yield await withImages(keys, stored)
    }
    const deleted = this.deletedKeys(imaged, seen).filter((key) => key > after && key <= (last ?? key))
    for (let at = 0; at < deleted.length; at += limits.walkRowsMax)
      yield await withImages(deleted.slice(at, at + limits.walkRowsMax), [])
  }

  /** The keys that have an image, but were in no page. */
  private deletedKeys(imaged: ReadonlySet<Key>, seen: ReadonlySet<Key>): Key[] {
    return [...imaged].filter((key) => !seen.has(key))
  }

  /** Waits for the transaction that has locked a key, because the snapshot may have to include it. */
  private async decided(key: Key): Promise<StoredObject | undefined> {
    return committedIn(await this.resolver.readAfterWaiting(key, this.deadline()))
  }

  /**
   * Waits until a bucket's indexes show all transactions that the snapshot includes. An index lists a locked
   * key under its old value, so the transactions in flight are found by their markers instead.
   */
  async settleIndexes(prefix: string): Promise<void> {
    await this.outwaitMarkers()
    await this.resolver.completeCommitted(prefix, this.deadline())
  }

  private async outwaitMarkers(): Promise<void> {
    for await (const names of this.keys.list(snapshotsBucket, markerTag, this.timeoutMs))
      await this.keys.inGroups(names.map(snapshotKey), (key) => this.decided(key))
  }

  /** Lists the keys with this prefix that have an image, and possibly some whose image was never stored. */
  async imagedKeys(prefix: string, partition?: Partition): Promise<Key[]> {
    if (!this.keys.ports.isDeclared(bucketOf(prefix as Key))) return []
    const { id } = this.registration
    const own = prefix.slice(0, prefix.indexOf('\0') + 1)
    const start = imagesOf(id, own).length + partitionBytes
    const keys: Key[] = []
    for await (const names of this.keys.list(snapshotsBucket, imagesOf(id, own, partition), this.timeoutMs))
      for (const name of names) keys.push((own + name.slice(start)) as Key)
    return keys.filter((key) => key.startsWith(prefix))
  }

  /** Returns undefined if the key has no image. An image without an object means that it did not exist. */
  async imageOf(key: Key): Promise<{ readonly object: StoredObject | undefined } | undefined> {
    const { keys } = this
    const imageKey = snapshotKey(imageName(this.registration.id, key, keys.ports.partitionOf(key)))
    // Shared memory has every acknowledged image, so most keys need no request.
    const found = keys.ports.peek(imageKey)
    if (found !== undefined && found.object === undefined) return undefined
    const deadline = this.deadline()
    const image = valueIn(await keys.retry(deadline, () => keys.read(imageKey, deadline)))
    return image && { object: image.bytes.length === 0 ? undefined : decodeVerified(image.bytes) }
  }

  private async imageOr(key: Key, stored: StoredObject | undefined): Promise<StoredObject | undefined> {
    // No transaction can name a longer key, and the name of its image might exceed the limit for keys.
    if (key.length - key.indexOf('\0') - 1 > limits.transactionKeyBytesMax) return stored
    const image = await this.imageOf(key)
    return image === undefined ? stored : image.object
  }

  /** Throws if the snapshot was dropped, because its images may then be incomplete. */
  async confirm(prefix: string): Promise<void> {
    const deadline = this.deadline()
    if (!this.keys.ports.isDeclared(bucketOf(prefix as Key))) return
    if (await this.registration.isRegistered(deadline)) return
    const reason = 'the read has lost its snapshot, because it was paused for too long: start it again'
    throw new RingspunError('expired', reason)
  }

  /** Never rejects. */
  close(): Promise<void> {
    this.onClose()
    this.closing ??= this.registration.leave(this.timeoutMs)
    return this.closing
  }
}
