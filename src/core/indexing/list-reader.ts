// Reads the sorted lists of another thread without a message. The node never waits for readers, so a reader
// validates its page afterwards. If that fails, it retries or leaves the read to another replica.
//
//     1. load the lock of the chain, and find the list     atomic; then plain loads, may see garbage
//     2. load the lock of the list                         atomic
//     3. read the page                                     plain loads, may see garbage
//     4. fence, and load both locks again                  if they are even and unchanged, the page is intact
//
// The chain's lock reveals that the list was dropped, or that the node has restarted. The list's own lock
// cannot, because its block may have been reused. storage/buffer/reader.ts explains the fence.
//
// Invariant: a page shows a published list as it was at one instant during the call.

import { createSharedMemory, loadWord, ordersLoads } from '../../base/system/shared-memory.js'
import type { Millis } from '../../base/units.js'
import { type Found, headerWord, headerWords, ListView, listFlag, listWord } from './list-view.js'
import type { Page, PageRequest } from './pages.js'

const triesMax = 4
/** A change holds a lock for about this many loads. A node that holds it longer may be paused or dead. */
const spinsMax = 512
/** The most names whose lists a reader remembers. */
const namesMax = 65_536

export class ListReader extends ListView {
  /** The `listFlag`s of the list at the instant of the last page. */
  flags = 0
  /** The block of each list, or 0 if there is none, while the chain's lock is `chainLock`. */
  private readonly lists = new Map<string, number>()
  private chainLock = 1
  /** A word that only this thread uses, for the fence. */
  private readonly own = ordersLoads
    ? undefined
    : new Int32Array(createSharedMemory('word of one thread', 4), 0, 1)

  /**
   * Whether the node would keep the list without a request from this reader. A range must also turn an
   * automatic list into a permanent one. The result is not validated, and decides only who is asked.
   */
  isKept(name: string, isListing: boolean, now: () => Millis): boolean {
    const list = this.find(name)
    if (list === 0) return false
    if (!isListing && ((this.words[list + listWord.flags] as number) & listFlag.isAutomatic) !== 0)
      return false
    const leaseEnd = this.floatAt(list + listWord.leaseEnd)
    return leaseEnd === Number.POSITIVE_INFINITY || now() < leaseEnd
  }

  /**
   * Returns undefined if the list is missing, is not built, keeps changing, or must load some entries.
   * Returns `expected` itself if the page equals it.
   */
  read(name: string, wanted: PageRequest, wall: Millis, expected?: Page): Page | undefined {
    for (let tries = 0; tries < triesMax; tries++) {
      const list = this.find(name)
      if (list === 0) return undefined
      const lock = this.awaitEven(list + listWord.lock)
      if ((lock & 1) !== 0) return undefined
      this.followGrowth()
      this.flags = this.words[list + listWord.flags] as number
      const found = (this.flags & listFlag.isReady) !== 0 && this.page(list, lock, wanted, wall, this.mark)
      const page = typeof found === 'object' ? this.pageOf(found, wanted, expected) : undefined
      if (this.isUnchanged(list + listWord.lock, lock) && this.isUnchanged(headerWord.lock, this.chainLock))
        return page
    }
    return undefined
  }

  /** Decoding costs more than the search, and more than a comparison in place. */
  private pageOf(found: Found, { isAllOrNothing }: PageRequest, expected: Page | undefined): Page {
    const { positions, isCut } = found
    if (isCut && isAllOrNothing) return { entries: [], isCut }
    const isExpected =
      expected?.isCut === isCut &&
      expected.entries.length === positions.length &&
      expected.entries.every((entry, at) => this.compare(positions[at] as number, entry) === 0)
    return isExpected ? expected : this.decode(found)
  }

  /** The mark is outside the piece, because the piece's block may already belong to something else. */
  private readonly mark = (_at: number, piece: number): void => {
    const at = this.markOf(piece)
    if (this.bytes[at] === 0) this.bytes[at] = 1
  }

  /** Returns the block of a list, or 0. */
  private find(name: string): number {
    const { lists } = this
    const lock = this.awaitEven(headerWord.lock)
    if ((lock & 1) !== 0) return 0
    if (lock !== this.chainLock || lists.size > namesMax) lists.clear()
    this.chainLock = lock
    const known = lists.get(name)
    if (known !== undefined) return known
    this.followGrowth()
    const { words } = this
    let list = words[headerWord.firstList] as number
    while (list >= headerWords && this.compareWide(list + listWord.name, name) !== 0) {
      // A chain that has changed may have a cycle.
      if (Atomics.load(words, headerWord.lock) !== lock) return 0
      list = words[list + listWord.next] as number
    }
    if (!this.isUnchanged(headerWord.lock, lock)) return 0
    lists.set(name, list)
    return list
  }

  private followGrowth(): void {
    const size = this.words[headerWord.bytes] as number
    if (size > this.bytes.length) this.cover(size)
  }

  /** Returns the value of a lock, which is odd only if it has stayed so. */
  private awaitEven(at: number): number {
    let lock = loadWord(this.words, at)
    for (let spins = 0; (lock & 1) !== 0 && spins < spinsMax; spins++) lock = Atomics.load(this.words, at)
    return lock
  }

  private isUnchanged(at: number, lock: number): boolean {
    if (this.own !== undefined) Atomics.store(this.own, 0, 0)
    return Atomics.load(this.words, at) === lock
  }
}
