// Lines up the pages of the partitions that a node deletes after a ring change. Dozens of vnodes start at the
// same moment. Their pages would otherwise crowd out all other tasks, and land in one huge batch.
//
// Invariant: at most one such page is waiting for a slice or being read.

import type { Journal } from '../commit/journal.js'

/** Reads a page, and then calls `ended`. */
type ReadPage = (ended: () => void) => void

export class CleanupQueue {
  private readonly waiting: ReadPage[] = []
  private isReading = false

  constructor(private readonly journal: Pick<Journal, 'hasDeletionBacklog'>) {}

  /** A partition that has been started goes first, because the next ring change may be waiting for it. */
  add(read: ReadPage, isStarted: boolean): void {
    if (isStarted) this.waiting.unshift(read)
    else this.waiting.push(read)
  }

  /** Called after each turn. Both the end of a page and the end of a batch cause a turn. */
  pump(): void {
    if (this.isReading || this.waiting.length === 0 || this.journal.hasDeletionBacklog) return
    this.isReading = true
    this.waiting.shift()?.(() => {
      this.isReading = false
    })
  }
}
