// Snapshots let a reader go through buckets key by key, and still see each transaction whole or not at
// all. The reader registers its snapshot under one key. A transaction reads that key while it holds its
// locks. If it finds a snapshot, it saves an *image* of each key that it changes before it commits, and the
// reader uses that image instead of the key.
//
// Invariant: a transaction that did not find the snapshot had locked all its keys before the snapshot was
// registered, so the reader meets either its locks or its results. Every later transaction on those keys
// finds the snapshot. Writes outside transactions save no image, and may or may not be seen.

import { isTemporary } from '../base/errors.js'
import { bucketOf } from '../base/internal-key.js'
import type { Key, Millis } from '../base/units.js'
import type { StoredObject } from '../core/versions/object.js'
import { encodeObject } from '../core/versions/object-codec.js'
import { transactionIdBytes } from '../core/versions/pending.js'
import type { Attempt } from './attempt.js'
import type { ExactKeys } from './exact-keys.js'
import { isTransactionBucket, snapshotsBucket } from './ports.js'
import type { Resolver } from './resolver.js'
import { Snapshot } from './snapshot.js'
import { imageName, imageTag, snapshotKey } from './snapshot-keys.js'
import { Registration, SnapshotRegistry } from './snapshot-registry.js'

const noBytes = Buffer.alloc(0)

export class Snapshots {
  private readonly keys: ExactKeys
  private readonly resolver: Resolver
  private readonly registry: SnapshotRegistry
  private latest: Registration | undefined

  constructor(keys: ExactKeys, resolver: Resolver) {
    this.keys = keys
    this.resolver = resolver
    this.registry = new SnapshotRegistry(keys)
  }

  /**
   * Opens a snapshot, which the caller must close. `timeoutMs` applies to this step, and to each later one.
   * The readers of this thread that are waiting at the same time share one registration.
   */
  async open(timeoutMs: Millis): Promise<Snapshot> {
    const deadline = this.keys.ports.now() + timeoutMs
    for (;;) {
      if (this.latest?.admits(deadline) !== true)
        this.latest = new Registration(this.registry, deadline, this.latest)
      const registration = this.latest
      const snapshot = new Snapshot(this.keys, this.resolver, registration, timeoutMs)
      try {
        await registration.stored
        return snapshot
      } catch (error) {
        void snapshot.close()
        // The registration may have run out of time at the deadline of another reader.
        if (!isTemporary(error) || registration.deadline === deadline || this.keys.ports.now() >= deadline)
          throw error
      }
    }
  }

  /**
   * Saves the versions that an attempt is about to replace, for every open snapshot. The attempt must hold
   * all its locks. Returns false if it has lost one.
   */
  async preserve(attempt: Attempt, replaced: () => Map<Key, StoredObject | undefined>): Promise<boolean> {
    const { keys } = this
    const { ports } = keys
    const { deadline } = attempt
    const registry = await this.registry.read(deadline)
    if (registry.size === 0) return true
    // Otherwise a transaction that the snapshot includes may have changed a key since it was locked.
    if (!(await attempt.holdsAll())) return false
    const saves: Promise<unknown>[] = []
    for (const [key, object] of replaced()) {
      if (isTransactionBucket(bucketOf(key))) continue
      const bytes = object === undefined ? noBytes : encodeObject(object, ports.hash(key))
      for (const id of registry.keys())
        saves.push(this.save(snapshotKey(imageName(id, key, ports.partitionOf(key))), bytes, deadline))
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
    await this.registry.change(keys.ports.now() + timeoutMs, () => {})
    for await (const names of keys.list(snapshotsBucket, imageTag, timeoutMs)) {
      const deadline = keys.ports.now() + timeoutMs
      // The registry is read after the list, so it has every open snapshot that has an image in it.
      const registry = await this.registry.read(deadline)
      const unused = names.filter((name) => !registry.has(name.slice(1, 1 + transactionIdBytes)))
      await Promise.all(
        unused.map((name) => keys.write(snapshotKey(name), undefined, 'none', undefined, deadline)),
      )
    }
  }
}
