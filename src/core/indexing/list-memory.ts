// A node's side of the memory of its sorted lists (list-view.ts): the blocks, the locks, and the chain of
// published lists. Blocks come from a buddy allocator, and the memory doubles when none is free. Only the
// allocator's bookkeeping is on the heap, so each incarnation starts with empty memory.
//
// Invariant: a block that a reader can reach is changed or released only after the lock of its list has been
// made odd, or after that list has left the chain.

import { ordersLoads } from '../../base/system/shared-memory.js'
import { headerWord, headerWords, ListView, listWord } from './list-view.js'

/** A block has 2 to the power of its order words. */
const orderMin = 4
/** Free blocks of at least 64 KiB are returned to the system. */
const discardedOrderMin = 14

/** Thrown if the memory cannot grow any further. */
export class ListMemoryFull extends Error {}

export class ListMemory extends ListView {
  /** The free blocks of each order. */
  private readonly free = Array.from({ length: 32 }, () => new Set<number>())
  /** The order of each block in use. */
  private readonly orders = new Map<number, number>()
  /** The large free blocks whose pages may be resident. */
  private readonly resident = new Map<number, number>()

  constructor(memory: SharedArrayBuffer) {
    super(memory)
    // The previous incarnation may have died while it held this lock.
    this.lock(headerWord.lock)
    this.words[headerWord.firstList] = 0
    this.words[headerWord.bytes] = this.bytes.length
    this.unlock(headerWord.lock)
    for (let block = headerWords; block < this.words.length; block *= 2)
      this.addFree(block, 31 - Math.clz32(block), block > headerWords)
  }

  /** Makes a sequence lock odd. */
  lock(at: number): void {
    const { words } = this
    Atomics.store(words, at, (words[at] as number) | 1)
    // On ARM, a plain store may overtake an atomic store, but not the atomic load that follows it.
    if (!ordersLoads) Atomics.load(words, at)
  }

  unlock(at: number): void {
    Atomics.store(this.words, at, (this.words[at] as number) + 1)
  }

  /** Adds a list to the chain in which readers find it. */
  link(list: number): void {
    const { words } = this
    this.lock(headerWord.lock)
    words[list + listWord.next] = words[headerWord.firstList] as number
    words[headerWord.firstList] = list
    this.unlock(headerWord.lock)
  }

  unlink(list: number): void {
    const { words } = this
    let pointer: number = headerWord.firstList
    while (words[pointer] !== list) pointer = (words[pointer] as number) + listWord.next
    this.lock(headerWord.lock)
    words[pointer] = words[list + listWord.next] as number
    this.unlock(headerWord.lock)
  }

  /** Writes a name or a bound, which takes `wideWords`. */
  writeWide(at: number, text: string): void {
    const { characters } = this
    this.words[at] = text.length
    for (let place = 0; place < text.length; place++) characters[2 * at + 2 + place] = text.charCodeAt(place)
  }

  /** Returns a block of `blockWords(words)` words, with arbitrary contents. It may replace the views. */
  allocate(words: number): number {
    const wanted = orderOf(words)
    let order = wanted
    while (order < this.free.length && this.free[order]?.size === 0) order++
    if (order === this.free.length) {
      this.grow()
      return this.allocate(words)
    }
    const [block] = this.free[order] as unknown as [number]
    const isResident = this.resident.has(block)
    this.takeFree(block, order)
    while (order-- > wanted) this.addFree(block + (1 << order), order, isResident)
    this.orders.set(block, wanted)
    return block
  }

  release(block: number): void {
    let [start, order] = [block, this.orders.get(block) as number]
    this.orders.delete(block)
    for (; this.takeFree(start ^ (1 << order), order); order++) start &= ~(1 << order)
    this.addFree(start, order)
  }

  private addFree(block: number, order: number, isResident = true): void {
    this.free[order]?.add(block)
    if (isResident && order >= discardedOrderMin) this.resident.set(block, order)
  }

  private takeFree(block: number, order: number): boolean {
    if (this.free[order]?.delete(block) !== true) return false
    this.resident.delete(block)
    return true
  }

  private grow(): void {
    const { length } = this.words
    try {
      this.cover(2 * length * 4)
    } catch (cause) {
      throw new ListMemoryFull('the memory of the sorted lists cannot grow', { cause })
    }
    Atomics.store(this.words, headerWord.bytes, this.bytes.length)
    this.addFree(length, 31 - Math.clz32(length), false)
  }

  /** Returns free byte ranges whose pages the caller must discard before the next allocation. */
  takeUnusedRanges(bytesMax: number): [start: number, end: number][] {
    const ranges: [number, number][] = []
    let bytes = 0
    for (const [block, order] of this.resident) {
      if (bytes >= bytesMax) break
      this.resident.delete(block)
      ranges.push([4 * block, 4 * (block + (1 << order))])
      bytes += 4 << order
    }
    return ranges
  }
}

function orderOf(words: number): number {
  return Math.max(orderMin, 32 - Math.clz32(words - 1))
}

export function blockWords(words: number): number {
  return 1 << orderOf(words)
}

export function wideWords(text: string): number {
  return 1 + ((text.length + 1) >>> 1)
}
