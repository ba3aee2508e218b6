// A sorted list of index entries in shared memory, of which only a part needs to be loaded. The list is
// divided into pieces that together cover all possible entries. A loaded piece holds every entry within its
// bounds. An unloaded piece holds only some, and a read that reaches it returns a gap, which the caller fills
// from the store.
//
//     pieces:   [ loaded ][ unloaded: recent changes ][ loaded, empty ][ unloaded, counts known ]
//
// A loaded, empty piece records that its range has no entries. This avoids repeatedly scanning the store for
// the front of a queue, which consists of deletion markers there.
//
// Invariants: every entry in memory belongs to the list. The counts of a piece cover all of its entries,
// whether or not they are in memory. Each public method holds the list's lock over all of its changes, so
// other threads see them together.

import type { Millis } from '../../base/units.js'
import { addCounts, countEntry, type EntryCounts, emptyCounts, type Slots, totalOf } from './counts.js'
import { blockWords, type ListMemory, ListMemoryFull, wideWords } from './list-memory.js'
import { type Draft, type IndexEntry, Piece, type Source } from './list-piece.js'
import { listWord, pieceMax } from './list-view.js'
import { type Bounds, end, type Page, type PageRequest } from './pages.js'

const never = Number.POSITIVE_INFINITY
/** Estimated bytes of an entry without its characters, and of a piece without its entries. */
export const entryBytes = 40
const pieceBytes = 256

/** A part of the list that must be loaded before a read can continue. */
export interface Gap {
  readonly gap: Bounds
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
  readonly pieces: Piece[] = []
  /** The number of entries in memory. */
  count = 0
  /** The sequence number of the latest read of this list. */
  reads = 0
  /** The slots by which entries are counted. Undefined before the first count. */
  slots: Slots | undefined
  /** True after `drop`, or once the memory has run out. The list then ignores changes, and cannot be read. */
  isDropped = false
  private length = 0
  /** The blocks of the list itself and of its directory, or 0. */
  private block = 0
  private directory = 0
  private directoryWords = 0
  private isPublished = false

  /** Other threads find the list by its `name`, once it is published. */
  constructor(
    private readonly memory: ListMemory,
    name: string,
    isLoaded: boolean,
  ) {
    try {
      this.block = memory.allocate(listWord.name + wideWords(name))
    } catch (error) {
      this.dropIfFull(error)
      return
    }
    memory.writeWide(this.block + listWord.name, name)
    const whole = { from: '', sources: [], isLoaded, lastEnd: never, counts: undefined, usedBy: 0 }
    this.locked(() => this.replace(0, 0, [whole]))
  }

  /** Estimated size, including the free room in the pieces. */
  get bytes(): number {
    return this.length + this.count * entryBytes + this.pieces.length * pieceBytes
  }

  /** Shows the list to other threads, with these `listFlag`s. They read it only until `leaseEnd`. */
  publish(flags: number, leaseEnd: Millis): void {
    const { memory, block } = this
    if (this.isDropped) return
    const isSame = memory.words[block + listWord.flags] === flags
    if (this.isPublished && isSame && memory.floatAt(block + listWord.leaseEnd) === leaseEnd) return
    this.locked(() => {
      memory.words[block + listWord.flags] = flags
      memory.setFloat(block + listWord.leaseEnd, leaseEnd)
    })
    if (!this.isPublished) memory.link(block)
    this.isPublished = true
  }

  /** Hides the list from other threads, and frees its memory. */
  drop(): void {
    const { memory } = this
    if (this.isDropped) return
    this.isDropped = true
    if (this.isPublished) memory.unlink(this.block)
    for (const { block } of this.pieces.splice(0)) memory.release(block)
    for (const block of [this.directory, this.block]) if (block !== 0) memory.release(block)
    this.count = 0
    this.length = 0
  }

  private dropIfFull(error: unknown): void {
    if (!(error instanceof ListMemoryFull)) throw error
    this.drop()
  }

  /** A change that fails leaves the lock odd, so that no reader sees a part of it. */
  private locked(change: () => void): void {
    if (this.isDropped) return
    this.memory.lock(this.block + listWord.lock)
    try {
      change()
      this.memory.unlock(this.block + listWord.lock)
    } catch (error) {
      this.dropIfFull(error)
    }
  }

  /** Replaces `count` pieces with new ones, which may take their entries. */
  private replace(first: number, count: number, drafts: readonly Draft[]): void {
    const { memory, pieces } = this
    const isUsed = pieces.slice(first, first + count).some((piece) => piece.takeMark())
    for (const [at, draft] of drafts.entries()) {
      const piece = new Piece(memory, draft)
      pieces.splice(first + at, 0, piece)
      memory.bytes[memory.markOf(piece.block)] ||= Number(isUsed)
      this.count += piece.count
      this.length += piece.length
    }
    for (const piece of pieces.splice(first + drafts.length, count)) {
      memory.release(piece.block)
      this.count -= piece.count
      this.length -= piece.length
    }
    this.writeDirectory(first, count, drafts.length)
  }

  private writeDirectory(first: number, removed: number, added: number): void {
    const { memory, pieces, directory: old } = this
    const { length } = pieces
    const isMoved = length > this.directoryWords || blockWords(4 * length) < this.directoryWords
    if (isMoved) {
      this.directory = memory.allocate(length)
      this.directoryWords = blockWords(length)
      if (old !== 0) memory.release(old)
    }
    const { words } = memory
    const { directory } = this
    if (!isMoved && added !== removed)
      words.copyWithin(old + first + added, old + first + removed, old + length - added + removed)
    for (let at = isMoved ? 0 : first; at < (isMoved ? length : first + added); at++)
      words[directory + at] = (pieces[at] as Piece).block
    words[this.block + listWord.directory] = directory
    words[this.block + listWord.pieces] = length
  }

  // -- changes --------------------------------------------------------------------------------------------

  /**
   * Removes one entry and adds another, in one step. `old` must belong to the list, but need not be in
   * memory. `fresh` must either be new to the list or already be in memory.
   */
  move(old: IndexEntry | undefined, fresh: IndexEntry | undefined): void {
    this.locked(() => {
      if (old !== undefined) this.remove(old)
      if (fresh !== undefined) this.add(fresh)
    })
  }

  private add(added: IndexEntry): void {
    const { entry, ends } = added
    const at = this.pieceOf(entry)
    const piece = this.pieces[at] as Piece
    const place = piece.placeOf(entry)
    if (piece.has(place, entry)) return
    if (piece.counts !== undefined) countEntry(piece.counts, this.slots as Slots, entry, ends, 1)
    if (piece.insert(place, added)) {
      this.count++
      this.length += entry.length
      return
    }
    const sources = (piece.sources() as Source[]).toSpliced(place, 0, added)
    if (sources.length <= pieceMax) return this.replace(at, 1, [piece.draft({ sources })])
    // Entries that arrive in order leave full pieces behind.
    const cut = place === pieceMax ? place : pieceMax >>> 1
    const from = cut === place ? entry : this.memory.textOf(sources[cut] as number)
    this.replace(at, 1, halvesOf(piece, sources, cut, from))
  }

  private remove({ entry, ends }: IndexEntry): void {
    const { pieces } = this
    const at = this.pieceOf(entry)
    const piece = pieces[at] as Piece
    if (piece.counts !== undefined) countEntry(piece.counts, this.slots as Slots, entry, ends, -1)
    const place = piece.placeOf(entry)
    if (!piece.has(place, entry)) return
    piece.delete(place)
    this.count--
    this.length -= entry.length
    const isEmpty = piece.count === 0 && piece.isLoaded
    const next = pieces[at + 1]
    if (isEmpty && pieces[at - 1]?.isLoaded) this.replace(at, 1, [])
    else if (isEmpty && next?.isLoaded) this.replace(at, 2, [next.draft({ from: piece.from })])
    else if (piece.isSparse) this.replace(at, 1, [piece.draft()])
  }

  private pieceOf(entry: string): number {
    return this.memory.pieceOf(this.block, entry)
  }

  /** The exclusive upper bound of a piece. */
  endOf(at: number): string {
    return this.pieces[at + 1]?.from ?? end
  }

  /** Makes `from` the start of a piece, and returns the position of that piece. */
  private split(from: string): number {
    const at = this.pieceOf(from)
    const piece = this.pieces[at] as Piece
    if (from === piece.from) return at
    if (from !== end) this.replace(at, 1, halvesOf(piece, piece.sources(), piece.placeOf(from), from))
    return at + 1
  }

  // -- reads ----------------------------------------------------------------------------------------------

  /** Returns the first unexpired entries within the bounds, or the last ones if `isReverse` is set. */
  page(wanted: PageRequest, wall: Millis): Page | Gap {
    const { memory, block, pieces } = this
    const read = ++this.reads
    const found = memory.page(block, memory.words[block + listWord.lock] as number, wanted, wall, (at) => {
      ;(pieces[at] as Piece).usedBy = read
    })
    if (typeof found !== 'number') return memory.decode(found)
    return wanted.isReverse ? this.gapIn(found, '', wanted.to) : this.gapIn(found, wanted.from, end)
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
        piece.counts ??= countsOf(piece.entries(), slots)
        addCounts(sum, piece.counts)
      } else {
        piece.usedBy = this.reads
        addCounts(sum, countsOf(piece.entries(piece.placeOf(from), piece.placeOf(to)), slots))
      }
    }
    return sum
  }

  // -- loading and unloading ------------------------------------------------------------------------------

  /** Loads a gap. `stored` must be sorted, and hold every entry within the bounds that is not in memory. */
  fill({ from, to }: Bounds, stored: readonly IndexEntry[]): void {
    this.locked(() => {
      const first = this.split(from)
      const last = this.split(to)
      const all: IndexEntry[] = []
      let next = 0
      const takeStoredBefore = (bound: string) => {
        for (let row = stored[next]; row !== undefined && row.entry <= bound; row = stored[++next])
          if (row.entry !== bound) all.push(row)
      }
      for (const known of this.pieces.slice(first, last).flatMap((piece) => piece.entries())) {
        takeStoredBefore(known.entry)
        all.push(known)
      }
      takeStoredBefore(end)
      const drafts: Draft[] = []
      for (let at = 0; at === 0 || at < all.length; at += pieceMax) {
        const sources = all.slice(at, at + pieceMax)
        const start = at === 0 ? from : (all[at] as IndexEntry).entry
        drafts.push({ from: start, sources, isLoaded: true, lastEnd: never, counts: undefined, usedBy: 0 })
      }
      this.replace(first, last - first, drafts)
    })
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
      visited += 16 + piece.count
      if (piece.isLoaded && (piece.takeMark() || piece.usedBy >= how.keptFrom)) continue
      const unloaded = this.unloaded(piece, how)
      if (unloaded !== undefined) this.locked(() => this.replace(at, 1, [unloaded]))
      const [lower, upper] = [pieces[at - 1], pieces[at]]
      const both = lower && upper && merged(lower, upper, how)
      if (both !== undefined) this.locked(() => this.replace(--at, 2, [both]))
    }
    return at < pieces.length ? at : 0
  }

  /** Returns the piece with only its pinned entries, or undefined if that would free nothing. */
  private unloaded(piece: Piece, { isPinned }: UnloadOptions): Draft | undefined {
    const entries = piece.entries()
    const sources = entries.filter(({ entry }) => isPinned(entry))
    if (sources.length === entries.length && (entries.length > 0 || !piece.isLoaded)) return undefined
    const counts = piece.counts ?? (piece.isLoaded && this.slots ? countsOf(entries, this.slots) : undefined)
    return piece.draft({ sources, isLoaded: false, counts })
  }
}

/** Divides these entries of a piece before the one at `cut`. The upper half starts at `from`. */
function halvesOf(piece: Piece, sources: readonly Source[], cut: number, from: string): Draft[] {
  return [
    piece.draft({ sources: sources.slice(0, cut), counts: undefined }),
    piece.draft({ sources: sources.slice(cut), counts: undefined, from }),
  ]
}

function countsOf(entries: readonly IndexEntry[], slots: Slots): EntryCounts {
  const sum = emptyCounts(slots)
  for (const { entry, ends } of entries) countEntry(sum, slots, entry, ends, 1)
  return sum
}

/** Joins two unloaded pieces, unless a later read would then have to load more than before. */
function merged(lower: Piece, upper: Piece, { isForced, wall }: UnloadOptions): Draft | undefined {
  if (lower.isLoaded || upper.isLoaded || lower.count + upper.count > pieceMax) return undefined
  const lastEnd = Math.max(lower.lastEnd, upper.lastEnd)
  const isSameEnd = lastEnd <= wall || lower.lastEnd === upper.lastEnd
  const canMergeCounts =
    lower.counts === undefined || upper.counts === undefined
      ? lower.counts === upper.counts
      : isForced || totalOf(lower.counts) + totalOf(upper.counts) <= pieceMax
  if (!canMergeCounts || !(isSameEnd || isForced)) return undefined
  if (lower.counts !== undefined) addCounts(lower.counts, upper.counts as EntryCounts)
  return lower.draft({ sources: [...lower.sources(), ...upper.sources()], lastEnd })
}
