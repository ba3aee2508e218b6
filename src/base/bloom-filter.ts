// A Bloom filter of 32-bit hashes that grows in layers. A hash sets four bits of one word, so a lookup reads
// one word per layer. It takes 2 to 10 bytes per hash, and has under 1% of false positives per layer.

const hashesPerWord = 2
const growth = 4

export class BloomFilter {
  /** The approximate number of distinct hashes. */
  size = 0
  private readonly layers: Int32Array[] = []
  private room = 0
  private nextWords: number

  constructor(expected: number) {
    this.nextWords = 2 ** Math.ceil(Math.log2(Math.max(512, expected / hashesPerWord)))
  }

  add(hash: number): void {
    if (this.mayHave(hash)) return
    if (this.room === 0) {
      this.layers.push(new Int32Array(this.nextWords))
      this.room = this.nextWords * hashesPerWord
      this.nextWords *= growth
    }
    this.room--
    this.size++
    const layer = this.layers.at(-1) as Int32Array
    const at = hash & (layer.length - 1)
    layer[at] = (layer[at] as number) | bitsOf(hash)
  }

  mayHave(hash: number): boolean {
    const bits = bitsOf(hash)
    for (const layer of this.layers)
      if (((layer[hash & (layer.length - 1)] as number) & bits) === bits) return true
    return false
  }
}

function bitsOf(hash: number): number {
  const mixed = Math.imul(hash ^ (hash >>> 15), 0x9e37_79b1)
  return (1 << (mixed >>> 27)) | (1 << (mixed >>> 22)) | (1 << (mixed >>> 17)) | (1 << (mixed >>> 12))
}
