// A timing wheel that holds the hashes of expiring keys in time slots. The sooner a slot starts, the shorter
// it is. Once a slot has started, the statistics take it and look up each object. An object that expires
// later is added again.
//
// Invariant: every expiring key has its hash in a slot that starts no later than its expiry. A write that
// postpones the expiry therefore adds nothing, and renewed sessions use no extra memory. The hash of a
// deleted key stays until its slot starts or the wheel is rebuilt.

import { HashList } from '../../base/hash-list.js'
import type { Millis } from '../../base/units.js'

/** A slot's length is at most 1/`precision` of the time until it starts. */
const precision = 64
const slotMsMin: Millis = 16

class Slot extends HashList {
  constructor(
    readonly begins: Millis,
    readonly lengthMs: Millis,
  ) {
    super()
  }
}

const noSlot = new Slot(0, 0)

export class ExpiryWheel {
  private slots = new Map<Millis, Slot>()
  /** The slot that was last added to. */
  private last = noSlot
  /** A long slot whose hashes are being moved to shorter ones. */
  private splitting = noSlot
  /** The slots from before a rebuild, which are dropped when it finishes. */
  private replaced: readonly Slot[] = []

  /** Adds a key that expires at `ends`. The slot's length depends on how far that is from `now`. */
  add(hash: number, ends: Millis, now: Millis): void {
    const { last } = this
    const slot = ends >= last.begins && ends < last.begins + last.lengthMs ? last : this.slotOf(ends, now)
    slot.add(hash)
  }

  private slotOf(ends: Millis, now: Millis): Slot {
    let lengthMs = slotMsMin
    while (lengthMs * 2 * precision <= ends - now) lengthMs *= 2
    const begins = Math.floor(ends / lengthMs) * lengthMs
    let slot = this.slots.get(begins)
    if (slot === undefined) {
      slot = new Slot(begins, lengthMs)
      this.slots.set(begins, slot)
    }
    this.last = slot
    return slot
  }

  /** The number of hashes in the wheel. A key may appear more than once. */
  get size(): number {
    let size = this.splitting.count
    for (const { count } of this.slots.values()) size += count
    return size
  }

  /** When the first slot starts, or Infinity if there is none. */
  get earliest(): Millis {
    let earliest = Number.POSITIVE_INFINITY
    for (const { begins } of this.all()) earliest = Math.min(earliest, begins)
    return earliest
  }

  private all(): readonly Slot[] {
    const { splitting, slots, replaced } = this
    return [...slots.values(), ...replaced, ...(splitting.count === 0 ? [] : [splitting])]
  }

  /** Removes all slots that have started by `now`, and returns their distinct hashes in ascending order. */
  take(now: Millis): Uint32Array {
    const due = this.all().filter(({ begins }) => begins <= now)
    const hashes = new Uint32Array(due.reduce((sum, { count }) => sum + count, 0))
    let count = 0
    for (const slot of due) {
      hashes.set(slot.all, count)
      count += slot.count
      this.remove(slot)
    }
    if (this.replaced.length > 0) this.replaced = this.replaced.filter(({ begins }) => begins > now)
    hashes.sort()
    let unique = 0
    for (let at = 0; at < count; at++)
      if (at === 0 || hashes[at] !== hashes[at - 1]) hashes[unique++] = hashes[at] as number
    return hashes.subarray(0, unique)
  }

  /**
   * Takes up to `countMax` hashes from a long slot that starts by `now`, for the caller to add to shorter
   * slots. Returns an empty array if there is no such slot.
   */
  takeLong(now: Millis, countMax: number): Uint32Array {
    if (this.splitting.count === 0) {
      for (const slot of this.slots.values()) {
        if (slot.begins > now || slot.lengthMs === slotMsMin) continue
        this.remove(slot)
        this.splitting = slot
        break
      }
    }
    const { splitting } = this
    const from = Math.max(0, splitting.count - countMax)
    const hashes = Uint32Array.from(splitting.hashes.subarray(from, splitting.count))
    splitting.count = from
    return hashes
  }

  /** Starts a rebuild. The caller adds the hashes of all expiring keys, and then calls `endRefill`. */
  beginRefill(): void {
    this.replaced = this.all()
    this.slots = new Map()
    this.last = noSlot
    this.splitting = noSlot
  }

  endRefill(): void {
    this.replaced = []
  }

  private remove(slot: Slot): void {
    if (this.slots.get(slot.begins) === slot) this.slots.delete(slot.begins)
    if (this.last === slot) this.last = noSlot
    if (this.splitting === slot) this.splitting = noSlot
  }
}
