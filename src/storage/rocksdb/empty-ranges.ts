// Remembers stretches of the store that have no rows. The binding gives RocksDB's iterators no bounds, so a
// walk of an empty range steps over all deletion markers up to the next row, however far away that is. After
// a mass deletion, the walks of many adjacent ranges would each pass the same markers.
//
// Invariant: no row, stored or in flight, lies strictly between the ends of a known gap.

import type { RowKey, Write } from '../store.js'

const gapsMax = 4
/** Greater than every row, whose characters are bytes. */
export const endOfRows: RowKey = '\u0100'

interface Gap {
  /** A write into the gap leaves the part that lies just above this name. */
  readonly anchor: RowKey
  after: RowKey
  before: RowKey
}

/** Resolves to the last row up to a name, or '', and the first row after it, or `endOfRows`. */
export type FindNeighbors = (name: RowKey) => Promise<readonly [RowKey, RowKey]>

export class EmptyRanges {
  private known: Gap[] = []
  private measuring: Gap | undefined
  private inFlight: readonly Write[] = []

  constructor(private readonly findNeighbors: FindNeighbors) {}

  isEmpty(after: RowKey, before: RowKey): boolean {
    return this.known.some((gap) => gap.after <= after && before <= gap.before)
  }

  /** Call it before each batch, and with no writes once the batch is in the store. */
  noteInFlight(writes: readonly Write[]): void {
    this.inFlight = writes
    for (const gap of this.known) exclude(gap, writes)
    if (this.measuring !== undefined) exclude(this.measuring, writes)
  }

  /** Finds the gap around the start of a range that had no rows. */
  async measure(anchor: RowKey): Promise<void> {
    if (this.measuring !== undefined) return
    const gap = { anchor, after: '', before: endOfRows }
    this.measuring = gap
    exclude(gap, this.inFlight)
    try {
      for (const row of await this.findNeighbors(anchor)) narrow(gap, row)
      this.known = [gap, ...this.known].slice(0, gapsMax)
    } catch {
      // A neighbor is unreadable. The walks that need it report that.
    } finally {
      this.measuring = undefined
    }
  }
}

function exclude(gap: Gap, writes: readonly Write[]): void {
  for (const { row, value } of writes) if (value !== undefined) narrow(gap, row)
}

function narrow(gap: Gap, row: RowKey): void {
  if (row >= gap.before || row <= gap.after) return
  if (row > gap.anchor) gap.before = row
  else gap.after = row
}
