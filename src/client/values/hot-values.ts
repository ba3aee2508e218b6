// The decoded values that one thread keeps, for all of its caches and buckets. This file decides which values
// are worth their memory. Whether a value is still current is for its users to check (memo.ts and
// ../cache/store/decoded-values.ts).
//
// Keeping a value costs about as much as decoding it once more, so admission is by frequency, as in TinyLFU.
// Reads are counted per version of a key: neither a scan nor a key that changes between reads keeps anything.
//
// Invariant: `bytes` is the total size of all values, and never exceeds `bytesMax`.

import { Frequencies, frequencyMax } from './frequencies.js'

/** A single value may use at most 1/`partMax` of the memory. */
const partMax = 8
/** A frozen value may use more, because keeping it saves the whole cost of each hit. */
const frozenPartMax = 2
/** The table of frequencies takes 64 KiB, and stays in the CPU caches. */
const frequencyBits = 15
/** The approximate overhead per value: its metadata and its map entry. */
const overheadBytes = 320
/** Halving the counts takes a fixed time, so it must not happen too often with a small limit. */
const periodBytesMin = 1024 * 1024
const oversizedMax = 256

/** The values of one user, such as a cache. */
export class HotGroup {
  readonly byKey = new Map<unknown, number>()
  bytes = 0
}

/** The metadata of a value. Its user adds the fields with which it validates the value. */
export interface Resident {
  readonly group: HotGroup
  readonly key: unknown
  /** The approximate size of the value. */
  readonly bytes: number
}

export class HotValues {
  /** A value has the same index in these arrays until it is removed. */
  readonly values: unknown[] = []
  readonly residents: (Resident | undefined)[] = []
  private uses = new Uint8Array(64)
  private readonly free: number[] = []
  bytes = 0
  /** The clock hand: the last value that was considered for eviction. */
  private hand = 0
  /** The reads of the versions that are not kept. */
  private frequencies: Frequencies | undefined
  /** The versions that proved too large only after they had been decoded. */
  private readonly oversized = new Set<number>()
  /** The size of the values that have found the memory full since the counts were last halved. */
  private contestedBytes = 0
  /** The version that `admits` last accepted, and its frequency. */
  private version = 0
  private frequency = 0

  constructor(private readonly bytesMax: number) {}

  countUse(index: number): void {
    const uses = this.uses[index] as number
    if (uses < frequencyMax) this.uses[index] = uses + 1
  }

  /**
   * Counts a read of a value that is not kept, and returns whether to `add` it. `version` is a 32-bit hash
   * that identifies the write. While there is room, the second read admits a value. Later, it must be read
   * more than twice as often as the next candidate for eviction.
   */
  admits(version: number, encodedBytes: number): boolean {
    if (this.isTooLarge(encodedBytes, partMax)) return false
    this.frequencies ??= new Frequencies(frequencyBits)
    const frequency = this.frequencies.count(version)
    if (frequency < 2 || this.oversized.has(version)) return false
    // The decoded size is not known yet, and is seldom over four times the encoded size.
    if (this.bytes + overheadBytes + 4 * encodedBytes > this.bytesMax) {
      this.age(this.frequencies, overheadBytes + encodedBytes)
      if (frequency <= 2 * (this.uses[this.advance()] as number) + 2) return false
    }
    this.frequencies.removeLast()
    this.version = version
    this.frequency = frequency
    return true
  }

  /** Keeps the value that was just admitted, and returns its index, or undefined if it is too large. */
  add(value: unknown, resident: Resident, isFrozen = false): number | undefined {
    const { group, key } = resident
    const replaced = group.byKey.get(key)
    if (replaced !== undefined) this.remove(replaced)
    if (this.isTooLarge(resident.bytes, isFrozen ? frozenPartMax : partMax)) {
      if (this.oversized.size === oversizedMax) this.oversized.clear()
      this.oversized.add(this.version)
      return undefined
    }
    const size = overheadBytes + resident.bytes
    while (this.bytes + size > this.bytesMax) this.evict()
    const index = this.free.pop() ?? this.values.length
    if (index === this.uses.length) {
      const uses = new Uint8Array(2 * index)
      uses.set(this.uses)
      this.uses = uses
    }
    this.values[index] = value
    this.residents[index] = resident
    this.uses[index] = this.frequency
    group.byKey.set(key, index)
    group.bytes += size
    this.bytes += size
    return index
  }

  remove(index: number): void {
    const { group, key, bytes } = this.residents[index] as Resident
    group.byKey.delete(key)
    group.bytes -= overheadBytes + bytes
    this.bytes -= overheadBytes + bytes
    this.values[index] = undefined
    this.residents[index] = undefined
    this.free.push(index)
  }

  private isTooLarge(bytes: number, part: number): boolean {
    return (overheadBytes + bytes) * part > this.bytesMax
  }

  /** Moves the hand to the next value, of which there must be one. */
  private advance(): number {
    const { residents } = this
    do this.hand = this.hand + 1 >= residents.length ? 0 : this.hand + 1
    while (residents[this.hand] === undefined)
    return this.hand
  }

  /** Evicts the next value that is less frequent than the admitted one. Those it passes lose one use. */
  private evict(): void {
    let index = this.residents[this.hand] === undefined ? this.advance() : this.hand
    for (; (this.uses[index] as number) >= this.frequency; index = this.advance())
      this.uses[index] = (this.uses[index] as number) - 1
    this.remove(index)
  }

  /** Halves all counts whenever the candidates could have filled the memory, so that unused values leave. */
  private age(frequencies: Frequencies, bytes: number): void {
    this.contestedBytes += bytes
    if (this.contestedBytes < Math.max(this.bytesMax, periodBytesMin)) return
    this.contestedBytes = 0
    frequencies.halve()
    const { uses } = this
    for (let index = 0; index < uses.length; index++) uses[index] = (uses[index] as number) >>> 1
  }
}
