// The keys of objects and hints that are kept in memory only. The store does not list them, so walks take them from here. There may be
// many millions, so it has only their hashes, 4 to 16 bytes for each key, outside of the collector's heap.
//
// Invariant: a list has the hash of every such key in memory. It may have hashes more than once, and of keys that memory has evicted: these
// go when the list has doubled.

import { HashList, unique } from '../../base/hash-list.js'
import type { Key, NodeId, Partition } from '../../base/units.js'
import { hintByte, isHintKey, ownerOfHint } from '../../core/protocol/hint.js'
import { modeAt } from '../../core/versions/encoded-object.js'
import type { ObjectBuffer } from '../../storage/buffer/object-buffer.js'

/** Hashes of a list before it is looked through for the first time. */
const dueMin = 64

class List extends HashList {
  /** The number of hashes at which those of evicted keys go. */
  due = dueMin
}

export class VolatileKeys {
  private readonly memory: Pick<ObjectBuffer, 'eachEntry' | 'eachWithHash' | 'keysWithHashes'>
  /** Of objects, by partition. */
  private readonly partitions = new Map<Partition, List>()
  private readonly hints = new List()

  constructor(memory: Pick<ObjectBuffer, 'eachEntry' | 'eachWithHash' | 'keysWithHashes'>) {
    this.memory = memory
  }

  /** Adds the keys that an earlier life has left in memory. */
  restore(partitionOf: (hash: number) => Partition): void {
    this.memory.eachEntry(({ bytes, hash, keyAt, valueAt, end }) => {
      if (!modeAt(bytes, valueAt, end).volatile) return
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

  /** Leaves each hash once, and those of evicted keys out. */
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

  /** The keys of a partition's objects, and possibly some that have rows. */
  of(partition: Partition): readonly Key[] {
    const list = this.partitions.get(partition)
    return list === undefined ? [] : this.keysOf(list).filter((key) => !isHintKey(key))
  }

  /** The hashes of all objects, each once, or none when there are more than `countMax`. */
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
