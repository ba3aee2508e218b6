// The hashes of the keys in memory, by partition, for listings (key-lists.ts): of all keys, or of those that begin with a prefix. The
// first page of a listing waits until they are gathered, some slots of the index a turn. From then on memory notes the hashes of new
// keys.
//
// Invariant: a selection that is complete has the hash of every key in memory that it is about. Some of its hashes may belong to other
// keys, or to none any more.

import { HashList, unique } from '../../base/hash-list.js'
import type { Millis, Partition } from '../../base/units.js'
import type { ObjectBuffer } from '../../storage/buffer/object-buffer.js'

/** Steps of `ObjectBuffer.findKeys` in one turn: about a millisecond. */
const stepsPerTurn = 64
/** New keys, beyond the number of objects, after which all hashes are gathered again: those of deleted keys go then. */
const newHashesMax = 1 << 16
/** Prefixes that have hashes of their own. Listings by further ones look at all keys. */
const selectionsMax = 16
const idleMsMax: Millis = 10_000

const none = new Int32Array(0)

/** The hashes of a partition's keys. */
export class PartitionHashes {
  private known: Int32Array
  /** No hash is in `known` twice. */
  private isUnique = false
  /** Of new keys, in the order in which they came. The first `merged` are in `known`. */
  readonly fresh: number[] = []
  private merged = 0

  constructor(known: Int32Array) {
    this.known = known
  }

  /** All of them, each once. */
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

/** The keys that begin with a prefix. */
class Selection {
  readonly prefix: Buffer
  /** In the order of the index, until the walk over memory has ended. */
  readonly found = new HashList()
  /** Of each partition. */
  readonly counts: Uint32Array
  /** Where the walk is; undefined when it has ended. */
  cursor: number | undefined = 0
  usedAt: Millis = 0
  /** Pages that wait for its end. */
  readonly waiting: Ready[] = []
  /** New keys that came before its end. */
  readonly early: number[] = []
  private partitions: readonly PartitionHashes[] = []

  constructor(prefix: string, partitions: number) {
    this.prefix = Buffer.from(prefix, 'latin1')
    this.counts = new Uint32Array(partitions)
  }

  at(partition: Partition): PartitionHashes {
    return this.partitions[partition] as PartitionHashes
  }

  /** Divides the hashes by partition. */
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
  private readonly memory: ObjectBuffer
  private readonly partitionOf: (hash: number) => Partition
  /** By prefix; '' for all keys. */
  private readonly selections = new Map<string, Selection>()
  /** Memory adds the hashes of new keys to it. */
  private readonly newHashes: number[] = []
  /** How many came since the oldest selection began. */
  private newCount = 0

  constructor(memory: ObjectBuffer, partitionOf: (hash: number) => Partition) {
    this.memory = memory
    this.partitionOf = partitionOf
  }

  /**
   * Calls back with the hashes of the keys that begin with `prefix`, possibly at once. They are complete until the callback returns.
   * `prefix` begins with that of a bucket.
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

  /** Gathers some more hashes. False: there was nothing to do. */
  pump(): boolean {
    for (const selection of this.selections.values()) {
      if (selection.cursor === undefined) continue
      this.goOn(selection, selection.cursor)
      return true
    }
    return false
  }

  private goOn(selection: Selection, from: number): void {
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

  /** Forgets selections that no page has used for a while. True: there are none now. */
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

// Hashes of keys, divided by partition. Walks need those of one partition, or of all partitions one after the other, and there may be
// hundreds of thousands: two passes over plain memory take a tenth of the time of a list for each partition.

export class PartitionedHashes {
  private readonly hashes: Int32Array
  /** Where the hashes of each partition end. */
  private readonly ends: Uint32Array

  /** `counts`: how many hashes each partition has. */
  constructor(found: HashList, counts: Uint32Array, partitionOf: (hash: number) => Partition) {
    const { all } = found
    const ends = new Uint32Array(counts.length)
    for (let p = 1; p < counts.length; p++) ends[p] = (ends[p - 1] as number) + (counts[p - 1] as number)
    // Here `ends` has the beginnings, which the hashes push on to the ends.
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

  /** In the order of the list. */
  at(partition: Partition): Int32Array {
    return this.hashes.subarray(partition === 0 ? 0 : this.ends[partition - 1], this.ends[partition])
  }
}
