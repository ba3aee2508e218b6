// The Merkle tree of a partition, which lets two replicas compare the partition without listing it (Dynamo
// 4.7). A leaf covers a range of key hashes. Each tree node is the XOR of the signatures below it, so a write
// updates one path and reads nothing else.
//
// Invariants: a tree node is the XOR of its children, the order of writes does not matter, and adding a
// signature twice removes it.

import { assert } from '../../base/assert.js'
import type { Millis } from '../../base/units.js'
import type { Signature } from './signature.js'

/**
 * The number of children per tree node. Two levels give 1,024 leaves, so a tree takes 8 KiB and a comparison
 * about one message per level.
 */
export const fanOut = 32
const fanOutBits = 5
/**
 * The maximum number of leaves per tree. A ring with so many partitions that their trees would fill the
 * memory uses fewer.
 */
const leavesMax = fanOut * fanOut
/** The maximum total number of leaves in all trees of a cluster node. */
const leavesOfNodeMax = 1 << 20

/** Returns the number of leaves per tree for a ring with this many partitions: 32 or 1,024. */
export function leavesOf(partitions: number): number {
  return partitions * leavesMax <= leavesOfNodeMax ? leavesMax : fanOut
}

/** Returns the leaf of a key. Leaves cover equal ranges of their partition, in hash order. */
export function leafOf(keyHash: number, partitions: number, leaves: number): number {
  const position = (keyHash * partitions) / 0x1_0000_0000
  return Math.floor((position - Math.floor(position)) * leaves)
}

/** Returns the number of levels below the root: 1 for 32 leaves, and 2 for 1,024. */
export function depthOf(leaves: number): number {
  return leaves === fanOut ? 1 : 2
}

export class VersionTree {
  readonly depth: number
  /** The hashes of the root and then of each level, two words per tree node. */
  private readonly words: Uint32Array
  /** Index of the first node of each level. */
  private readonly starts: readonly number[]
  /** When the tree last changed, according to the caller's clock. */
  changedAt: Millis = 0

  constructor(readonly leaves: number) {
    assert(leaves === fanOut || leaves === leavesMax, 'a tree has one or two levels of leaves')
    this.depth = depthOf(leaves)
    this.starts = this.depth === 1 ? [0, 1] : [0, 1, 1 + fanOut]
    this.words = new Uint32Array(2 * (1 + (this.depth === 1 ? 0 : fanOut) + leaves))
  }

  /** Adds a signature, or removes it if present. To swap one for another, pass their XOR as (high, low). */
  toggle(leaf: number, high: number, low: number): void {
    const { words, starts } = this
    let at = leaf
    for (let level = this.depth; level >= 0; level--) {
      const word = 2 * ((starts[level] as number) + at)
      words[word] = (words[word] as number) ^ high
      words[word + 1] = (words[word + 1] as number) ^ low
      at >>>= fanOutBits
    }
  }

  /** Returns one word of a leaf's hash. */
  leafWord(leaf: number): number {
    return this.words[2 * ((this.starts[this.depth] as number) + leaf)] as number
  }

  /** Returns a copy of a leaf's hash. */
  leaf(leaf: number): Signature {
    const word = 2 * ((this.starts[this.depth] as number) + leaf)
    return { high: this.words[word] as number, low: this.words[word + 1] as number }
  }

  isLeafEmpty(leaf: number): boolean {
    const word = 2 * ((this.starts[this.depth] as number) + leaf)
    return this.words[word] === 0 && this.words[word + 1] === 0
  }

  /** Returns the hashes at `level` of the children of `parent`, two words each. */
  hashes(level: number, parent: number): Uint32Array {
    if (level === 0) return this.words.slice(0, 2)
    const from = (this.starts[level] as number) + parent * fanOut
    return this.words.slice(2 * from, 2 * (from + fanOut))
  }

  isEmpty(): boolean {
    return this.words[0] === 0 && this.words[1] === 0
  }

  /** Returns a copy of the leaves, two words each. All other tree nodes can be derived from them. */
  toWords(): Uint32Array {
    return this.words.slice(2 * (this.starts[this.depth] as number))
  }

  /** Merges in the leaves of an equally sized tree that covers different objects. */
  add(leafWords: Uint32Array): void {
    for (let leaf = 0; leaf < this.leaves; leaf++) {
      const high = leafWords[2 * leaf] as number
      const low = leafWords[2 * leaf + 1] as number
      if (high !== 0 || low !== 0) this.toggle(leaf, high, low)
    }
  }
}

/** Returns the indexes of the children that differ between two results of `hashes`. */
export function differing(mine: Uint32Array, theirs: Uint32Array, parent: number): number[] {
  const found: number[] = []
  for (let child = 0; 2 * child < mine.length; child++) {
    const isSame = mine[2 * child] === theirs[2 * child] && mine[2 * child + 1] === theirs[2 * child + 1]
    if (!isSame) found.push(parent * fanOut + child)
  }
  return found
}
