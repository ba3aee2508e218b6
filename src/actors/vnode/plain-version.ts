// Creates the version for a put, a delete or a touch (a change of the expiry) of a plain value. operations.ts
// does the same for counters, maps and sets.
//
// Invariant: a new version's timestamp is later than those of all the versions it replaces, and a live
// sibling is replaced only if the writer has seen it or a touch has written it again.

import { expiryTime, type Put } from '../../core/protocol/write.js'
import { discardedSiblings } from '../../core/versions/dead-siblings.js'
import { inLine } from '../../core/versions/lines.js'
import { isLater } from '../../core/versions/merge.js'
import { codecOf, withMode } from '../../core/versions/mode.js'
import {
  type Context,
  createDot,
  type Dot,
  type Sibling,
  type StoredObject,
} from '../../core/versions/object.js'
import {
  contextOf,
  earliestExpiry,
  hasDeadSibling,
  liveSiblings,
  sameValue,
} from '../../core/versions/read.js'
import { timestampSeconds } from '../../core/versions/timestamp.js'
import { contextAfter, nextWriteTimestamp, write } from '../../core/versions/write.js'
import type { VnodeTurn } from '../actor.js'
import type { NewVersion } from './coordinate.js'
import { originalTimestamp, withEarlier } from './earlier-attempts.js'
import { lastWriteDot } from './existed.js'
import type { VnodeState } from './state.js'

const nothing = Buffer.alloc(0)

/** Returns the object with the new value or tombstone, and the client's context after the put. */
export function newVersion(
  state: VnodeState,
  message: Put,
  local: StoredObject | undefined,
  event: Dot,
  turn: VnodeTurn,
): Pick<NewVersion, 'object' | 'context'> {
  const { attempt, clockEntriesMax, conflicts } = message
  const original = originalTimestamp(message, turn)
  // A retry uses the gateway's timestamp, which must lose to any write that replaces the first attempt.
  // A sibling follows that timestamp directly, because it must be later than `issuedAt`.
  const floor = Math.max(state.lastStamp, attempt?.stamp ?? 0)
  const stamp =
    original === undefined
      ? nextWriteTimestamp(local, message.context, floor, turn.wall)
      : nextWriteTimestamp(local, message.context, conflicts === 'siblings' ? original : original - 1, 0)
  state.lastStamp = Math.max(state.lastStamp, stamp)
  const seconds = timestampSeconds(stamp)
  const context = withEarlier(message, seconds)
  let dot: Dot
  if (conflicts === 'siblings') {
    const { actor, counter, line } = inLine(state.lineEnds, event, local, context)
    dot = createDot(actor, counter, line, attempt?.number)
  } else dot = lastWriteDot(message, event, local, expiryTime(message, turn.wall))
  const deleted = message.change === 'delete'
  const expires = message.keepExpiry ? earliestExpiry(local, expiryTime(message, turn.wall)) : message.expires
  const sibling: Sibling = {
    dot,
    stamp,
    expires: deleted ? 0 : expires,
    deleted,
    encoding: withMode(message.encoding, conflicts, message.level === 'memory', message.n),
    value: deleted ? nothing : message.value,
  }
  const discarded = discardedBy(message, local, context, sibling, turn)
  const object = write(local, context, sibling, conflicts, seconds, clockEntriesMax, discarded)
  return { object, context: contextAfter(object, context, dot, clockEntriesMax) }
}

function discardedBy(
  { key, conflicts, attempt }: Put,
  local: StoredObject | undefined,
  context: Context | undefined,
  written: Sibling,
  turn: VnodeTurn,
): readonly Sibling[] | undefined {
  if (conflicts !== 'siblings' || local === undefined || !hasDeadSibling(local, turn.wall)) return undefined
  return discardedSiblings(local, context, written, {
    wall: turn.wall,
    issuedAt: attempt?.stamp ?? written.stamp - 1,
    hasHome: turn.hasHome(key),
    objectBytesMax: turn.objects.objectBytesMax,
  })
}

/**
 * Writes every live value again with the new expiry, oldest first. Identical values become one sibling,
 * because concurrent touches on several hosts would otherwise multiply them.
 */
export function touchedVersion(
  state: VnodeState,
  message: Put,
  local: StoredObject,
  nextDot: (object: StoredObject) => Dot,
  turn: VnodeTurn,
): Pick<NewVersion, 'object' | 'context'> {
  const { context, conflicts, expires, level, n, clockEntriesMax } = message
  const live = liveSiblings(local, expiryTime(message, turn.wall)).toSorted((a, b) =>
    isLater(a, b) ? 1 : -1,
  )
  const distinct = live.filter((sibling) => live.findLast((each) => sameValue(each, sibling)) === sibling)
  const replaced = contextOf(local)
  let object = local
  for (const { value, encoding: old } of distinct) {
    const stamp = nextWriteTimestamp(object, context, state.lastStamp, turn.wall)
    state.lastStamp = stamp
    const encoding = withMode(codecOf(old), conflicts, level === 'memory', n)
    const sibling = { dot: nextDot(object), stamp, expires, deleted: false, encoding, value }
    // Only the first write prunes the clock, because only it knows which versions the touch replaces.
    object =
      object === local
        ? write(local, replaced, sibling, conflicts, timestampSeconds(stamp), clockEntriesMax)
        : write(object, undefined, sibling, conflicts, timestampSeconds(stamp), Number.POSITIVE_INFINITY)
  }
  return { object, context: contextOf(object) }
}
