// Computes the end of an encoded object's lifetime, which is when its last value expires or was deleted.
// Caches use it to evict objects without decoding them. The checksum is not verified.

import { float64At } from '../../base/bytes.js'
import type { Millis } from '../../base/units.js'
import { eachSibling, findOnly, isMortalAt } from './encoded-object.js'
import type { Timestamp } from './object.js'
import {
  anyKind,
  deletedFlag,
  dotCounterAt,
  expiresFlag,
  latestKind,
  linesKind,
  mortalFlags,
  stampAt,
} from './object-layout.js'
import { timestampMillis } from './timestamp.js'

const never = Number.POSITIVE_INFINITY

/**
 * Returns when the object's lifetime ends, or Infinity if it never does or the bytes are not an object. A
 * tombstone lasts for `tombstoneGraceMs` after its delete, so that it can block older values that arrive
 * late.
 */
export function endOf(bytes: Uint8Array, start: number, end: number, tombstoneGraceMs: Millis): Millis {
  const kind = bytes[start + 1]
  if (kind === latestKind) return endOfLatest(bytes, start, tombstoneGraceMs)
  if (kind !== anyKind && kind !== linesKind) return never
  // The fast path, which nearly every object takes.
  if (findOnly(bytes, start, end)) return never
  return endOfAny(bytes, start, end, tombstoneGraceMs)
}

/** Handles the common last-write-wins case without allocating a reader. */
function endOfLatest(bytes: Uint8Array, start: number, tombstoneGraceMs: Millis): Millis {
  const flags = bytes[start + 2] as number
  if ((flags & mortalFlags) === 0) return never
  if ((flags & deletedFlag) !== 0)
    return timestampMillis(float64At(bytes, start + stampAt)) + tombstoneGraceMs
  let at = start + dotCounterAt
  while ((bytes[at] as number) >= 0x80) at++
  // Skip the counter's last byte and the time.
  const ends = float64At(bytes, at + 5)
  return Number.isNaN(ends) ? never : ends
}

/** Whether the object has a sibling that outlives its latest one. Equal timestamps count as latest. */
export function hasShadowedValue(bytes: Uint8Array, start: number, end: number): boolean {
  const kind = bytes[start + 1]
  if ((kind !== anyKind && kind !== linesKind) || findOnly(bytes, start, end)) return false
  let latest = -1
  let latestEnds = never
  let last = -never
  eachSibling(bytes, start, end, (flags, _encoding, stamp, expires) => {
    const ends = endOfSibling(bytes, flags, stamp, expires, -never)
    const written = float64At(bytes, stamp)
    if (written > latest || (written === latest && ends < latestEnds)) latestEnds = ends
    latest = Math.max(latest, written)
    last = Math.max(last, ends)
  })
  return latestEnds < last
}

export interface StaggeredExpiries {
  /** The ascending times at which a sibling expires while another one stays live. */
  readonly times: Millis[]
  /** When the last value expires. */
  readonly ends: Millis
  /** The object's greatest timestamp. */
  readonly stamp: Timestamp
}

/** Returns undefined unless one of the object's values expires before another. */
export function staggeredExpiries(
  bytes: Uint8Array,
  start: number,
  end: number,
): StaggeredExpiries | undefined {
  const kind = bytes[start + 1]
  if ((kind !== anyKind && kind !== linesKind) || !isMortalAt(bytes, start, end)) return undefined
  const all: Millis[] = []
  let latest = 0
  const isIntact = eachSibling(bytes, start, end, (flags, _encoding, stamp, expires) => {
    if ((flags & deletedFlag) === 0) all.push(endOfSibling(bytes, flags, stamp, expires, 0))
    latest = Math.max(latest, float64At(bytes, stamp))
  })
  if (!isIntact || all.length < 2) return undefined
  const ends = Math.max(...all)
  const times = all.filter((time) => time < ends).sort((a, b) => a - b)
  return times.length === 0 ? undefined : { times, ends, stamp: latest }
}

/** `stamp` and `expires` are the offsets of those fields. */
function endOfSibling(
  bytes: Uint8Array,
  flags: number,
  stamp: number,
  expires: number,
  graceMs: Millis,
): Millis {
  if ((flags & deletedFlag) !== 0) return timestampMillis(float64At(bytes, stamp)) + graceMs
  return (flags & expiresFlag) === 0 ? never : float64At(bytes, expires)
}

function endOfAny(bytes: Uint8Array, start: number, end: number, tombstoneGraceMs: Millis): Millis {
  let last = -never
  const isIntact = eachSibling(bytes, start, end, (flags, _encoding, stamp, expires) => {
    last = Math.max(last, endOfSibling(bytes, flags, stamp, expires, tombstoneGraceMs))
  })
  return isIntact && !Number.isNaN(last) ? last : never
}
