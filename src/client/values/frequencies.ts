// Counts how often each of many items has been seen recently, in a table of fixed size. Each slot holds a
// 12-bit fingerprint and a 4-bit count. A count-min sketch would overestimate during a scan, whereas here a
// new item is mistaken for a known one only once in a thousand times.

export const frequencyMax = 15

const countBits = 4
/** An item can occupy any slot of its set, so that a few colliding items do not displace each other. */
const slotsPerSet = 4

export class Frequencies {
  private readonly slots: Uint16Array
  private readonly shift: number
  /** The slot of the item that was counted last. */
  private last = 0
  private replacements = 0

  /** The table has 2^`bits` slots. */
  constructor(bits: number) {
    this.slots = new Uint16Array(1 << bits)
    this.shift = 32 - bits
  }

  /** Counts an item, given as a 32-bit hash, and returns its count. It may displace a less frequent item. */
  count(item: number): number {
    const { slots } = this
    const mixed = Math.imul(item ^ (item >>> 15), 0x9e37_79b1)
    const first = (mixed >>> this.shift) & -slotsPerSet
    const fingerprint = (mixed & 0xffff) >>> countBits
    let rarest = first + (this.replacements & (slotsPerSet - 1))
    for (let at = first; at < first + slotsPerSet; at++) {
      const slot = slots[at] as number
      const count = slot & frequencyMax
      if (slot >>> countBits === fingerprint) {
        this.last = at
        if (count === frequencyMax) return count
        slots[at] = slot + 1
        return count + 1
      }
      if (count < ((slots[rarest] as number) & frequencyMax)) rarest = at
    }
    this.replacements = (this.replacements + 1) & (slotsPerSet - 1)
    this.last = rarest
    slots[rarest] = (fingerprint << countBits) | 1
    return 1
  }

  /** Frees the slot of the item that was counted last. */
  removeLast(): void {
    this.slots[this.last] = 0
  }

  /** Halves all counts, so that recent occurrences outweigh earlier ones. */
  halve(): void {
    const { slots } = this
    for (let at = 0; at < slots.length; at++) {
      const slot = slots[at] as number
      slots[at] = (slot & ~frequencyMax) | ((slot & frequencyMax) >>> 1)
    }
  }
}

/** Mixes a 32-bit integer into a hash. */
export function mix(hash: number, word: number): number {
  const mixed = Math.imul(hash, 0x85eb_ca6b)
  return mixed ^ (mixed >>> 13) ^ word
}
