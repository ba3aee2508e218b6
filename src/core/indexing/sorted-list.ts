// A sorted list of index entries, of which only a part needs to be in memory. The list is divided into pieces
// that together cover all possible entries. A loaded piece holds every entry within its bounds. An unloaded
// piece holds only some, and a read that reaches it returns a gap, which the caller fills from the store.
//
//     pieces:   [ loaded ][ unloaded: recent changes ][ loaded, empty ][ unloaded, counts known ]
//
// A loaded, empty piece records that its range has no entries. This avoids repeatedly scanning the store for
// the front of a queue, which consists of deletion markers there.
//
// Invariants: every entry in memory belongs to the list. The counts and `lastEnd` of a piece cover all of its
// entries, whether or not they are in memory.

import { lowerBound } from '../../base/binary-search.js'
import type { Millis } from '../../base/units.js'
import { addCounts, countEntry, type EntryCounts, emptyCounts, type Slots, totalOf } from './counts.js'
import { type Bounds, end, type Page } from './pages.js'

const pieceMax = 512
const never = Number.POSITIVE_INFINITY
/** Estimated heap bytes of an entry without its characters, and of a piece without its entries. */
export const entryBytes = 40
const pieceBytes = 256

export interface IndexEntry {
  readonly entry: string
  /** When the entry expires, or Infinity. */
  readonly ends: Millis
}

/** A part of the list that must be loaded before a read can continue. */
export interface Gap {
  readonly gap: Bounds
}

export interface PageRequest extends Bounds {
  readonly limit: number
  readonly isReverse: boolean
}

export interface Piece {
  /** The piece ends where the next one starts. */
  from: string
  entries: string[]
  ends: Millis[]
  isLoaded: boolean
  /** No entry of the piece expires later than this. */
  lastEnd: Millis
  /** The counts of the piece's entries. Undefined until a count needs them. */
  counts: EntryCounts | undefined
  /** The last read that needed the entries of this piece. */
  usedBy: number
}

export interface UnloadOptions {
  /** True for an entry that has no row yet, and so must stay in memory. */
  readonly isPinned: (entry: string) => boolean
  /** Pieces used by the read with this number, or by a later one, stay loaded. */
  readonly keptFrom: number
  /** Merges unloaded pieces even if later reads then have to load more. */
  readonly isForced: boolean
  readonly wall: Millis
}

export class SortedList {
  readonly pieces: Piece[]
  /** The number of entries in memory. */
  count = 0
  /** The sequence number of the latest read of this list. */
  reads = 0
  /** The slots by which entries are counted. Undefined before the first count. */
  slots: Slots | undefined
  private length = 0

  constructor(isLoaded: boolean) {
    this.pieces = [newPiece('', [], [], isLoaded, never)]
  }

  /** Estimated heap size. */
  get bytes(): number {
    return this.length + this.count * entryBytes + this.pieces.length * pieceBytes
  }

  /** Adds an entry, which must either be new to the list or already be in memory. */
  add(entry: string, ends: Millis): void {
    const at = this.pieceOf(entry)
    const piece = this.pieces[at] as Piece
    const { entries, counts } = piece
    const place = lowerBound(entries, entry)
    if (entries[place] === entry) return
    entries.splice(place, 0, entry)
    piece.ends.splice(place, 0, ends)
    if (ends > piece.lastEnd) piece.lastEnd = ends
    if (counts !== undefined) countEntry(counts, this.slots as Slots, entry, ends, 1)
    this.count++
    this.length += entry.length
    // Entries that arrive in order leave full pieces behind.
    if (entries.length > pieceMax)
      this.split(at, entries[place === pieceMax ? place : pieceMax >>> 1] as string)
  }

  /** Removes an entry, which must belong to the list but need not be in memory. */
  remove(entry: string, ends: Millis): void {
    const { pieces } = this
    const at = this.pieceOf(entry)
    const piece = pieces[at] as Piece
    const { entries, counts } = piece
    if (counts !== undefined) countEntry(counts, this.slots as Slots, entry, ends, -1)
    const place = lowerBound(entries, entry)
    if (entries[place] !== entry) return
    entries.splice(place, 1)
    piece.ends.splice(place, 1)
    this.count--
    this.length -= entry.length
    if (entries.length > 0 || !piece.isLoaded) return
    const next = pieces[at + 1]
    if (pieces[at - 1]?.isLoaded !== true) {
      if (next?.isLoaded !== true) return
      next.from = piece.from
    }
    pieces.splice(at, 1)
  }

  private pieceOf(entry: string): number {
    const { pieces } = this
    let low = 0
    let high = pieces.length - 1
    while (low < high) {
      const middle = (low + high + 1) >>> 1
      if ((pieces[middle] as Piece).from <= entry) low = middle
      else high = middle - 1
    }
    return low
  }

  /** The exclusive upper bound of a piece. */
  endOf(at: number): string {
    return this.pieces[at + 1]?.from ?? end
  }

  /** Makes `from` the start of a piece, and returns the position of that piece. */
  private split(at: number, from: string): number {
    const piece = this.pieces[at] as Piece
    if (from === piece.from) return at
    if (from === end) return at + 1
    const { entries, ends, isLoaded, lastEnd, usedBy } = piece
    const place = lowerBound(entries, from)
    const upper = newPiece(from, entries.splice(place), ends.splice(place), isLoaded, lastEnd)
    upper.usedBy = usedBy
    piece.counts = undefined
    this.pieces.splice(at + 1, 0, upper)
    return at + 1
  }

  // -- reads ----------------------------------------------------------------------------------------------

  /** Returns the first unexpired entries within the bounds, or the last ones if `isReverse` is set. */
  page({ from, to, limit, isReverse }: PageRequest, lengthMax: number, wall: Millis): Page | Gap {
    const found: string[] = []
    const step = isReverse ? -1 : 1
    let length = 0
    this.reads++
    for (let at = this.pieceOf(isReverse ? to : from); from < to; at += step) {
      const piece = this.pieces[at]
      if (piece === undefined || (isReverse ? this.endOf(at) <= from : piece.from >= to)) break
      if (piece.from >= to || piece.lastEnd <= wall) continue
      if (!piece.isLoaded) return this.gapIn(at, isReverse ? '' : from, isReverse ? to : end)
      piece.usedBy = this.reads
      const { entries, ends } = piece
      const first = lowerBound(entries, from)
      const last = lowerBound(entries, to) - 1
      const foundBefore = found.length
      for (let place = isReverse ? last : first; place >= first && place <= last; place += step) {
        if ((ends[place] as Millis) <= wall) continue
        if (found.length === limit || length > lengthMax) return { entries: found, isCut: true }
        const entry = entries[place] as string
        found.push(entry)
        length += entry.length
      }
      // Later reads skip a piece in which everything has expired.
      if (found.length === foundBefore && first <= last) piece.lastEnd = Math.max(...ends)
    }
    return { entries: found, isCut: false }
  }

  /** Returns the gap to load, extended past the read's far bound to avoid a load whenever the bound moves. */
  private gapIn(at: number, from: string, to: string): Gap {
    const first = (this.pieces[at] as Piece).from
    const last = this.endOf(at)
    return { gap: { from: from > first ? from : first, to: to < last ? to : last } }
  }

  /**
   * Counts the entries within the bounds. Returns undefined after computing the counts of `piecesMax` pieces,
   * and the next call continues from there.
   */
  countWithin({ from, to }: Bounds, slots: Slots, piecesMax: number): EntryCounts | Gap | undefined {
    const { pieces } = this
    if (this.slots?.name !== slots.name) for (const piece of pieces) piece.counts = undefined
    this.slots = slots
    this.reads++
    const sum = emptyCounts(slots)
    let computed = 0
    for (let at = this.pieceOf(from); from < to && at < pieces.length; at++) {
      const piece = pieces[at] as Piece
      if (piece.from >= to) break
      const isWithin = piece.from >= from && this.endOf(at) <= to
      if (!piece.isLoaded && !(isWithin && piece.counts !== undefined)) return this.gapIn(at, from, end)
      if (isWithin) {
        if (piece.counts === undefined && computed++ === piecesMax) return undefined
        piece.counts ??= countsOf(piece, slots)
        addCounts(sum, piece.counts)
      } else {
        piece.usedBy = this.reads
        addCounts(sum, countsOf(piece, slots, lowerBound(piece.entries, from), lowerBound(piece.entries, to)))
      }
    }
    return sum
  }

  // -- loading and unloading ------------------------------------------------------------------------------

  /** Loads a gap. `stored` must be sorted, and hold every entry within the bounds that is not in memory. */
  fill({ from, to }: Bounds, stored: readonly IndexEntry[]): void {
    const { pieces } = this
    const first = this.split(this.pieceOf(from), from)
    const last = this.split(this.pieceOf(to), to)
    const entries: string[] = []
    const ends: Millis[] = []
    let next = 0
    const takeStoredBefore = (bound: string) => {
      for (let row = stored[next]; row !== undefined && row.entry <= bound; row = stored[++next]) {
        if (row.entry === bound) continue
        entries.push(row.entry)
        ends.push(row.ends)
        this.count++
        this.length += row.entry.length
      }
    }
    for (const piece of pieces.slice(first, last)) {
      for (const [place, entry] of piece.entries.entries()) {
        takeStoredBefore(entry)
        entries.push(entry)
        ends.push(piece.ends[place] as Millis)
      }
    }
    takeStoredBefore(end)
    const filled: Piece[] = []
    for (let at = 0; at === 0 || at < entries.length; at += pieceMax) {
      const own = entries.slice(at, at + pieceMax)
      filled.push(
        newPiece(at === 0 ? from : (own[0] as string), own, ends.slice(at, at + pieceMax), true, never),
      )
    }
    pieces.splice(first, last - first, ...filled)
  }

  /**
   * Frees the memory of the pieces from position `first` on, until about `entriesMax` entries were visited.
   * Returns the position at which to continue, or 0 at the end of the list.
   */
  unload(first: number, entriesMax: number, how: UnloadOptions): number {
    const { pieces } = this
    let at = first
    for (let visited = 0; at < pieces.length && visited < entriesMax; at++) {
      const piece = pieces[at] as Piece
      visited += 16 + piece.entries.length
      if (piece.isLoaded && piece.usedBy >= how.keptFrom) continue
      this.unloadPiece(piece, how)
      const previous = pieces[at - 1]
      if (previous !== undefined && merge(previous, piece, how)) pieces.splice(at--, 1)
    }
    return at < pieces.length ? at : 0
  }

  private unloadPiece(piece: Piece, { isPinned }: UnloadOptions): void {
    const pinned = piece.entries.map(isPinned)
    if (pinned.length > 0 && !pinned.includes(false)) return
    if (piece.isLoaded) {
      piece.lastEnd = Math.max(...piece.ends)
      if (this.slots !== undefined) piece.counts ??= countsOf(piece, this.slots)
      piece.isLoaded = false
    }
    for (const [place, entry] of piece.entries.entries()) {
      if (pinned[place]) continue
      this.count--
      this.length -= entry.length
    }
    piece.entries = piece.entries.filter((_, place) => pinned[place])
    piece.ends = piece.ends.filter((_, place) => pinned[place])
  }
}

function newPiece(
  from: string,
  entries: string[],
  ends: Millis[],
  isLoaded: boolean,
  lastEnd: Millis,
): Piece {
  return { from, entries, ends, isLoaded, lastEnd, counts: undefined, usedBy: 0 }
}

function countsOf({ entries, ends }: Piece, slots: Slots, first = 0, last = entries.length): EntryCounts {
  const sum = emptyCounts(slots)
  for (let at = first; at < last; at++) countEntry(sum, slots, entries[at] as string, ends[at] as Millis, 1)
  return sum
}

/** Appends one unloaded piece to another, unless a later read would then have to load more than before. */
function merge(lower: Piece, upper: Piece, { isForced, wall }: UnloadOptions): boolean {
  if (lower.isLoaded || upper.isLoaded || lower.entries.length + upper.entries.length > pieceMax) return false
  const lastEnd = Math.max(lower.lastEnd, upper.lastEnd)
  const isSameEnd = lastEnd <= wall || lower.lastEnd === upper.lastEnd
  const canMergeCounts =
    lower.counts === undefined || upper.counts === undefined
      ? lower.counts === upper.counts
      : isForced || totalOf(lower.counts) + totalOf(upper.counts) <= pieceMax
  if (!canMergeCounts || !(isSameEnd || isForced)) return false
  lower.entries.push(...upper.entries)
  lower.ends.push(...upper.ends)
  lower.lastEnd = lastEnd
  if (lower.counts !== undefined) addCounts(lower.counts, upper.counts as EntryCounts)
  return true
}
