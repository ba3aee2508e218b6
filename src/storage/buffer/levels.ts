// The sizes (levels) of an object buffer's index. A small index keeps its slots close together, so fewer
// cache lines and pages are loaded. The index starts at the highest level and grows towards level 0. It
// doubles up to half a million home slots, and the last step goes to the full size. A `home` is a slot at
// which a search may start.
//
// An index grows into an unused area. There are two areas, and the levels alternate between them. The second
// area holds only small levels, at most an eighth of the full size.

/** The number of home slots at which doubling stops. */
const smallHomesMax = 1 << 19
const smallHomesMin = 256
/** The maximum load factor, in objects per home slot. Beyond it, searches get too long. */
const fullness = 0.85
/** The last step multiplies the number of home slots by at least this. */
const lastStep = 8

export interface Geometry {
  /** The number of home slots in the full-size index. */
  readonly homes: number
  readonly segments: number
  readonly segmentUnits: number
  readonly segmentUnitsShift: number
  /** The capacity of the pool table (pools.ts). */
  readonly pools: number
  /** The first word of the segment table, which has two words per segment: reuse count and queue. */
  readonly tableWord: number
  /** The first word of the area for even levels, which include the full-size index. */
  readonly indexWord: number
  /** The first word of the area for odd levels. */
  readonly smallWord: number
  readonly arenaUnit: number
  readonly totalBytes: number
}

/** The index at one level. */
export interface IndexShape {
  readonly level: number
  /** homes / 2^32, see `homeOf`. */
  readonly scale: number
  /** The number of objects that the index holds before it grows. */
  readonly objectsMax: number
  /**
   * The number of home slots, plus the extra slots after them for keys that spill over. The last slot stays
   * empty, so that every search terminates.
   */
  readonly slots: number
  /** The first word of the slots. Each slot has a hash and a unit. */
  readonly word: number
  /**
   * The offset of the use counts, which have one byte per slot. They lie after the area's largest level, so a
   * reader that still uses an older level writes to a use count, and never into a slot.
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

/** Returns the number of slots that this level's area needs. */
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
