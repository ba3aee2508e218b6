// The one place through which a change to an object reaches everything that a node derives from its objects:
// the hash trees, the statistics, the indexes, the shadowed values, the expiries of siblings, the sizes of
// caches and of an in-memory store, and the derived rows. Hints have none.
//
// Invariant: each method is called before the object buffer changes, because `before` points into it.

import type { Key, Millis, Partition } from '../../base/units.js'
import type { RowSignature } from '../../core/merkle/signature.js'
import type { Located } from '../../core/versions/encoded-object.js'
import type { Indexes } from '../indexes/indexes.js'
import type { KeyStats } from '../key-stats/key-stats.js'
import type { NodeStorage } from '../ports.js'
import type { SiblingExpiries } from '../watch/sibling-expiries.js'

export class DerivedData {
  constructor(
    private readonly storage: NodeStorage,
    private readonly keyStats: KeyStats,
    private readonly indexes: Indexes,
    private readonly siblingExpiries: SiblingExpiries,
  ) {}

  /** Undefined means that there is no object. Returns the signature of `before`, until the next call. */
  objectChanged(
    partition: Partition,
    key: Key,
    hash: number,
    before: Located | undefined,
    after: Uint8Array | undefined,
    now: Millis,
  ): RowSignature {
    const { trees, derived, shadowed, usage } = this.storage
    const stored = trees.update(hash, before, after, now)
    this.keyStats.update(partition, key, hash, before, after, stored, trees.signatureAfter)
    // A reader of the lists that finds the new entry must also know to doubt it.
    if (after !== undefined) shadowed.note(key, after)
    this.indexes.update(key, hash, before, after)
    this.siblingExpiries.note(key, after)
    derived.caches.objectChanged(partition, key, hash, before, after)
    usage?.objectChanged(key, before, after)
    if (before !== undefined) {
      derived.replacing(key, hash, before)
      derived.shrunk.noteChange(key, hash, before, after)
    }
    if (after !== undefined) derived.written(partition, after)
    return stored
  }

  rowDeleted(key: Key, hash: number, row: RowSignature): void {
    this.storage.trees.deleteStored(hash, row)
    this.storage.derived.deleting(key, hash, row)
  }

  /** A corrupt row does not reveal how it was counted. If it is unreadable, its version is unknown too. */
  corruptRowReplaced(key: Key, hash: number, isUnreadable: boolean): void {
    const { trees, derived } = this.storage
    const partition = trees.partitionOf(hash)
    derived.markUnknown(partition)
    this.keyStats.markUnknown(partition)
    if (!isUnreadable) return
    trees.markUnsound(partition)
    this.indexes.replacesCorrupt(key)
  }
}
