// Remembers which keys an import has seen, in order to count duplicates. It is an open-addressing table of
// 63-bit fingerprints outside the JavaScript heap, and takes 11 to 22 bytes per key.
//
// Two of ten million keys share a fingerprint with a probability of about 1 in 200,000. That would miscount
// one duplicate in the report; it never affects what is written.

import { hashKey } from '../core/ring/hash.js'

const loadMax = 0.75

export class SeenKeys {
  /** Two words per slot. The second word of an occupied slot is odd. */
  private slots = new Uint32Array(2048)
  private count = 0

  /** Returns false if the key was added before. */
  add(key: Buffer): boolean {
    const text = key.toString('latin1')
    if (!this.insert(hashKey([1, 2], text), (hashKey([3, 4], text) | 1) >>> 0)) return false
    if (++this.count > (this.slots.length / 2) * loadMax) this.grow()
    return true
  }

  private insert(first: number, second: number): boolean {
    const { slots } = this
    for (let at = (first * 2) % slots.length; ; at = (at + 2) % slots.length) {
      if (slots[at] === first && slots[at + 1] === second) return false
      if (slots[at + 1] !== 0) continue
      slots[at] = first
      slots[at + 1] = second
      return true
    }
  }

  private grow(): void {
    const old = this.slots
    this.slots = new Uint32Array(2 * old.length)
    for (let at = 0; at < old.length; at += 2)
      if (old[at + 1] !== 0) this.insert(old[at] as number, old[at + 1] as number)
  }
}
