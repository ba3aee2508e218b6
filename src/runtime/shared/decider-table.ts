// The ownership word of each partition, and what its decider has published (actors/deciders.ts), in shared
// memory. The table is created whenever the cluster is opened. A relayed copy of the table has only the
// ownership words, so no term is ever settled in it. The two tables of quorums precede the words.
//
// Invariant: the initial timestamps are greater than every timestamp that a node has stored.

import {
  type Deciders,
  type DeciderWord,
  deciderWord,
  noneYet,
  type SettledTerm,
  timestampIn,
} from '../../actors/deciders.js'
import { bucketOf } from '../../base/internal-key.js'
import { limits } from '../../base/limits.js'
import { createSharedMemory } from '../../base/system/shared-memory.js'
import type { Key, Millis, Partition } from '../../base/units.js'
import type { BucketQuorums } from '../../core/quorum/transition.js'
import type { Timestamp } from '../../core/versions/object.js'
import { NameTable, tableBytes } from './name-table.js'
import { QuorumTable } from './quorum-table.js'

/** Each ownership word has its own cache line, because partitions have different deciders. */
const wordBytes = 64
const wordsApart = wordBytes / 8
/** Offsets of the published values within the cache line, in 64-bit words. */
const settledOffset = 1
const sinceOffset = 2
const strayUntilOffset = 3
const endedOffset = 4

const changedAt = tableBytes(limits.managedBucketsMax)
const wordsAt = Math.ceil((changedAt + tableBytes(limits.changedBucketsMax)) / wordBytes) * wordBytes

export function createDeciderTable(partitions: number): SharedArrayBuffer {
  return createSharedMemory('decider table', wordsAt + partitions * wordBytes)
}

export type DeciderChanges = readonly (readonly [Partition, DeciderWord])[]

/** A view of the table, usable from any thread. */
export class DeciderTable implements Deciders {
  readonly changed: QuorumTable
  private readonly words: BigInt64Array
  private readonly halves: Int32Array
  private readonly quorums: NameTable

  constructor(memory: SharedArrayBuffer) {
    this.halves = new Int32Array(memory, wordsAt, (memory.byteLength - wordsAt) / 4)
    this.words = new BigInt64Array(memory, wordsAt, (memory.byteLength - wordsAt) / 8)
    this.changed = new QuorumTable(memory, changedAt)
    this.quorums = new NameTable(memory, limits.managedBucketsMax)
  }

  quorumsOf(key: Key): BucketQuorums | undefined {
    const packed = this.quorums.numberOf(bucketOf(key))
    return packed === 0 ? undefined : { n: packed >>> 16, r: (packed >>> 8) & 0xff, w: packed & 0xff }
  }

  /** Only the owning thread may call this. */
  setQuorums(bucket: string, quorums: BucketQuorums | undefined): void {
    const packed = quorums === undefined ? 0 : (quorums.n << 16) | (quorums.r << 8) | quorums.w
    if (this.quorums.numberOf(bucket) !== packed) this.quorums.set(bucket, packed)
  }

  /** Initializes the table before the first node starts, with the highest timestamp stored by any node. */
  startAbove(stamp: Timestamp): void {
    const first = deciderWord(Math.floor(stamp) + 1, noneYet)
    for (let at = 0; at < this.words.length; at++)
      Atomics.store(this.words, at, at % wordsApart === 0 ? first : 0n)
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
    this.raise(partition * wordsApart + sinceOffset, BigInt(since))
    this.raise(partition * wordsApart + strayUntilOffset, BigInt(Math.ceil(strayUntil)))
  }

  private raise(at: number, value: bigint): void {
    let seen = Atomics.load(this.words, at)
    while (seen < value) {
      const found = Atomics.compareExchange(this.words, at, seen, value)
      seen = found === seen ? value : found
    }
  }

  publishSettled(partition: Partition, word: DeciderWord): void {
    Atomics.store(this.words, partition * wordsApart + settledOffset, word)
  }

  settledAt(partition: Partition, word: DeciderWord): SettledTerm | undefined {
    const { words } = this
    const at = partition * wordsApart
    if (Atomics.load(words, at + settledOffset) !== word) return undefined
    // These may belong to a later term already, which only makes the reader more cautious.
    const since = Number(Atomics.load(words, at + sinceOffset))
    const strayUntil = Number(Atomics.load(words, at + strayUntilOffset))
    return { since, until: timestampIn(word), strayUntil }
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
