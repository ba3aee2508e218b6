// Chooses the dead siblings (tombstones and expired values) that a write discards although its writer has not
// seen them. Otherwise, a key that is reused without a context would collect them until it reached a limit.
//
// Invariant: the new clock still covers each discarded sibling and everything that it replaced (write.ts), so
// no deleted value can return.

import { limits } from '../../base/limits.js'
import type { Incarnation, Millis } from '../../base/units.js'
import type { Context, Sibling, StoredObject, Timestamp } from './object.js'
import { isLive } from './read.js'
import { seen } from './vector.js'

/** An entry of the home has room for this many siblings of the largest size that their bucket accepts. */
export const siblingsWithRoom = 4
/** With more siblings than that, expired values are retained only in an object up to this size. */
const crowdedBytesMax = 32 * 1024
/** An upper bound for an encoded clock entry, and for an encoded sibling without its value. */
const overheadBytes = 64

export interface DiscardRules {
  readonly wall: Millis
  /**
   * A timestamp below those of all attempts at the put. Later siblings are kept, because the attempts at two
   * concurrent deletes could otherwise discard each other, and merge into an object without siblings.
   */
  readonly issuedAt: Timestamp
  /** Whether other hosts have copies of the key. An expired value may still be live by their clocks. */
  readonly hasHome: boolean
  readonly objectBytesMax: number
}

/** Returns the dead siblings of `local` that the write of `written` discards. */
export function discardedSiblings(
  local: StoredObject,
  context: Context | undefined,
  written: Sibling,
  rules: DiscardRules,
): readonly Sibling[] {
  const clock = context?.clock ?? []
  const unseen = local.siblings.filter(({ dot, type }) => type === undefined && !seen(clock, dot))
  const dead = unseen.filter((each) => !isLive(each, rules.wall) && each.stamp <= rules.issuedAt)
  if (!rules.hasHome) return dead
  const kept = [written, ...unseen.filter((each) => !dead.includes(each))]
  let bytes = (local.clock.length + clock.length + dead.length + 2) * overheadBytes
  for (const sibling of kept) bytes += bytesOf(sibling)
  // The value that expired last is the most likely to be live on another host.
  for (const sibling of dead.toSorted((a, b) => b.expires - a.expires)) {
    if (isCertainlyDead(sibling, written.dot.actor)) continue
    if (!hasRoom(kept.length + 1, bytes + bytesOf(sibling), rules)) continue
    kept.push(sibling)
    bytes += bytesOf(sibling)
  }
  return dead.filter((each) => !kept.includes(each))
}

/** A value that this coordinator wrote has expired by the same clock that set its expiry. */
function isCertainlyDead({ deleted, dot }: Sibling, coordinator: Incarnation): boolean {
  return deleted || dot.actor === coordinator
}

function hasRoom(siblings: number, bytes: number, { objectBytesMax }: DiscardRules): boolean {
  if (siblings > limits.siblingsMax || bytes > objectBytesMax) return false
  return siblings <= siblingsWithRoom || bytes <= crowdedBytesMax
}

function bytesOf({ value }: Sibling): number {
  return value.length + overheadBytes
}
