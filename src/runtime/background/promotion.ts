// Promotes the volatile objects and hints of buckets that have become durable: the node stores the same
// versions again without their volatile bit, so that they are logged and flushed. It needs no other node.
//
// Invariant: one pass over the object buffer suffices, because `NodeObjects` promotes every copy that arrives
// later. Progress is not stored. A new incarnation is sent the buckets again, and starts a new pass.

import type { Key, Millis } from '../../base/units.js'
import { modeAt } from '../../core/versions/encoded-object.js'
import type { Journal } from '../commit/journal.js'
import type { NodeObjects } from '../node-objects.js'
import type { NodeStorage } from '../ports.js'

/** The number of index slots that one turn visits. */
const slotsAtOnce = 512

export class Promotion {
  /** The position of the pass in the object buffer's index, or undefined if none is in progress. */
  private cursor: number | undefined
  private readonly waiting: (() => void)[] = []

  constructor(
    private readonly storage: NodeStorage,
    private readonly objects: NodeObjects,
    private readonly journal: Journal,
  ) {}

  /** Replaces the promoted buckets, and starts a pass if one of them is new. */
  setBuckets(names: readonly string[]): void {
    if (names.some((name) => !this.objects.promoted.has(name))) this.moveTo(0)
    this.objects.promoted = new Set(names)
  }

  /** Calls back once no pass is in progress. The journal may have failed. */
  whenDone(done: () => void): void {
    if (this.cursor === undefined) done()
    else this.waiting.push(done)
  }

  /** While the flush is behind, its next commit wakes the node. */
  nextDue(): Millis | undefined {
    return this.cursor === undefined || (this.objects.isFlushBehind && !this.journal.isEnding) ? undefined : 0
  }

  pump(): void {
    if (this.cursor === undefined) return
    if (this.journal.isEnding) return this.moveTo(undefined)
    const found: (readonly [key: Key, hash: number])[] = []
    const next = this.storage.memory.eachEntry(
      ({ bytes, hash, keyAt, valueAt, end }) => {
        if (modeAt(bytes, valueAt, end).volatile)
          found.push([bytes.toString('latin1', keyAt, valueAt) as Key, hash])
      },
      this.cursor,
      slotsAtOnce,
    )
    for (const [key, hash] of found) {
      if (this.objects.isFlushBehind) return
      this.objects.promote(key, hash)
    }
    this.moveTo(next === 0 ? undefined : next)
  }

  private moveTo(cursor: number | undefined): void {
    this.cursor = cursor
    this.storage.memory.avoidsEviction = cursor !== undefined
    if (cursor === undefined) for (const done of this.waiting.splice(0)) done()
  }
}
