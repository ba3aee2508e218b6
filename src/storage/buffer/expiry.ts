// Drops expired objects from an object buffer before live ones are evicted: values past their time to live, and tombstones past their
// grace time. Each full segment is scanned once. It then notes when a sixteenth of it will have expired, or all that ever will: only
// then is another scan worth its cost.
//
// Expired objects go only when room is needed, because an expired value is told from a missing one for as long as possible.
// Invariant: unflushed objects stay.

import { assert } from '../../base/assert.js'
import type { Millis } from '../../base/units.js'
import { entryState, entryWord } from './layout.js'
import type { LiveEntries } from './live-entries.js'
import { firstToExpire } from './segment-choice.js'

/** Segments scanned for one put, at most: 50 microseconds each if much of them has expired. */
const scansMax = 32
/** When to scan again for an object that has expired but is still unflushed. */
const unflushedRetryMs: Millis = 1_000

/**
 * Histogram of the units that will expire, by the time left: four bins for each doubling. `binEnds` has the
 * latest expiry in a bin.
 */
const binUnits = new Int32Array(128)
const binEnds = new Float64Array(128)

function binOf(ms: Millis): number {
  const rest = Math.min(ms, 0x7fff_ffff) | 0
  if (rest < 4) return Math.max(0, rest)
  const doublings = 31 - Math.clz32(rest)
  return doublings * 4 + ((rest >>> (doublings - 2)) & 3)
}

/** Scans a full segment or a run, and notes when to scan it again. `drops`: removes what has expired. */
export function scanSegment(entries: LiveEntries, segment: number, drops: boolean): void {
  const { arena, index, words, now } = entries
  const end = arena.endUnit(segment)
  const isRun = arena.isRun(segment)
  binUnits.fill(0)
  for (let unit = arena.firstUnit(segment); unit < end && arena.liveIn(segment) > 0; ) {
    const units = entries.units(unit)
    assert(unit + units <= end, 'entries follow each other to the end of what is used')
    let expiresAt = entries.endOf(unit)
    if (expiresAt <= now && drops) {
      const slot = index.findUnit(words[unit * 2 + entryWord.hash] as number, unit)
      const isUnflushed = (entries.state(unit) & entryState.unflushed) !== 0
      if (slot >= 0 && !isUnflushed) entries.evict(slot, unit, false)
      expiresAt = slot >= 0 && isUnflushed ? now + unflushedRetryMs : Number.POSITIVE_INFINITY
    }
    if (expiresAt < Number.POSITIVE_INFINITY) {
      const bin = binOf(expiresAt - now)
      binEnds[bin] = binUnits[bin] === 0 ? expiresAt : Math.max(binEnds[bin] as number, expiresAt)
      binUnits[bin] = (binUnits[bin] as number) + units
    }
    // A run has one entry.
    unit = isRun ? end : unit + units
  }
  arena.scanAt[segment] = nextScanAt(arena.segmentUnits >>> 4)
}

/** When `wanted` units will have expired, or all that ever will. */
function nextScanAt(wanted: number): Millis {
  let last = Number.POSITIVE_INFINITY
  for (let bin = 0, units = 0; bin < binUnits.length && units < wanted; bin++) {
    if (binUnits[bin] === 0) continue
    units += binUnits[bin] as number
    last = binEnds[bin] as number
  }
  return last
}

/**
 * Drops expired objects, segment by segment, until `isEnough`: those of one pool, or of all. False: no more have
 * expired, or `scansMax` is reached.
 */
export function dropExpired(
  entries: LiveEntries,
  isEnough: (segment: number) => boolean,
  pool?: number,
): boolean {
  const { arena, now } = entries
  for (let scans = 0; scans < scansMax; scans++) {
    const segment = firstToExpire(arena, pool)
    if (segment < 0 || (arena.scanAt[segment] as number) > now) return false
    scanSegment(entries, segment, true)
    if (isEnough(segment)) return true
  }
  return false
}
