// The values that workloads write. They are cheap to produce, because each is a view into one block of
// random, incompressible bytes. The generator marks only copies, so the block never changes.

import type { Random } from '../../../base/random.js'

const blockBytes = 1024 * 1024
/** The number of start offsets in the block for each value size, so that values in one store page differ. */
const places = 16
/** Views of larger values are not cached: creating a view is negligible compared with copying the value. */
const cachedBytesMax = 4096

export class Values {
  private block: Uint8Array = new Uint8Array(0)
  /** The cached views, indexed by size and then by offset. */
  private readonly views = new Array<Uint8Array[] | undefined>(cachedBytesMax + 1)
  private turn = 0

  constructor(private readonly random: Random) {}

  /** Returns a value of the given size. */
  next(bytes: number): Uint8Array {
    this.turn = (this.turn + 1) % places
    if (bytes > cachedBytesMax) return this.viewAt(this.turn, bytes)
    let views = this.views[bytes]
    if (views === undefined) {
      views = Array.from({ length: places }, (_, place) => this.viewAt(place, bytes))
      this.views[bytes] = views
    }
    return views[this.turn] as Uint8Array
  }

  private viewAt(place: number, bytes: number): Uint8Array {
    const step = Math.floor(blockBytes / places)
    if (this.block.length < blockBytes + bytes) this.block = this.randomBlock(blockBytes + 2 * bytes)
    return this.block.subarray(place * step, place * step + bytes)
  }

  private randomBlock(bytes: number): Uint8Array {
    const words = new Uint32Array(Math.ceil(bytes / 4))
    for (let i = 0; i < words.length; i++) words[i] = this.random() * 0x1_0000_0000
    return new Uint8Array(words.buffer)
  }
}
