// A map from request IDs to pending requests, optimized for frequent insertion and removal. A built-in Map
// periodically allocates a new table, to which the old table keeps a reference. Once one table reaches the
// garbage collector's old generation, everything in later tables therefore survives until a full collection.
// That cost a sixth of the CPU time of puts.
//
// This map uses open addressing with linear probing and backward-shift deletion (Knuth, TAOCP 6.4, algorithm
// R). Invariant: there is no empty slot between a key's home slot and its actual slot.

/**
 * The Fibonacci hashing multiplier: an odd number near 2^32 / golden ratio, which gives consecutive IDs
 * distant home slots.
 */
const spread = 0x9e3779b1 | 0
const fewestSlots = 8

export class NumberMap<V> implements Iterable<[number, V]> {
  /** The key 0 marks an empty slot. */
  private keys = new Int32Array(fewestSlots)
  private values: (V | undefined)[] = emptied(fewestSlots)
  private shift = 29
  private count = 0

  get size(): number {
    return this.count
  }

  private place(key: number): number {
    const { keys } = this
    const mask = keys.length - 1
    let at = Math.imul(key, spread) >>> this.shift
    for (;;) {
      const there = keys[at]
      if (there === key || there === 0) return at
      at = (at + 1) & mask
    }
  }

  /** Returns the value for a key. The key 0 is not a valid request ID, and always yields undefined. */
  get(key: number): V | undefined {
    return this.values[this.place(key | 0)]
  }

  has(key: number): boolean {
    return this.get(key) !== undefined
  }

  /** Sets the value for a key, where 1 <= key < 2^32. */
  set(key: number, value: V): void {
    const known = key | 0
    if (known === 0) throw new Error('invariant broken: 0 is not a valid request ID')
    const at = this.place(known)
    if (this.keys[at] === 0) {
      if ((this.count + 1) * 2 > this.keys.length) {
        this.grow()
        return this.set(key, value)
      }
      this.count++
      this.keys[at] = known
    }
    this.values[at] = value
  }

  delete(key: number): boolean {
    const { keys, values } = this
    const mask = keys.length - 1
    let hole = this.place(key | 0)
    if (keys[hole] === 0) return false
    this.count--
    for (let at = (hole + 1) & mask; keys[at] !== 0; at = (at + 1) & mask) {
      const home = Math.imul(keys[at] as number, spread) >>> this.shift
      // An entry may stay only if the hole is not between its home slot and its slot.
      if (((at - home) & mask) < ((at - hole) & mask)) continue
      keys[hole] = keys[at] as number
      values[hole] = values[at]
      hole = at
    }
    keys[hole] = 0
    values[hole] = undefined
    return true
  }

  /** Returns a snapshot in no particular order, so the map may be modified during iteration. */
  entries(): [number, V][] {
    const { keys, values } = this
    const found: [number, V][] = []
    for (let at = 0; at < keys.length; at++) {
      if (keys[at] !== 0) found.push([(keys[at] as number) >>> 0, values[at] as V])
    }
    return found
  }

  /** Like `entries`, without the keys. */
  all(): V[] {
    return this.values.filter((value) => value !== undefined)
  }

  [Symbol.iterator](): IterableIterator<[number, V]> {
    return this.entries().values()
  }

  private grow(): void {
    const { keys, values } = this
    this.keys = new Int32Array(keys.length * 2)
    this.values = emptied(keys.length * 2)
    this.shift--
    this.count = 0
    for (let at = 0; at < keys.length; at++) if (keys[at] !== 0) this.set(keys[at] as number, values[at] as V)
  }
}

function emptied<V>(slots: number): (V | undefined)[] {
  return new Array<V | undefined>(slots).fill(undefined)
}
