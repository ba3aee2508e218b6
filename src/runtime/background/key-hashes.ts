// Collects the hashes of the keys in memory by partition, for listings (key-lists.ts). A selection covers
// either all keys or the keys with a given prefix. A listing's first page waits while the hashes are
// collected, a few index slots per turn. After that, the object buffer reports the hashes of new keys.
//
// Invariant: a complete selection contains the hash of every matching key in memory. It may also contain
// hashes of other keys, or of keys that no longer exist.

import { HashList, unique } from '../../base/hash-list.js'
import type { Millis, Partition } from '../../base/units.js'
import type { ObjectBuffer } from '../../storage/buffer/object-buffer.js'

/** The number of `ObjectBuffer.findKeys` steps per turn, which takes about a millisecond. */
const stepsPerTurn = 64
/**
 * Once the number of new keys exceeds the number of objects by this much, all hashes are collected again,
 * which discards those of deleted keys.
 */
const newHashesMax = 1 << 16
/** The most prefixes that get their own selection. Listings with further prefixes scan all keys. */
const selectionsMax = 16
const idleMsMax: Millis = 10_000

const none = new Int32Array(0)

/** The hashes of a partition's keys. */
export class PartitionHashes {
  /** True if `known` contains no duplicates. */
  private isUnique = false
  /** The hashes of new keys, in arrival order. The first `merged` of them are already in `known`. */
  readonly fresh: number[] = []
  private merged = 0

  constructor(private known: Int32Array) {}

  /** Returns all hashes, without duplicates. */
  all(): Int32Array {
    const { known, fresh, merged } = this
    if (this.isUnique && merged === fresh.length) return known
    const all = new Int32Array(known.length + fresh.length - merged)
    all.set(known)
    for (let i = merged; i < fresh.length; i++) all[known.length + i - merged] = fresh[i] as number
    this.known = unique(all.sort())
    this.isUnique = true
    this.merged = fresh.length
    return this.known
  }
}

/** The hashes of the keys that start with a prefix. */
class Selection {
  readonly prefix: Buffer
  /** The hashes in index order, until the scan of memory finishes. */
  readonly found = new HashList()
  /** The number of hashes in each partition. */
  readonly counts: Uint32Array
  /** The position of the scan, or undefined once it has finished. */
  cursor: number | undefined = 0
  usedAt: Millis = 0
  /** The pages that are waiting for the scan to finish. */
  readonly waiting: Ready[] = []
  /** The hashes of new keys that arrived during the scan. */
  readonly early: number[] = []
  private partitions: readonly PartitionHashes[] = []

  constructor(prefix: string, partitions: number) {
    this.prefix = Buffer.from(prefix, 'latin1')
    this.counts = new Uint32Array(partitions)
  }

  at(partition: Partition): PartitionHashes {
    return this.partitions[partition] as PartitionHashes
  }

  /** Groups the hashes by partition. */
  complete(partitionOf: (hash: number) => Partition): void {
    const { found, counts } = this
    const divided = new PartitionedHashes(found, counts, partitionOf)
    this.partitions = Array.from(counts, (_, partition) => new PartitionHashes(divided.at(partition)))
    found.count = 0
    found.hashes = none
    this.cursor = undefined
    for (const hash of this.early.splice(0)) this.at(partitionOf(hash >>> 0)).fresh.push(hash)
  }
}

type Ready = (hashes: Pick<Selection, 'at'>) => void

export class KeyHashes {
  /** Keyed by prefix. '' selects all keys. */
  private readonly selections = new Map<string, Selection>()
  /** The object buffer appends the hashes of new keys to this array. */
  private readonly newHashes: number[] = []
  /** The number of new keys since the oldest selection was created. */
  private newCount = 0

  constructor(
    private readonly memory: ObjectBuffer,
    private readonly partitionOf: (hash: number) => Partition,
  ) {}

  /**
   * Calls back, possibly synchronously, with the hashes of the keys that start with `prefix`. The hashes are
   * complete only until the callback returns. `prefix` must start with a bucket's prefix.
   */
  gather(prefix: string, now: Millis, ready: Ready): void {
    this.takeNew()
    if (this.newCount > this.memory.objects + newHashesMax) {
      this.forget(() => true)
      this.newCount = 0
    }
    const selection = this.selectionFor(prefix)
    selection.usedAt = now
    if (selection.cursor === undefined) ready(selection)
    else selection.waiting.push(ready)
  }

  private selectionFor(prefix: string): Selection {
    const isOfBucket = prefix.indexOf('\0') === prefix.length - 1
    const hasRoom = this.selections.has(prefix) || this.selections.size < selectionsMax
    const name = isOfBucket || !hasRoom ? '' : prefix
    let selection = this.selections.get(name)
    if (selection === undefined) {
      if (this.selections.size === 0) this.memory.noteNewHashes(this.newHashes)
      selection = new Selection(name, this.partitionOf(0xffff_ffff) + 1)
      this.selections.set(name, selection)
    }
    return selection
  }

  private takeNew(): void {
    const { newHashes, selections } = this
    this.newCount += newHashes.length
    for (const hash of newHashes) {
      const partition = this.partitionOf(hash >>> 0)
      for (const selection of selections.values()) {
        if (selection.cursor === undefined) selection.at(partition).fresh.push(hash)
        else selection.early.push(hash)
      }
    }
    newHashes.length = 0
  }

  /** Collects some more hashes. Returns false if there was nothing to do. */
  pump(): boolean {
    for (const selection of this.selections.values()) {
      if (selection.cursor === undefined) continue
      this.continueScan(selection, selection.cursor)
      return true
    }
    return false
  }

  private continueScan(selection: Selection, from: number): void {
    const { memory, partitionOf } = this
    const { found, counts, prefix } = selection
    let cursor = from
    for (let step = 0; step < stepsPerTurn; step++) {
      const begin = found.count
      cursor = memory.findKeys(cursor, prefix, found)
      for (let at = begin; at < found.count; at++) {
        const partition = partitionOf((found.hashes[at] as number) >>> 0)
        counts[partition] = (counts[partition] as number) + 1
      }
      if (cursor === 0) break
    }
    selection.cursor = cursor
    if (cursor !== 0) return
    this.takeNew()
    selection.complete(partitionOf)
    for (const ready of selection.waiting.splice(0)) ready(selection)
  }

  /** Discards selections that no page has used for a while. Returns true if none remain. */
  releaseIdle(now: Millis): boolean {
    if (this.selections.size > 0) this.forget(({ usedAt }) => now >= usedAt + idleMsMax)
    return this.selections.size === 0
  }

  private forget(isDue: (selection: Selection) => boolean): void {
    for (const [name, selection] of this.selections)
      if (selection.cursor === undefined && isDue(selection)) this.selections.delete(name)
    if (this.selections.size > 0) return
    this.memory.forgetNewHashes()
    this.newHashes.length = 0
    this.newCount = 0
  }
}

// Key hashes grouped by partition. Walks need the hashes of one partition, or of each partition in turn, and
// there may be hundreds of thousands. Two passes over a flat array (a counting sort) take a tenth of the time
// of building one list per partition.

export class PartitionedHashes {
  private readonly hashes: Int32Array
  /** Where the hashes of each partition end. */
  private readonly ends: Uint32Array

  /** `counts` holds the number of hashes in each partition. */
  constructor(found: HashList, counts: Uint32Array, partitionOf: (hash: number) => Partition) {
    const { all } = found
    const ends = new Uint32Array(counts.length)
    for (let p = 1; p < counts.length; p++) ends[p] = (ends[p - 1] as number) + (counts[p - 1] as number)
    // At this point `ends` holds the start offsets. Adding the hashes advances them to the end offsets.
    this.hashes = new Int32Array(all.length)
    for (let i = 0; i < all.length; i++) {
      const hash = all[i] as number
      const partition = partitionOf(hash >>> 0)
      const at = ends[partition] as number
      this.hashes[at] = hash
      ends[partition] = at + 1
    }
    this.ends = ends
  }

  static of(
    found: HashList,
    partitions: number,
    partitionOf: (hash: number) => Partition,
  ): PartitionedHashes {
    const counts = new Uint32Array(partitions)
    for (const hash of found.all) {
      const partition = partitionOf(hash >>> 0)
      counts[partition] = (counts[partition] as number) + 1
    }
    return new PartitionedHashes(found, counts, partitionOf)
  }

  /** Returns a partition's hashes in their original order. */
  at(partition: Partition): Int32Array {
    return this.hashes.subarray(partition === 0 ? 0 : this.ends[partition - 1], this.ends[partition])
  }
}
