// The layout of a node's sorted lists in shared memory, and the search in them. The node and all other
// threads read pages with the same code. list-memory.ts and list-piece.ts write the layout, and
// list-reader.ts validates what other threads have read.
//
//     memory:     lock | first list | size | use marks | blocks ...
//     list:       lock | next list | directory | pieces | flags | end of its lease | name
//     directory:  the block of each piece, in order
//     piece:      count | isLoaded | lastEnd | bound | a slot per entry | free | entries | lower bound
//     entry:      length * 2 + whether it expires | its expiry, if any | bytes
//
// Positions count words from the start of the memory. A name or a bound is a length and 16-bit characters,
// because a bound can end in a character that is not a byte.
//
// Invariant: whatever the memory holds, every method returns without an error, and writes only use marks.

import { latin1Slice } from '../../base/bytes.js'
import { limits } from '../../base/limits.js'
import { attempt } from '../../base/system/attempt.js'
import { createSharedMemory } from '../../base/system/shared-memory.js'
import type { Millis } from '../../base/units.js'
import type { Page, PageRequest } from './pages.js'

/** `lock` is a sequence lock over the chain of published lists. */
export const headerWord = { lock: 0, firstList: 1, bytes: 2 } as const
/** `lock` is a sequence lock over everything that belongs to the list, except for `next`. */
export const listWord = { lock: 0, next: 1, directory: 2, pieces: 3, flags: 4, leaseEnd: 5, name: 7 } as const
export const pieceWord = { count: 0, isLoaded: 1, lastEnd: 2, bound: 4, slots: 5 } as const
export const listFlag = { isReady: 1, isAutomatic: 2, hasShadowed: 4 } as const

/** The words before the first block. */
export const headerWords = 16 * 1024
/** The most entries of a piece. */
export const pieceMax = 512
/** One use mark stands for 2 KiB of blocks. A shared mark merely unloads a piece too early or late. */
const wordsPerMarkLog2 = 9
const firstMarkByte = 64
/** Longer than any key with its indexed fields. */
const entryLengthMax = 4 * limits.keyBytesMax
/** The lists may take this many times a node's `memory`: 17 entries per object, in half-empty blocks. */
const memoryFactor = 64

const float = new Float64Array(1)
const halves = new Int32Array(float.buffer)

/** Reserves the addresses for a node's lists. The memory starts small, and grows with them. */
export function createListMemory(memoryBytes: number): SharedArrayBuffer {
  const wanted = 2 ** Math.ceil(Math.log2(Math.max(16 * 1024 * 1024, memoryFactor * memoryBytes)))
  return createSharedMemory('sorted lists', 2 * headerWords * 4, Math.min(wanted, limits.listMemoryBytesMax))
}

export class ListView {
  words!: Int32Array
  bytes!: Buffer
  protected characters!: Uint16Array

  constructor(readonly memory: SharedArrayBuffer) {
    this.cover(memory.byteLength)
  }

  /** Extends the views to this size. A process that has mapped the memory must grow its own buffer. */
  protected cover(size: number): void {
    const { memory } = this
    // Another thread may have grown it further in the meantime. Any other failure makes the first view throw.
    if (memory.byteLength < size) attempt(() => memory.grow(size))
    this.words = new Int32Array(memory, 0, size / 4)
    this.bytes = Buffer.from(memory, 0, size)
    this.characters = new Uint16Array(memory, 0, size / 2)
  }

  floatAt(at: number): number {
    halves[0] = this.words[at] as number
    halves[1] = this.words[at + 1] as number
    return float[0] as number
  }

  /** Only the node may call this. */
  setFloat(at: number, value: number): void {
    float[0] = value
    this.words[at] = halves[0] as number
    this.words[at + 1] = halves[1] as number
  }

  /** Returns the byte in which readers record that they have used a piece. */
  markOf(piece: number): number {
    return firstMarkByte + ((piece >>> wordsPerMarkLog2) % (headerWords * 4 - firstMarkByte))
  }

  endsOf(entry: number): Millis {
    return ((this.words[entry] as number) & 1) === 0 ? Number.POSITIVE_INFINITY : this.floatAt(entry + 1)
  }

  textOf(entry: number): string {
    const head = this.words[entry] as number
    const start = textByte(entry, head)
    const length = head >>> 1
    const isSound = entry > 0 && length <= entryLengthMax && start + length <= this.bytes.length
    return isSound ? latin1Slice(this.bytes, start, start + length) : ''
  }

  /** Returns a negative number if the entry sorts before `sought`, and 0 if they are equal. */
  compare(entry: number, sought: string): number {
    const { bytes } = this
    const head = this.words[entry] as number
    const start = textByte(entry, head)
    const shorter = Math.min(head >>> 1, sought.length)
    for (let at = 0; at < shorter; at++) {
      const difference = (bytes[start + at] as number) - sought.charCodeAt(at)
      if (difference !== 0) return difference
    }
    return (head >>> 1) - sought.length
  }

  /** Like `compare`, for a name or a bound. */
  protected compareWide(text: number, sought: string): number {
    const { characters } = this
    const length = this.words[text] as number
    const shorter = Math.min(length, sought.length)
    for (let at = 0; at < shorter; at++) {
      const difference = (characters[2 * text + 2 + at] as number) - sought.charCodeAt(at)
      if (difference !== 0) return difference
    }
    return length - sought.length
  }

  private compareBound(piece: number, sought: string): number {
    return this.compareWide(this.words[piece + pieceWord.bound] as number, sought)
  }

  private countOf(piece: number): number {
    return Math.min((this.words[piece + pieceWord.count] as number) >>> 0, pieceMax)
  }

  /** Returns the place of the first entry of a piece that is not less than `sought`. */
  lowerBound(piece: number, sought: string): number {
    const { words } = this
    let low = 0
    for (let high = this.countOf(piece); low < high;) {
      const middle = (low + high) >>> 1
      if (this.compare(words[piece + pieceWord.slots + middle] as number, sought) < 0) low = middle + 1
      else high = middle
    }
    return low
  }

  /** Returns the position of the piece that covers `sought`, or the entries just below it if `isBelow`. */
  pieceOf(list: number, sought: string, isBelow = false): number {
    const { words } = this
    const directory = words[list + listWord.directory] as number
    let low = 0
    for (let high = (words[list + listWord.pieces] as number) - 1; low < high;) {
      const middle = (low + high + 1) >>> 1
      const order = this.compareBound(words[directory + middle] as number, sought)
      if (order < 0 || (order === 0 && !isBelow)) low = middle
      else high = middle - 1
    }
    return low
  }

  /**
   * Finds the first unexpired entries within the bounds, or the last ones if `isReverse` is set. If the
   * read reaches a piece that is not loaded, it returns the position of that piece instead. It also gives up
   * once the list's lock differs from `lock`. `use` is called for each piece whose entries were needed.
   */
  page(
    list: number,
    lock: number,
    wanted: PageRequest,
    wall: Millis,
    use: (at: number, piece: number) => void,
  ): Found | number {
    const { words } = this
    const { from, to, isReverse } = wanted
    const directory = words[list + listWord.directory] as number
    const pieces = words[list + listWord.pieces] as number
    const found: Found = { positions: [], length: 0, isCut: false }
    let at = this.pieceOf(list, isReverse ? to : from, isReverse)
    for (; from < to && at >= 0 && at < pieces; at += isReverse ? -1 : 1) {
      const piece = words[directory + at] as number
      if (words[list + listWord.lock] !== lock || !(piece >= headerWords)) return at
      if (!isReverse && this.compareBound(piece, to) >= 0) break
      const hasExpired = this.floatAt(piece + pieceWord.lastEnd) <= wall
      if (words[piece + pieceWord.isLoaded] !== 1) {
        if (!hasExpired) return at
      } else if (!hasExpired || this.countOf(piece) === 0) {
        use(at, piece)
        found.isCut = this.collect(piece, wanted, wall, found)
      }
      if (found.isCut || (isReverse && this.compareBound(piece, from) <= 0)) break
    }
    return found
  }

  decode({ positions, isCut }: Found): Page {
    return { entries: positions.map((entry) => this.textOf(entry)), isCut }
  }

  /** Adds the entries of one piece to a page. Returns true if one of them no longer fits. */
  private collect(piece: number, { from, to, limit, isReverse }: PageRequest, wall: Millis, found: Found) {
    const { positions } = found
    const first = this.lowerBound(piece, from)
    const last = this.lowerBound(piece, to) - 1
    for (let place = isReverse ? last : first; place >= first && place <= last; place += isReverse ? -1 : 1) {
      const entry = this.words[piece + pieceWord.slots + place] as number
      if (this.endsOf(entry) <= wall) continue
      if (positions.length === limit || found.length > limits.walkBytesMax) return true
      positions.push(entry)
      found.length += (this.words[entry] as number) >>> 1
    }
    return false
  }
}

/** A page whose entries are not decoded yet. `length` counts their characters. */
export interface Found {
  readonly positions: number[]
  length: number
  isCut: boolean
}

/** Returns the offset in bytes at which an entry's text starts. */
export function textByte(entry: number, head: number): number {
  return 4 * (entry + 1 + 2 * (head & 1))
}
