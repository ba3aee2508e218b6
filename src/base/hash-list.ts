// A growable list of hashes, which takes 4 to 8 bytes per hash. An array of numbers would take more, and
// would fill the garbage-collected heap.

export class HashList {
  hashes = new Int32Array(16)
  count = 0

  add(hash: number): void {
    if (this.count === this.hashes.length) this.reserve(1)
    this.hashes[this.count++] = hash
  }

  /** Ensures capacity for `count` more hashes. */
  reserve(count: number): void {
    if (this.count + count <= this.hashes.length) return
    const grown = new Int32Array(Math.max(2 * this.hashes.length, this.count + count))
    grown.set(this.hashes)
    this.hashes = grown
  }

  /** A view of all hashes, valid until the next change. */
  get all(): Int32Array {
    return this.hashes.subarray(0, this.count)
  }
}

/** Removes the duplicates from a sorted array, in place. */
export function unique(sorted: Int32Array): Int32Array {
  let count = 0
  for (let i = 0; i < sorted.length; i++) {
    const hash = sorted[i] as number
    if (count === 0 || hash !== sorted[count - 1]) sorted[count++] = hash
  }
  return sorted.subarray(0, count)
}
