// Determines what a write means to watchers, by comparing the values that a read of this replica returns
// before and after it.
//
// Invariant: a write is reported as `put` only if the key has a value afterwards, or an `expire` follows.

import type { Millis } from '../../base/units.js'
import type { ReportedChange } from '../../core/protocol/changes-codec.js'
import { byDot, latestOf } from '../../core/versions/merge.js'
import { conflictsOf } from '../../core/versions/mode.js'
import type { Sibling, StoredObject } from '../../core/versions/object.js'
import { isLive, liveSiblings, sameValue } from '../../core/versions/read.js'
import { timestampMillis } from '../../core/versions/timestamp.js'

export interface WriteEffect extends Required<Pick<ReportedChange, 'kind' | 'effect'>> {
  /** True if the written value expired on its way to this replica. */
  readonly hasExpired: boolean
}

/** `isOld` means that a repair or transfer delivered the write. */
export function effectOf(
  before: StoredObject | undefined | 'unknown',
  after: StoredObject,
  wall: Millis,
  isOld: boolean,
): WriteEffect {
  const earlier = before === undefined || before === 'unknown' ? [] : visibleSiblings(before, after)
  const live = liveSiblings(after, wall)
  const isNew = (sibling: Sibling) => !earlier.some((each) => isSameWrite(each, sibling))
  const liveBefore = earlier.filter((each) => isLive(each, wall)).length
  // A short ttl can pass before the put gets its timestamp. Such a put is a delete only if it removes a
  // value.
  const createsKey = before !== 'unknown' && liveBefore === 0
  const wasLive = (sibling: Sibling) =>
    createsKey ? !sibling.deleted : isLive(sibling, timestampMillis(sibling.stamp))
  const hasExpired =
    live.length === 0 && !isOld && after.siblings.some((each) => wasLive(each) && isNew(each))
  const kind = live.length > 0 || hasExpired ? 'put' : 'delete'
  if (before === 'unknown') return { kind, effect: 'unknown', hasExpired }
  const isChanged = hasExpired || live.some(isNew) || live.length !== liveBefore
  return { kind, effect: isChanged ? 'changed' : 'unchanged', hasExpired }
}

/** Once a bucket has become last-write-wins, readers see only the latest of the siblings that it had. */
function visibleSiblings(before: StoredObject, after: StoredObject): readonly Sibling[] {
  return conflictsOf(after) === 'siblings' ? before.siblings : [latestOf(before)]
}

/**
 * The timestamp is ignored, because a new decider raises it when the key is first read. The value is
 * compared, because a merge changes a counter, map or set without changing its dot.
 */
function isSameWrite(a: Sibling, b: Sibling): boolean {
  return byDot(a, b) === 0 && a.expires === b.expires && sameValue(a, b)
}
