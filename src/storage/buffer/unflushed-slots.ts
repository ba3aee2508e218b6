// A bitmap of the index slots whose entries are unflushed and not handed out, in the writer's private memory.
// The next incarnation rebuilds it from the entries. Overwriting an unflushed object changes no bit.
//
// A round visits the slots from last to first. It gathers many at a time, and sorts them by the first byte of
// their hash and then by their position in memory. A flush therefore writes rows partition by partition, and
// roughly in the order of their puts. A new key then takes a tenth less CPU time than with a random order.
//
// Invariant: a round hands out everything that was unflushed when it started, unless it is flushed or removed
// in the meantime, and nothing newer. Removals only move slots down, so none escapes the round.

/** log2 of the bits in a word. */
const wordShift = 5
const hashRanges = 256
/** The number of memory ranges that the sort distinguishes. */
const memoryRanges = 32 * 1024
/** The number of objects sorted together, which takes one or two milliseconds, mostly for memory loads. */
const gatheredMaxDefault = 64 * 1024

export class UnflushedSlots {
  private readonly bits: Int32Array
  /** The slots that the current round skips, because they became unflushed after it started. */
  private readonly excluded: Int32Array
  private size = 0
  /** The current round has yet to visit the slots below this one, and will hand out `awaited` of them. */
  private unvisitedBelow = 0
  private awaited = 0
  /** The sorted hashes of the gathered objects. Those from `next` to `end` have yet to be handed out. */
  private hashes = new Int32Array(0)
  private found = new Int32Array(0)
  private units = new Int32Array(0)
  private next = 0
  private end = 0

  constructor(
    /** The memory of the index, with a hash and a unit per slot. */
    private readonly words: Int32Array,
    private readonly firstWord: number,
    slots: number,
    private readonly gatheredMax = gatheredMaxDefault,
  ) {
    this.bits = new Int32Array((slots >>> wordShift) + 1)
    this.excluded = new Int32Array(this.bits.length)
  }

  has(slot: number): boolean {
    return ((this.bits[slot >>> wordShift] as number) & (1 << slot)) !== 0
  }

  add(slot: number): void {
    const word = slot >>> wordShift
    const before = this.bits[word] as number
    const after = before | (1 << slot)
    if (after === before) return
    this.bits[word] = after
    this.size++
    if (slot < this.unvisitedBelow) this.excluded[word] = (this.excluded[word] as number) | (1 << slot)
  }

  remove(slot: number): void {
    const word = slot >>> wordShift
    const before = this.bits[word] as number
    const after = before & ~(1 << slot)
    if (after === before) return
    this.bits[word] = after
    this.size--
    if (this.isAwaited(slot)) this.awaited--
    else this.excluded[word] = (this.excluded[word] as number) & ~(1 << slot)
  }

  private isAwaited(slot: number): boolean {
    return slot < this.unvisitedBelow && ((this.excluded[slot >>> wordShift] as number) & (1 << slot)) === 0
  }

  /** Called when the index moves a slot to an empty one. */
  move(from: number, to: number): void {
    this.remove(to)
    this.copyFrom(this, from, to)
  }

  /**
   * Called when the index has grown. Takes over the smaller predecessor's round and the hashes that it
   * gathered. `copyFrom` then adds the slots.
   */
  continueRoundOf(other: UnflushedSlots): void {
    this.unvisitedBelow = other.unvisitedBelow === 0 ? 0 : this.bits.length << wordShift
    this.hashes = other.hashes
    this.next = other.next
    this.end = other.end
  }

  /** Copies the state of slot `from` in `other` to slot `to` here. */
  copyFrom(other: UnflushedSlots, from: number, to: number): void {
    if (!other.has(from)) return
    this.add(to)
    if (!other.isAwaited(from)) return
    this.excluded[to >>> wordShift] = (this.excluded[to >>> wordShift] as number) & ~(1 << to)
    this.awaited++
  }

  each(visit: (slot: number) => void): void {
    const { bits } = this
    for (let word = 0; word < bits.length; word++) {
      for (let left = bits[word] as number; left !== 0; left &= left - 1) {
        visit((word << wordShift) + 31 - Math.clz32(left & -left))
      }
    }
  }

  /** Starts a round, and returns the number of objects to examine. */
  beginRound(): number {
    this.excluded.fill(0)
    this.unvisitedBelow = this.bits.length << wordShift
    this.awaited = this.size
    this.next = 0
    this.end = 0
    return this.size
  }

  /** The number of objects that this round has yet to examine. */
  get left(): number {
    return this.awaited + this.end - this.next
  }

  /** The hash of the next object. Valid only while `left` > 0. */
  get firstHash(): number {
    if (this.next === this.end) this.gatherNext()
    return this.hashes[this.next] as number
  }

  /** Copies the hashes of the next objects. Returns their number. */
  peekHashes(into: Uint32Array): number {
    if (this.next === this.end) this.gatherNext()
    const count = Math.min(this.end - this.next, into.length)
    for (let i = 0; i < count; i++) into[i] = this.hashes[this.next + i] as number
    return count
  }

  /** Moves past the object of `firstHash`. */
  advance(): void {
    this.next++
  }

  /** Gathers and sorts the next objects of the round. */
  private gatherNext(): void {
    const { bits, excluded, words, firstWord } = this
    const room = Math.min(this.awaited, this.gatheredMax) + 32
    if (this.found.length < room) {
      this.found = new Int32Array(room)
      this.units = new Int32Array(room)
      this.hashes = new Int32Array(room)
    }
    const { found, units } = this
    let count = 0
    let word = this.unvisitedBelow >>> wordShift
    while (word > 0 && count < this.gatheredMax && count < this.awaited) {
      word--
      for (let left = (bits[word] as number) & ~(excluded[word] as number); left !== 0; left &= left - 1) {
        const slot = (word << wordShift) + 31 - Math.clz32(left & -left)
        found[count] = words[firstWord + slot * 2] as number
        units[count++] = words[firstWord + slot * 2 + 1] as number
      }
    }
    this.unvisitedBelow = word << wordShift
    this.awaited -= count
    this.next = 0
    this.end = count
    this.sortGathered(count)
  }

  /** Runs two stable sorts: by position in memory, and then by the first byte of the hash. */
  private sortGathered(count: number): void {
    const { found, units, hashes } = this
    let last = 1
    for (let i = 0; i < count; i++) last = Math.max(last, units[i] as number)
    const scale = (memoryRanges - 1) / last
    for (let i = 0; i < count; i++) units[i] = (units[i] as number) * scale
    countingSort(found, units, count, memoryRanges, hashes)
    found.set(hashes.subarray(0, count))
    for (let i = 0; i < count; i++) units[i] = (found[i] as number) >>> 24
    countingSort(found, units, count, hashRanges, hashes)
  }
}

/** A stable counting sort of `values` by their `ranks`, which are all below `ranksMax`. Writes to `into`. */
function countingSort(
  values: Int32Array,
  ranks: Int32Array,
  count: number,
  ranksMax: number,
  into: Int32Array,
): void {
  const starts = new Uint32Array(ranksMax + 1)
  for (let i = 0; i < count; i++) {
    const rank = (ranks[i] as number) + 1
    starts[rank] = (starts[rank] as number) + 1
  }
  for (let rank = 1; rank <= ranksMax; rank++)
    starts[rank] = (starts[rank] as number) + (starts[rank - 1] as number)
  for (let i = 0; i < count; i++) {
    const rank = ranks[i] as number
    const at = starts[rank] as number
    starts[rank] = at + 1
    into[at] = values[i] as number
  }
}
