// Returns a node's unused memory to the operating system while the node has few writes: the free segments of
// its object buffer, the free blocks of its lists, and the pages that RocksDB and V8 have freed with `free`.
//
// Invariant: segments are discarded in the node's own thread and between turns, so no put can open one in
// the meantime. A reader that still copies from a free segment sees its new reuse count, and retries.

import { randomFraction } from '../../base/system/entropy.js'
import { discardPages, trimMalloc } from '../../base/system/free-pages.js'
import type { Millis } from '../../base/units.js'
import { guarded } from '../../storage/native-guard.js'
import type { NodeStorage } from '../ports.js'
import { now } from './clock.js'

/** The most bytes that one call discards, which bounds the node's pause. */
const discardedBytesMax = 16 * 1024 * 1024
/** A pause between two bursts of writes must not discard the pages that the next burst needs. */
const thriftyMsMin: Millis = 5_000
/** The mean interval between two trims in a cluster. Each trim serves all of its nodes. */
const trimEveryMs: Millis = 10_000
/** A node trims only after this many writes, or after its object buffer has shrunk. */
const trimWritesMin = 500

export class PageRelease {
  private thriftySince = now()
  private trimDue: Millis
  private trimAtWrites = trimWritesMin

  /** `mayTrim` is false in the application's own thread, because a trim of a large heap would block it. */
  constructor(
    private readonly storage: Pick<NodeStorage, 'memory' | 'lists'>,
    private readonly nodes: number,
    private readonly mayTrim: boolean,
  ) {
    this.trimDue = this.nextTrim()
  }

  /** Call it once a second, with the node's total of writes. */
  release(writes: number): void {
    const { lists } = this.storage
    const { arena, memory } = this.storage.memory
    if (!arena.isThrifty) this.thriftySince = now()
    if (now() < this.thriftySince + thriftyMsMin) return
    const blocks = lists.takeUnusedRanges(discardedBytesMax)
    if (blocks.length > 0) guarded(() => discardPages(lists.memory, blocks))
    const ranges = arena.takeUnusedRanges(discardedBytesMax)
    if (ranges.length > 0) {
      guarded(() => discardPages(memory, ranges))
      this.trimAtWrites = 0
    }
    if (!this.mayTrim || writes < this.trimAtWrites || now() < this.trimDue) return
    this.trimAtWrites = writes + trimWritesMin
    this.trimDue = this.nextTrim()
    guarded(trimMalloc)
  }

  /** Jitter keeps the replicas from pausing together. */
  private nextTrim(): Millis {
    return now() + this.nodes * trimEveryMs * (0.5 + randomFraction())
  }
}
