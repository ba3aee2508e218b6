// One piece of a sorted list, in a block of shared memory (list-view.ts). Its slots grow from the start of
// the block, and its entries from the end. A removed entry leaves a hole until the list rewrites the piece.
//
// Invariant: no entry of the piece expires after `lastEnd`, whether or not the entry is in memory.

import { latin1Write } from '../../base/bytes.js'
import type { Millis } from '../../base/units.js'
import type { EntryCounts } from './counts.js'
import { blockWords, type ListMemory, wideWords } from './list-memory.js'
import { pieceMax, pieceWord, textByte } from './list-view.js'

const never = Number.POSITIVE_INFINITY
/** For shorter entries, a loop copies faster than a native call. */
const shortEntry = 32

export interface IndexEntry {
  readonly entry: string
  /** When the entry expires, or Infinity. */
  readonly ends: Millis
}

/** A new entry, or the position of one in the block of another piece. */
export type Source = IndexEntry | number

/** The description of a piece that is yet to be written. */
export interface Draft {
  /** The piece ends where the next one starts. */
  readonly from: string
  readonly sources: readonly Source[]
  readonly isLoaded: boolean
  /** Applies only if the piece is not loaded. */
  readonly lastEnd: Millis
  /** The counts of the piece's entries. Undefined until a count needs them. */
  readonly counts: EntryCounts | undefined
  /** The last read that needed the entries of this piece. */
  readonly usedBy: number
}

export class Piece {
  readonly from: string
  readonly isLoaded: boolean
  readonly block: number
  counts: EntryCounts | undefined
  usedBy: number
  /** The number of entries in memory, and the number of their characters. */
  count = 0
  length = 0
  private readonly size: number
  /** The position of the entry that was written last. */
  private top: number
  /** The words of the block that are neither free nor holes. */
  private usedWords: number

  constructor(
    private readonly memory: ListMemory,
    { from, sources, isLoaded, lastEnd, counts, usedBy }: Draft,
  ) {
    this.from = from
    this.isLoaded = isLoaded
    this.counts = counts
    this.usedBy = usedBy
    this.usedWords = pieceWord.slots + wideWords(from)
    let needed = this.usedWords
    for (const source of sources) needed += 1 + wordsOf(this.headOf(source))
    // The spare room spreads the cost of the next rewrite over many changes.
    this.size = blockWords(needed + (needed >>> 3))
    this.block = memory.allocate(this.size)
    this.top = this.block + this.size - wideWords(from)
    memory.writeWide(this.top, from)
    memory.words[this.block + pieceWord.bound] = this.top
    memory.words[this.block + pieceWord.count] = 0
    memory.words[this.block + pieceWord.isLoaded] = isLoaded ? 1 : 0
    this.lastEnd = isLoaded ? -never : lastEnd
    for (const source of sources) this.insert(this.count, source)
  }

  get lastEnd(): Millis {
    return this.memory.floatAt(this.block + pieceWord.lastEnd)
  }

  private set lastEnd(time: Millis) {
    this.memory.setFloat(this.block + pieceWord.lastEnd, time)
  }

  /** Whether a rewrite would free most of the block. */
  get isSparse(): boolean {
    return this.size > 256 && 4 * this.usedWords < this.size
  }

  private headOf(source: Source): number {
    if (typeof source === 'number') return this.memory.words[source] as number
    return 2 * source.entry.length + (source.ends === never ? 0 : 1)
  }

  private entryAt(place: number): number {
    return this.memory.words[this.block + pieceWord.slots + place] as number
  }

  /** Returns the place of the first entry that is not less than `entry`. */
  placeOf(entry: string): number {
    return this.memory.lowerBound(this.block, entry)
  }

  has(place: number, entry: string): boolean {
    return place < this.count && this.memory.compare(this.entryAt(place), entry) === 0
  }

  /** Returns false if the piece has no room. */
  insert(place: number, source: Source): boolean {
    const { memory, block, count } = this
    const { words, bytes } = memory
    const head = this.headOf(source)
    const size = wordsOf(head)
    const slots = block + pieceWord.slots
    const top = this.top - size
    if (count === pieceMax || top <= slots + count) return false
    if (typeof source === 'number')
      for (let at = 0; at < size; at++) words[top + at] = words[source + at] as number
    else {
      const { entry, ends } = source
      const start = textByte(top, head)
      words[top] = head
      if (ends !== never) memory.setFloat(top + 1, ends)
      if (entry.length >= shortEntry) latin1Write(bytes, entry, start)
      else for (let at = 0; at < entry.length; at++) bytes[start + at] = entry.charCodeAt(at)
    }
    if (place < count) words.copyWithin(slots + place + 1, slots + place, slots + count)
    words[slots + place] = top
    words[block + pieceWord.count] = ++this.count
    this.top = top
    this.length += head >>> 1
    this.usedWords += 1 + size
    const ends = memory.endsOf(top)
    if (ends > this.lastEnd) this.lastEnd = ends
    return true
  }

  delete(place: number): void {
    const { memory, block } = this
    const { words } = memory
    const entry = this.entryAt(place)
    const slots = block + pieceWord.slots
    words.copyWithin(slots + place, slots + place + 1, slots + this.count)
    words[block + pieceWord.count] = --this.count
    this.length -= (words[entry] as number) >>> 1
    this.usedWords -= 1 + wordsOf(words[entry] as number)
    const ends = memory.endsOf(entry)
    if (!this.isLoaded || ends < this.lastEnd) return
    // An exact `lastEnd` lets reads skip a piece in which everything has expired.
    let latest = -never
    for (let at = 0; at < this.count && latest < ends; at++)
      latest = Math.max(latest, memory.endsOf(this.entryAt(at)))
    this.lastEnd = latest
  }

  /** Returns the positions of the entries from `first` to just before `last`. */
  sources(first = 0, last = this.count): number[] {
    const sources: number[] = []
    for (let place = first; place < last; place++) sources.push(this.entryAt(place))
    return sources
  }

  entries(first = 0, last = this.count): IndexEntry[] {
    const { memory } = this
    return this.sources(first, last).map((at) => ({ entry: memory.textOf(at), ends: memory.endsOf(at) }))
  }

  /** Returns whether another thread has read the piece since the last call. */
  takeMark(): boolean {
    const { bytes } = this.memory
    const mark = this.memory.markOf(this.block)
    if (bytes[mark] === 0) return false
    bytes[mark] = 0
    return true
  }

  /** Describes a piece like this one, with these changes. */
  draft(changes: Partial<Draft> = {}): Draft {
    const { from, isLoaded, lastEnd, counts, usedBy } = this
    return { from, isLoaded, lastEnd, counts, usedBy, ...changes, sources: changes.sources ?? this.sources() }
  }
}

/** Returns the size of an entry, given its first word. */
function wordsOf(head: number): number {
  return 1 + 2 * (head & 1) + (((head >>> 1) + 3) >>> 2)
}
