// Remembers which keys an import has seen. It is an open-addressing table of 63-bit fingerprints outside the
// JavaScript heap, and takes 11 to 22 bytes per key.
//
// Two of ten million keys share a fingerprint with a probability of about 1 in 200,000. The import would
// then report one of them as a duplicate.

import { hashKey } from '../core/ring/hash.js'

const loadMax = 0.75

function fingerprintOf(key: Buffer): [first: number, second: number] {
  const text = key.toString('latin1')
  return [hashKey([1, 2], text), (hashKey([3, 4], text) | 1) >>> 0]
}

export class SeenKeys {
  /** Two words per slot. The second word of an occupied slot is odd. */
  private slots = new Uint32Array(2048)
  private count = 0

  has(key: Buffer): boolean {
    return this.slots[this.slotOf(...fingerprintOf(key)) + 1] !== 0
  }

  /** Returns false if the key was added before. */
  add(key: Buffer): boolean {
    if (!this.insert(...fingerprintOf(key))) return false
    if (++this.count > (this.slots.length / 2) * loadMax) this.grow()
    return true
  }

  /** Returns the slot that holds the fingerprint, or the free one that would. */
  private slotOf(first: number, second: number): number {
    const { slots } = this
    let at = (first * 2) % slots.length
    while (slots[at + 1] !== 0 && (slots[at] !== first || slots[at + 1] !== second))
      at = (at + 2) % slots.length
    return at
  }

  private insert(first: number, second: number): boolean {
    const at = this.slotOf(first, second)
    if (this.slots[at + 1] !== 0) return false
    this.slots[at] = first
    this.slots[at + 1] = second
    return true
  }

  private grow(): void {
    const old = this.slots
    this.slots = new Uint32Array(2 * old.length)
    for (let at = 0; at < old.length; at += 2)
      if (old[at + 1] !== 0) this.insert(old[at] as number, old[at + 1] as number)
  }
}
