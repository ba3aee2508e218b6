// The ownership word of each partition, and what its decider has published (actors/deciders.ts), in shared
// memory. The table is created whenever the cluster is opened. A relayed copy of the table has only the
// ownership words, so no term is ever settled in it. The two tables of quorums and the nodes' unsynced
// timestamps precede the words.
//
// Invariant: the initial timestamps are greater than every timestamp that a node has stored.

import {
  type Deciders,
  type DeciderWord,
  deciderWord,
  noneYet,
  type SettledTerm,
  stripeCount,
  stripeOf,
  timestampIn,
} from '../../actors/deciders.js'
import { bucketOf } from '../../base/internal-key.js'
import { limits } from '../../base/limits.js'
import { createSharedMemory } from '../../base/system/shared-memory.js'
import type { Key, Millis, NodeId, Partition } from '../../base/units.js'
import type { BucketQuorums } from '../../core/quorum/transition.js'
import type { Timestamp } from '../../core/versions/object.js'
import { NameTable, tableBytes } from './name-table.js'
import { QuorumTable } from './quorum-table.js'

/** Offsets within a partition's words. Its first cache line starts with the ownership word. */
const sinceOffset = 1
const strayUntilOffset = 2
const endedOffset = 3
/** A stripe's word is the start of the last term that opened it, or 0 once that term has settled it. */
const stripesOffset = 8
const wordsApart = stripesOffset + stripeCount
const wordBytes = wordsApart * 8

const lineBytes = 64
const nodeIds = noneYet + 1
const allSynced = BigInt(Number.MAX_SAFE_INTEGER)

const changedAt = tableBytes(limits.managedBucketsMax)
const unsyncedAt = Math.ceil((changedAt + tableBytes(limits.changedBucketsMax)) / lineBytes) * lineBytes
const wordsAt = unsyncedAt + nodeIds * 8

function stripeAt(partition: Partition, hash: number): number {
  return partition * wordsApart + stripesOffset + stripeOf(hash)
}

export function createDeciderTable(partitions: number): SharedArrayBuffer {
  return createSharedMemory('decider table', wordsAt + partitions * wordBytes)
}

export type DeciderChanges = readonly (readonly [Partition, DeciderWord])[]

/** A view of the table, usable from any thread. */
export class DeciderTable implements Deciders {
  readonly changed: QuorumTable
  private readonly words: BigInt64Array
  private readonly halves: Int32Array
  private readonly unsynced: BigInt64Array
  private readonly quorums: NameTable
  /** Reads ask for the quorums of the same prefix again and again. */
  private lastKey = ''
  private lastBucket = ''

  constructor(memory: SharedArrayBuffer) {
    this.halves = new Int32Array(memory, wordsAt, (memory.byteLength - wordsAt) / 4)
    this.words = new BigInt64Array(memory, wordsAt, (memory.byteLength - wordsAt) / 8)
    this.unsynced = new BigInt64Array(memory, unsyncedAt, nodeIds)
    this.changed = new QuorumTable(memory, changedAt)
    this.quorums = new NameTable(memory, limits.managedBucketsMax)
  }

  isManaged(key: Key): boolean {
    return this.quorums.numberOf(bucketOf(key)) !== 0
  }

  quorumsOf(key: Key): BucketQuorums | undefined {
    if (key !== this.lastKey) {
      this.lastKey = key
      this.lastBucket = bucketOf(key)
    }
    const packed = this.quorums.numberOf(this.lastBucket)
    if (packed !== 0) return { n: packed >>> 16, r: (packed >>> 8) & 0xff, w: packed & 0xff }
    const changed = this.changed.of(key)
    if (changed?.w === undefined) return undefined
    const { n, r, w, isJoint } = changed
    return { n, r: isJoint ? r : n - w + 1, w }
  }

  /** Only the owning thread may call this. */
  setQuorums(bucket: string, quorums: BucketQuorums | undefined): void {
    const packed = quorums === undefined ? 0 : (quorums.n << 16) | (quorums.r << 8) | quorums.w
    if (this.quorums.numberOf(bucket) !== packed) this.quorums.set(bucket, packed)
  }

  /**
   * Initializes the table before the first node starts, with the highest timestamp stored by any node. Each
   * partition begins in a term that has no decider, no writes and no stray copies.
   */
  startAbove(stamp: Timestamp): void {
    const since = Math.floor(stamp) + 1
    this.unsynced.fill(0n)
    this.words.fill(0n)
    for (let at = 0; at < this.words.length; at += wordsApart) {
      Atomics.store(this.words, at, deciderWord(since, noneYet))
      Atomics.store(this.words, at + sinceOffset, BigInt(since))
    }
  }

  read(partition: Partition): DeciderWord {
    return Atomics.load(this.words, partition * wordsApart)
  }

  replace(partition: Partition, seen: DeciderWord, next: DeciderWord): boolean {
    return Atomics.compareExchange(this.words, partition * wordsApart, seen, next) === seen
  }

  publishEnded(partition: Partition, word: DeciderWord): void {
    Atomics.store(this.words, partition * wordsApart + endedOffset, word)
  }

  hasEndedAt(partition: Partition, word: DeciderWord): boolean {
    return Atomics.load(this.words, partition * wordsApart + endedOffset) === word
  }

  publishTerm(partition: Partition, since: Timestamp, strayUntil: Millis): void {
    // A reader that finds the new term must also find how long its stray copies last.
    this.raise(partition * wordsApart + strayUntilOffset, BigInt(Math.ceil(strayUntil)))
    this.raise(partition * wordsApart + sinceOffset, BigInt(since))
  }

  private raise(at: number, value: bigint): void {
    let seen = Atomics.load(this.words, at)
    while (seen < value) {
      const found = Atomics.compareExchange(this.words, at, seen, value)
      seen = found === seen ? value : found
    }
  }

  openStripe(partition: Partition, hash: number, since: Timestamp): void {
    this.raise(stripeAt(partition, hash), BigInt(since))
  }

  settleStripe(partition: Partition, hash: number, since: Timestamp): void {
    Atomics.compareExchange(this.words, stripeAt(partition, hash), BigInt(since), 0n)
  }

  /** The order of the loads matters (test/models/exact-gets.ts). */
  settledTerm(partition: Partition, hash: number): SettledTerm | undefined {
    const { words } = this
    const at = partition * wordsApart
    const word = this.read(partition)
    const openedIn = Atomics.load(words, stripeAt(partition, hash))
    // These may belong to a later term already, which only makes the reader more cautious.
    const since = Atomics.load(words, at + sinceOffset)
    if (openedIn >= since) return undefined
    const strayUntil = Number(Atomics.load(words, at + strayUntilOffset))
    return { since: Number(since), until: timestampIn(word), strayUntil }
  }

  publishUnsynced(node: NodeId, stamp: Timestamp): void {
    Atomics.store(this.unsynced, node, Number.isFinite(stamp) ? BigInt(Math.floor(stamp)) : allSynced)
  }

  areSynced(nodes: readonly NodeId[], stamp: Timestamp): boolean {
    for (const node of nodes) if (Number(Atomics.load(this.unsynced, node)) <= stamp) return false
    return true
  }

  /**
   * Returns the ownership words that have changed since the last call with the same `known`. That array
   * starts empty, and receives two numbers per partition.
   */
  changedSince(known: number[]): DeciderChanges {
    const { halves } = this
    const changed: (readonly [Partition, DeciderWord])[] = []
    for (let at = 0, place = 0; place < halves.length; at += 2, place += wordBytes / 4) {
      if (known[at] === halves[place] && known[at + 1] === halves[place + 1]) continue
      known[at] = halves[place] as number
      known[at + 1] = halves[place + 1] as number
      const partition = at / 2
      changed.push([partition, this.read(partition)])
    }
    return changed
  }

  /** Applies changes to a copy of the table. A stale word only costs its reader a retry. */
  adopt(news: DeciderChanges): void {
    for (const [partition, word] of news) Atomics.store(this.words, partition * wordsApart, word)
  }
}
