// When a coordinator is silent, the gateway retries the put on another one. This file tells the new
// coordinator what an earlier attempt has done on its replica: the value may be stored, or a later put may
// have replaced it. In both cases nothing is written again. Otherwise the coordinator creates a new version,
// which replaces the versions of earlier attempts.

import { coordinatorSilentMs, type Put } from '../../core/protocol/write.js'
import { attemptsBefore, coversRetry, isFirstAttempt, isSamePut } from '../../core/versions/attempts.js'
import { latestOf } from '../../core/versions/merge.js'
import type { Context, Sibling, StoredObject, Timestamp } from '../../core/versions/object.js'
import { contextOf } from '../../core/versions/read.js'
import { timestampMillis } from '../../core/versions/timestamp.js'
import { join } from '../../core/versions/vector.js'
import { contextAfter } from '../../core/versions/write.js'
import type { Turn } from '../actor.js'

/** The client's context after the put, when an earlier attempt has done it here; undefined when this attempt must. */
export function contextOfEarlier(
  message: Put,
  local: StoredObject | undefined,
  turn: Turn,
): Context | undefined {
  const { attempt, conflicts, clockEntriesMax } = message
  if (attempt === undefined || local === undefined) return undefined
  if (conflicts === 'last-write-wins')
    return isOvertaken(message, latestOf(local), turn) ? contextOf(local) : undefined
  const { number } = attempt
  if (isFirstAttempt(number)) return undefined
  const context = withEarlier(message, Math.floor(turn.wall / 1000))
  const own = local.siblings.find(({ dot }) => dot.attempt !== undefined && isSamePut(dot.attempt, number))
  if (own !== undefined) return contextAfter(local, context, own.dot, clockEntriesMax)
  return coversRetry(local.clock, number) ? context : undefined
}

/** The context of the put, extended by the earlier attempts: the new version replaces whatever they have stored. */
export function withEarlier({ context, attempt }: Put, time: number): Context | undefined {
  if (attempt === undefined || isFirstAttempt(attempt.number)) return context
  return {
    clock: join(context?.clock ?? [], attemptsBefore(attempt.number, time)),
    stamp: context?.stamp ?? 0,
  }
}

/**
 * The stamp that the gateway gave to a last-write-wins put, for an attempt that is late or not the first. Another coordinator may
 * have stored the put, and a later put may have replaced it, without this replica's knowledge: a new stamp would bring it back.
 * Undefined for any other put.
 */
export function originalStamp({ attempt, conflicts }: Put, turn: Turn): Timestamp | undefined {
  if (attempt === undefined || conflicts === 'siblings') return undefined
  const { begunAt, number, stamp } = attempt
  return isFirstAttempt(number) && turn.now < begunAt + coordinatorSilentMs ? undefined : stamp
}

/** True when the stored value was written after this put had begun. The two were concurrent, and the later one stays. */
function isOvertaken(message: Put, latest: Sibling, turn: Turn): boolean {
  const stamp = originalStamp(message, turn)
  // A stamp in the future means that the clock was set back, not that the write is later.
  return stamp !== undefined && latest.stamp > stamp && timestampMillis(latest.stamp) <= turn.wall
}
