// Drops expired objects from an object buffer before any live ones are evicted. These are values past their
// time to live, and tombstones past their grace period. Each full segment is scanned once. The scan records
// when a sixteenth of the segment will have expired, or everything in it that ever will, because only then is
// another scan worth its cost.
//
// Expired objects are dropped only when space is needed, so that an expired value can be distinguished from a
// missing one for as long as possible.
//
// Invariant: unflushed objects are never dropped.

import { assert } from '../../base/assert.js'
import type { Millis } from '../../base/units.js'
import { entryState, entryWord } from './layout.js'
import type { LiveEntries } from './live-entries.js'
import { firstToExpire } from './segment-choice.js'

/** The most segments scanned for one put. Each takes 50 microseconds if much of it has expired. */
const scansMax = 32
/** The delay before rescanning for an object that has expired but is still unflushed. */
const unflushedRetryMs: Millis = 1_000

/**
 * A histogram of the units that will expire, by remaining time, with four bins per doubling. `binEnds` holds
 * the latest expiry in each bin.
 */
const binUnits = new Int32Array(128)
const binEnds = new Float64Array(128)

function binOf(ms: Millis): number {
  const rest = Math.min(ms, 0x7fff_ffff) | 0
  if (rest < 4) return Math.max(0, rest)
  const doublings = 31 - Math.clz32(rest)
  return doublings * 4 + ((rest >>> (doublings - 2)) & 3)
}

/** Scans a full segment or an extent, and records when to rescan. With `drops`, removes expired entries. */
export function scanSegment(entries: LiveEntries, segment: number, drops: boolean): void {
  const { arena, index, words, now } = entries
  const end = arena.endUnit(segment)
  const isExtent = arena.isExtent(segment)
  binUnits.fill(0)
  for (let unit = arena.firstUnit(segment); unit < end && arena.liveIn(segment) > 0;) {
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
    // An extent has one entry.
    unit = isExtent ? end : unit + units
  }
  arena.scanAt[segment] = nextScanAt(arena.segmentUnits >>> 4)
}

/** Returns when `wanted` units will have expired, or all that ever will. */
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
 * Drops expired objects, segment by segment, until `isEnough` returns true. If `pool` is given, only that
 * pool is affected. Returns false if nothing more has expired, or `scansMax` was reached.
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
