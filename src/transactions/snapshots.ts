// Snapshots let a reader go through buckets key by key, and still see each transaction whole or not at
// all. The reader registers its snapshot in memory (activity.ts). A transaction reads that table while it
// holds its locks. If it finds a snapshot of one of its buckets, it saves an *image* of each key that it
// changes there before it commits, and the reader uses that image instead of the key.
//
// Invariant: a transaction that did not find the snapshot had locked all its keys before the snapshot was
// registered, so the reader meets either its locks or its results. Every later transaction on those keys
// finds the snapshot. Writes outside transactions save no image, and may or may not be seen.

import { bucketOf } from '../base/internal-key.js'
import type { Key, Millis } from '../base/units.js'
import { transactionIdBytes } from '../core/versions/lock-version.js'
import type { StoredObject } from '../core/versions/object.js'
import { encodeObject } from '../core/versions/object-codec.js'
import { covers, scopeOf, scopes } from './activity.js'
import type { Attempt } from './attempt.js'
import type { ExactKeys } from './exact-keys.js'
import { snapshotsBucket } from './ports.js'
import type { Resolver } from './resolver.js'
import { Snapshot } from './snapshot.js'
import { imageName, imageTag, snapshotKey } from './snapshot-keys.js'
import { Registration } from './snapshot-registration.js'

const noBytes = Buffer.alloc(0)

export class Snapshots {
  private readonly latest = new Map<string | undefined, Registration>()

  constructor(
    private readonly keys: ExactKeys,
    private readonly resolver: Resolver,
  ) {}

  /**
   * Opens a snapshot of one bucket, or of all, which the caller must close. `timeoutMs` applies to this step,
   * and to each later one.
   */
  open(bucket: string | undefined, timeoutMs: Millis): Promise<Snapshot> {
    const { keys } = this
    const { ports } = keys
    const deadline = ports.now() + timeoutMs
    return keys.retry(deadline, async () => {
      ports.checkOpen()
      await ports.activity.refresh()
      const latest = this.latest.get(bucket)
      const registration = latest?.admits()
        ? latest
        : new Registration(keys, bucket, latest, (deadline - ports.now()) / 2)
      this.latest.set(bucket, registration)
      const snapshot = new Snapshot(keys, this.resolver, registration, timeoutMs)
      try {
        await registration.registered
        return snapshot
      } catch (error) {
        snapshot.close()
        throw error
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
    const open = ports.activity.tables.snapshots()
    if (open.length === 0) return true
    const images = new Map<Key, Uint8Array>()
    for (const [key, object] of replaced()) {
      const scope = scopeOf(bucketOf(key))
      for (const { id } of open.filter((entry) => covers(entry, scope))) {
        const bytes = object === undefined ? noBytes : encodeObject(object, ports.hash(key))
        images.set(snapshotKey(imageName(id, key, ports.partitionOf(key))), bytes)
      }
    }
    if (images.size === 0) return true
    // Otherwise a transaction that the snapshot includes may have changed a key since it was locked.
    if (!(await attempt.holdsAll())) return false
    await keys.inGroups([...images.keys()], (key) =>
      this.save(key, images.get(key) as Uint8Array, attempt.deadline),
    )
    return true
  }

  /** The first image of a key stays, because it precedes all transactions that the snapshot excludes. */
  private save(key: Key, bytes: Uint8Array, deadline: Millis): Promise<unknown> {
    return this.keys.create(key, bytes, deadline)
  }

  /** Deletes the images of all snapshots that are no longer open. */
  async purge(timeoutMs: Millis): Promise<void> {
    const { keys } = this
    for await (const names of keys.list(snapshotsBucket, imageTag, timeoutMs)) {
      await keys.inGroups(this.unused(names).map(snapshotKey), (key) =>
        keys.write(key, undefined, 'none', undefined, keys.ports.now() + timeoutMs),
      )
    }
  }

  /** The table is read after the images were listed, so it has every open snapshot that owns one of them. */
  private unused(images: readonly string[]): string[] {
    const open = this.keys.ports.activity.tables.snapshots()
    // A bridge stands for readers whose snapshots are unknown.
    if (open.some(({ scope }) => scope === scopes.bridge)) return []
    const ids = new Set(open.map(({ id }) => id))
    return images.filter((name) => !ids.has(name.slice(1, 1 + transactionIdBytes)))
  }
}
