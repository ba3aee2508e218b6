// Tracks the keys of volatile objects and hints, which exist only in memory. The store cannot list them, so
// walks get them from here. There may be many millions, so only their hashes are kept, at 4 to 16 bytes per
// key, outside the garbage-collected heap.
//
// Invariant: a list contains the hash of every such key in memory. It may also contain duplicates and the
// hashes of evicted keys, which are removed whenever the list has doubled.

import { HashList, unique } from '../../base/hash-list.js'
import type { Key, NodeId, Partition } from '../../base/units.js'
import { bucketOfStored, hintByte, isHintKey, ownerOfHint } from '../../core/protocol/hint.js'
import { modeAt } from '../../core/versions/encoded-object.js'
import type { ObjectBuffer } from '../../storage/buffer/object-buffer.js'

/** The size at which a list is first compacted. */
const dueMin = 64

class List extends HashList {
  /** The size at which the hashes of evicted keys are next removed. */
  due = dueMin
}

export class VolatileKeys {
  /** The hashes of objects, by partition. */
  private readonly partitions = new Map<Partition, List>()
  private readonly hints = new List()
  /** The buckets in which an earlier incarnation left volatile objects. */
  readonly inherited = new Set<string>()

  constructor(private readonly memory: Pick<ObjectBuffer, 'eachEntry' | 'eachWithHash' | 'keysWithHashes'>) {}

  /** Adds the keys that an earlier incarnation left in memory. */
  restore(partitionOf: (hash: number) => Partition): void {
    this.memory.eachEntry(({ bytes, hash, keyAt, valueAt, end }) => {
      if (!modeAt(bytes, valueAt, end).volatile) return
      this.inherited.add(bucketOfStored(bytes.toString('latin1', keyAt, valueAt) as Key))
      this.addTo(bytes[keyAt] === hintByte ? this.hints : this.listOf(partitionOf(hash)), hash)
    })
  }

  add(partition: Partition, key: Key, hash: number): void {
    this.addTo(isHintKey(key) ? this.hints : this.listOf(partition), hash)
  }

  private listOf(partition: Partition): List {
    let list = this.partitions.get(partition)
    if (list === undefined) {
      list = new List()
      this.partitions.set(partition, list)
    }
    return list
  }

  private addTo(list: List, hash: number): void {
    list.add(hash)
    if (list.count < list.due) return
    this.clean(list)
    list.due = Math.max(dueMin, 2 * list.count)
  }

  /** Removes duplicates and the hashes of evicted keys. */
  private clean(list: List): void {
    const hashes = unique(list.all.sort())
    list.count = 0
    for (const hash of hashes) {
      let isThere = false
      this.memory.eachWithHash(hash, () => {
        isThere = true
      })
      if (isThere) list.add(hash)
    }
  }

  /** Returns the keys of a partition's volatile objects, and possibly some keys that have rows. */
  of(partition: Partition): readonly Key[] {
    const list = this.partitions.get(partition)
    return list === undefined ? [] : this.keysOf(list).filter((key) => !isHintKey(key))
  }

  /** Returns the distinct hashes of all volatile objects, or undefined if there are more than `countMax`. */
  objects(countMax: number): readonly number[] | undefined {
    let count = 0
    for (const list of this.partitions.values()) count += list.count
    if (count > countMax) return undefined
    return [...this.partitions.values()].flatMap((list) => [...unique(list.all.sort())])
  }

  /** The keys of the hints for a node. */
  hintsFor(owner: NodeId): readonly Key[] {
    return this.keysOf(this.hints).filter((key) => isHintKey(key) && ownerOfHint(key) === owner)
  }

  private keysOf(list: List): readonly Key[] {
    return this.memory.keysWithHashes(unique(list.all.sort()))
  }
}
