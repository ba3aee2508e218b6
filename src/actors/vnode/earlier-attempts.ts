// When a coordinator is unresponsive, the gateway retries the put on another one. This file determines what
// an earlier attempt has done on the new coordinator's replica: the value may be stored, or a later put may
// have replaced it. In both cases nothing is written again. Otherwise the coordinator creates a new version,
// which replaces the versions of earlier attempts.

import type { Put } from '../../core/protocol/write.js'
import { attemptsBefore, coversRetry, isFirstAttempt, isSamePut } from '../../core/versions/attempts.js'
import { latestOf } from '../../core/versions/merge.js'
import type { Context, Sibling, StoredObject, Timestamp } from '../../core/versions/object.js'
import { contextOf } from '../../core/versions/read.js'
import { join } from '../../core/versions/vector.js'
import { contextAfter } from '../../core/versions/write.js'
import type { VnodeTurn } from '../actor.js'

/**
 * Returns the client's context after the put if an earlier attempt has already applied it here, or undefined
 * if this attempt must apply it.
 */
export function contextOfEarlier(
  message: Put,
  local: StoredObject | undefined,
  turn: VnodeTurn,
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

/** Returns the put's context plus its earlier attempts, so the new version supersedes whatever they wrote. */
export function withEarlier({ context, attempt }: Put, time: number): Context | undefined {
  if (attempt === undefined || isFirstAttempt(attempt.number)) return context
  return {
    clock: join(context?.clock ?? [], attemptsBefore(attempt.number, time)),
    stamp: context?.stamp ?? 0,
  }
}

/**
 * Returns the timestamp that the gateway gave the put, if this attempt is late or is a retry. Without this
 * replica's knowledge, another coordinator may have stored the put and a later put may have followed it. A
 * fresh timestamp would resurrect it, or with siblings, make it look like the key's last write.
 */
export function originalTimestamp({ attempt }: Put, turn: VnodeTurn): Timestamp | undefined {
  if (attempt === undefined) return undefined
  const { aloneUntil, number, stamp } = attempt
  return isFirstAttempt(number) && turn.now < aloneUntil ? undefined : stamp
}

/**
 * Whether the stored value was written by another attempt, or by a concurrent write that wins. Every write
 * that preceded the put has a lower timestamp than the one from its gateway.
 */
export function isOvertaken(message: Put, latest: Sibling, turn: VnodeTurn): boolean {
  const stamp = originalTimestamp(message, turn)
  return message.conflicts !== 'siblings' && stamp !== undefined && latest.stamp >= stamp
}

/**
 * Returns the put to queue again if this first attempt may have been hedged. After a pause, the version of
 * the second coordinator is probably in the inbox too, and once that is stored, this attempt writes nothing.
 */
export function requeuedIfLate(message: Put, turn: VnodeTurn): Put | undefined {
  const { attempt } = message
  if (attempt === undefined || attempt.aloneUntil === 0 || turn.now < attempt.aloneUntil) return undefined
  return isFirstAttempt(attempt.number) ? { ...message, attempt: { ...attempt, aloneUntil: 0 } } : undefined
}
