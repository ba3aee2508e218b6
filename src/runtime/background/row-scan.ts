// Reads a range of rows one page at a time, for the background tasks that visit the store. The task decides
// when to read, and whether a page is still valid when it arrives.
//
// Invariant: the position moves only in `advance`, so a page that was discarded is read again.

import { limits } from '../../base/limits.js'
import type { Bounds } from '../../storage/row-keys.js'
import type { Row, RowKey, Store, WalkDone } from '../../storage/store.js'

export class RowScan {
  /** The last row of the previous page, or undefined at the start of a range. */
  private after: RowKey | undefined
  /** Starts small, because rows can be large, and then adapts to fill one page of bytes. */
  private pageRows = 16
  private requested = 0

  constructor(
    private readonly store: Pick<Store, 'walk'>,
    public pageBytes: number = limits.walkBytesMax,
  ) {}

  /** Reads the next page of the range. */
  read({ after, before }: Bounds, rowsMax: number, done: WalkDone): void {
    this.requested = Math.min(this.pageRows, rowsMax)
    this.store.walk(this.after ?? after, before, this.requested, done)
  }

  /** Moves past the page. Returns false if the range has ended, and the scan is then ready for another. */
  advance(page: readonly Row[]): boolean {
    let largest = 0
    for (const { row, value } of page) largest = Math.max(largest, row.length + value.length)
    if (largest > 0) this.pageRows = Math.max(1, Math.floor(this.pageBytes / largest))
    this.after = page.length < this.requested ? undefined : page.at(-1)?.row
    return this.after !== undefined
  }

  /** Abandons the current range. */
  reset(): void {
    this.after = undefined
  }
}
