// Sizes of the index of an object buffer. A small index has its objects close together: fewer cache lines and pages to load. It starts
// at the highest level and grows to level 0, doubling up to half a million homes; the last step goes to the full size.
//
// An index grows into an unused area. There are two areas, and levels alternate between them. The second one holds small levels only,
// at most an eighth of the full size. A `home` is a slot where a search may begin.

/** Homes at which doubling ends. */
const smallHomesMax = 1 << 19
const smallHomesMin = 256
/** Objects for each home, at most. Beyond that, searches get too long. */
const fullness = 0.85
/** The last step multiplies the homes by this, at least. */
const lastStep = 8

export interface Geometry {
  /** Of the full index. */
  readonly homes: number
  readonly segments: number
  readonly segmentUnits: number
  readonly segmentUnitsShift: number
  /** Rows for pools (pools.ts). */
  readonly pools: number
  /** First word of the segment table: two words for each segment, generation and queue. */
  readonly tableWord: number
  /** First word of the area for even levels, the full index included. */
  readonly indexWord: number
  /** First word of the area for odd levels. */
  readonly smallWord: number
  readonly arenaUnit: number
  readonly totalBytes: number
}

/** The index at one level. */
export interface IndexShape {
  readonly level: number
  /** homes / 2^32, see `homeOf`. */
  readonly scale: number
  /** Objects that the index takes before it grows. */
  readonly objectsMax: number
  /**
   * Homes, and extra slots behind them for keys that spill over. The last slot stays empty: it ends every
   * search.
   */
  readonly slots: number
  /** First word of the slots: hash and unit for each. */
  readonly word: number
  /**
   * First of the use counts, one byte for each slot. They lie behind the largest level of the area: a reader
   * that still knows an older level then writes to a use count, and never into a slot.
   */
  readonly usesByte: number
}

function homesAt(homes: number, level: number): number {
  if (level === 0) return homes
  return Math.min(smallHomesMax, Math.floor(homes / lastStep)) >>> (level - 1)
}

function slotsFor(homes: number): number {
  return homes + Math.min(512, Math.max(64, homes >>> 3))
}

/** The level of a new index. */
export function smallestLevel(homes: number): number {
  let level = 0
  while (homesAt(homes, level + 1) >= smallHomesMin) level++
  return level
}

/** Slots that the area of this level needs. */
export function slotsAt(homes: number, level: number): number {
  return slotsFor(homesAt(homes, level))
}

export function shapeOf({ homes, indexWord, smallWord }: Geometry, level: number): IndexShape {
  const own = homesAt(homes, level)
  const largest = level % 2
  const word = largest === 0 ? indexWord : smallWord
  return {
    level,
    scale: own / 0x1_0000_0000,
    objectsMax: Math.floor(own * fullness),
    slots: slotsFor(own),
    word,
    usesByte: (word + slotsAt(homes, largest) * 2) * 4,
  }
}
