// The replicator's access to the local cluster, extended to exact buckets. Their keys have their own names in
// the home (replication/exact-names.ts), and all other keys pass through.
//
// Invariant: `readCopy` includes every entry that was passed to `merge` before the call, or fails.

import { RingspunError } from '../../../base/errors.js'
import { isLocked } from '../../../core/versions/lock-version.js'
import { latestOf, merge } from '../../../core/versions/merge.js'
import type { StoredObject, Timestamp } from '../../../core/versions/object.js'
import { exactName, isExactName, plainName } from '../../../replication/exact-names.js'
import type { HomedKey, LocalCopies } from '../../../replication/home.js'
import { type ClusterCopies, partsOf } from '../local-copies.js'
import { objectOf } from './entries.js'

/** The latest version of a key that this host has not stored yet. `done` is undefined after a failure. */
interface Merging {
  readonly object: StoredObject
  done: Promise<StoredObject> | undefined
}

export class ExactCopies implements LocalCopies {
  private readonly merging = new Map<HomedKey, Merging>()

  constructor(
    private readonly ordinary: LocalCopies,
    private readonly copies: ClusterCopies,
    private readonly isMismatched: (bucket: string) => boolean,
  ) {}

  private nameOf(key: HomedKey): HomedKey {
    return this.copies.isExact(partsOf(key).bucket) ? exactName(key) : key
  }

  readonly follow: LocalCopies['follow'] = (wrote, missed) =>
    this.ordinary.follow((key, stamp) => wrote(this.nameOf(key), stamp), missed)

  async *walk(since: Timestamp): AsyncGenerator<HomedKey> {
    for await (const key of this.ordinary.walk(since))
      if (!this.isMismatched(partsOf(key).bucket)) yield this.nameOf(key)
  }

  keepFrom(stamp: Timestamp): void {
    this.ordinary.keepFrom(stamp)
  }

  areRequestsLate(): boolean {
    return this.ordinary.areRequestsLate()
  }

  read(key: HomedKey): Promise<StoredObject | undefined> {
    // The bucket may have been replaced by one of the other kind since the key became unsent.
    if (this.nameOf(isExactName(key) ? plainName(key) : key) !== key) return Promise.resolve(undefined)
    return isExactName(key) ? this.readUnlocked(key) : this.ordinary.read(key)
  }

  /** Only this host has the commit records of the transactions that ran before the bucket had a home. */
  private async readUnlocked(key: HomedKey): Promise<StoredObject | undefined> {
    const object = await this.readCopy(key)
    if (!isLocked(object)) return object
    await this.copies.readExactly(plainName(key))
    throw new Error(
      `a key of bucket ${partsOf(plainName(key)).bucket} is uploaded later, because a transaction had locked it`,
    )
  }

  async readCopy(key: HomedKey): Promise<StoredObject | undefined> {
    const pending = this.merging.get(key)
    if (pending === undefined) return this.copies.read(plainName(key))
    try {
      return await this.mergeExact(key, pending.object)
    } catch (error) {
      // A value that does not fit into this host's nodes can still be read, replaced and deleted.
      if (error instanceof RingspunError && error.code === 'value-too-large') return pending.object
      throw error
    }
  }

  merge(key: HomedKey, object: StoredObject): Promise<StoredObject> {
    if (isExactName(key)) return this.mergeExact(key, objectOf(latestOf(object)))
    return this.ordinary.merge(key, object)
  }

  /** A host's own write arrives twice, as the response to its put and on the watch, and is stored once. */
  private async mergeExact(key: HomedKey, incoming: StoredObject): Promise<StoredObject> {
    const { bucket, text } = partsOf(plainName(key))
    this.copies.accept(bucket, { exact: true })
    // The empty key only records that the bucket is exact.
    if (text === '') return incoming
    const earlier = this.merging.get(key)
    const object = merge(earlier?.object, incoming, 'last-write-wins')
    if (earlier?.done !== undefined && object === earlier.object) return earlier.done
    const done = this.copies.store(plainName(key), object, true)
    const merging: Merging = { object, done }
    this.merging.set(key, merging)
    try {
      const merged = await done
      if (this.merging.get(key) === merging) this.merging.delete(key)
      return merged
    } finally {
      merging.done = undefined
    }
  }
}
