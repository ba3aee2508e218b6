// S3-FIFO's ghost queue, which holds the hashes of recently evicted keys. A key that returns goes straight to
// the main queue. It is a hash table in which collisions overwrite older hashes. It lives in the writer's
// private memory, so a new incarnation starts with an empty one.

const sizeMin = 256
const sizeMax = 1 << 18

export class Ghosts {
  /** It takes megabytes, so it is allocated at the first eviction. */
  private hashes: Int32Array | undefined
  private readonly shift: number

  /** `size` is rounded down to a power of two. */
  constructor(size: number) {
    const places = 1 << (31 - Math.clz32(Math.min(sizeMax, Math.max(sizeMin, size))))
    this.shift = 32 - Math.log2(places)
  }

  add(hash: number): void {
    this.hashes ??= new Int32Array(2 ** (32 - this.shift))
    this.hashes[Math.imul(hash, 0x85ebca6b) >>> this.shift] = hash
  }

  has(hash: number): boolean {
    return this.hashes?.[Math.imul(hash, 0x85ebca6b) >>> this.shift] === (hash | 0)
  }
}
