// The key statistics of the buckets that were counted recently, in shared memory (docs/internals/counts.md).
// Each node writes its own slots (key-stats/published-stats.ts), and every thread reads them.
//
//     slot: version, flag | valid from | valid until | prefix | empty record | one record per partition
//
// Invariant: a slot's version is a sequence lock. It becomes odd before an object of its bucket changes, and
// even again once the records describe all of the node's objects. A slot that was never used has version 0.

import { latin1Write } from '../../base/bytes.js'
import { limits } from '../../base/limits.js'
import { createSharedMemory, ordersLoads } from '../../base/system/shared-memory.js'
import type { Millis, NodeId } from '../../base/units.js'
import { type CountRequest, keyStatsFields } from '../../core/protocol/count.js'

const headerBytes = 128
const versionWord = 0
const shadowedWord = 1
/** Indexes in doubles. */
const fromAt = 1
const untilAt = 2
/** There is room for the longest bucket name, its generation and the NUL that ends the prefix. */
const prefixByte = 24

function slotBytes(partitions: number): number {
  return headerBytes + (1 + partitions) * keyStatsFields * 8
}

function slotsPerNode(partitions: number): number {
  return Math.ceil(limits.publishedStatsBytes / slotBytes(partitions))
}

export function statsTableBytes(partitions: number): number {
  return limits.nodesMax * slotsPerNode(partitions) * slotBytes(partitions)
}

/** One node's statistics of one bucket. */
export class StatsSlot {
  /** The records, in the format of `ReportedStats`. */
  readonly numbers: Float64Array
  private readonly words: Int32Array
  private readonly times: Float64Array
  private readonly bytes: Buffer

  constructor(memory: SharedArrayBuffer, offset: number, partitions: number) {
    this.words = new Int32Array(memory, offset, headerBytes / 4)
    this.times = new Float64Array(memory, offset, headerBytes / 8)
    this.bytes = Buffer.from(memory, offset, headerBytes)
    this.numbers = new Float64Array(memory, offset + headerBytes, (1 + partitions) * keyStatsFields)
  }

  get version(): number {
    return Atomics.load(this.words, versionWord)
  }

  /** Hides the slot from readers. */
  lock(): void {
    Atomics.or(this.words, versionWord, 1)
    // On ARM, a plain store may overtake an earlier atomic store, but not an atomic load.
    Atomics.load(this.words, versionWord)
  }

  /** Assigns the locked slot to a bucket. */
  assign(prefix: string): void {
    latin1Write(this.bytes, prefix, prefixByte)
  }

  /** Shows the locked slot to readers whose wall clock is at least `from` and less than `until`. */
  unlock(from: Millis, until: Millis, hasShadowedValues: boolean): void {
    this.words[shadowedWord] = Number(hasShadowedValues)
    this.times[fromAt] = from
    this.times[untilAt] = until
    // The version skips 0 when it wraps around.
    Atomics.store(this.words, versionWord, (this.version + 1) | 0 || 2)
  }

  /** Whether the slot can serve this count. The result is reliable only if the version stays the same. */
  serves({ prefix, conflicts }: Pick<CountRequest, 'prefix' | 'conflicts'>, wall: Millis): boolean {
    const { bytes, times, words } = this
    for (let at = 0; at < prefix.length; at++)
      if (bytes[prefixByte + at] !== prefix.charCodeAt(at)) return false
    if (conflicts === 'last-write-wins' && words[shadowedWord] === 1) return false
    return wall >= (times[fromAt] as Millis) && wall < (times[untilAt] as Millis)
  }
}

/** A view of the table, usable from any thread. */
export class StatsTable {
  readonly slotsPerNode: number
  private readonly slots: StatsSlot[][] = []
  private readonly copies: Float64Array[] = []
  private readonly fence = ordersLoads
    ? undefined
    : new Int32Array(createSharedMemory('word of one thread', 4), 0, 1)

  constructor(
    private readonly memory: SharedArrayBuffer,
    private readonly offset: number,
    readonly partitions: number,
  ) {
    this.slotsPerNode = slotsPerNode(partitions)
  }

  slot(node: NodeId, index: number): StatsSlot {
    const { memory, offset, partitions } = this
    this.slots[node] ??= []
    const slots = this.slots[node]
    const place = (node - 1) * this.slotsPerNode + index
    slots[index] ??= new StatsSlot(memory, offset + place * slotBytes(partitions), partitions)
    return slots[index]
  }

  /** Returns a copy of a node's records, valid until its next read, or undefined if they must be fetched. */
  read(
    node: NodeId,
    wanted: Pick<CountRequest, 'prefix' | 'conflicts'>,
    wall: Millis,
  ): Float64Array | undefined {
    for (let index = 0; index < this.slotsPerNode; index++) {
      const slot = this.slot(node, index)
      const { version, numbers } = slot
      if (version === 0) break
      if ((version & 1) === 1 || !slot.serves(wanted, wall)) continue
      this.copies[node] ??= new Float64Array(numbers.length)
      this.copies[node].set(numbers)
      // No load completes after a later atomic store (storage/buffer/reader.ts).
      if (this.fence !== undefined) Atomics.store(this.fence, 0, 0)
      return slot.version === version ? this.copies[node] : undefined
    }
    return undefined
  }
}
