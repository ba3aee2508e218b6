// The checks that apply to every call: it settles within its documented bound, it fails only with a
// documented code, and it fails only for a reason.

import { isErrorCode } from '../../../dist/base/errors.js'
import type { Millis } from '../../../dist/base/units.js'
import { type Call, type Client, describe, type History } from './history.js'
import type { Plan } from './plan.js'

/** Reports a broken guarantee, with the calls that show it. */
export type Fail = (check: string, ...evidence: readonly (Call | string)[]) => void

export const defaultTimeoutMs: Millis = 5_000
const burstMsMax: Millis = 120_000
/** An update waits for its key, then for room to read, and then for room to write. */
const queuesMax = 3
/** A request completes within a second of its deadline. */
const slackMs: Millis = 1_000
/** A busy thread needs a few more turns of its event loop to notice that the nodes hang. */
const busySlackMs: Millis = 3_000

export function checkCalls(history: History, plan: Plan, fail: Fail): void {
  const successes = new Map<Client, Call[]>()
  for (const call of history.calls)
    if (isServed(call)) successes.getOrInsertComputed(call.client, () => []).push(call)
  for (const call of history.calls) {
    const { error, outcome, client } = call
    if (outcome === 'open') {
      if (!client.thread.isDead) fail('a call never settles', call)
      continue
    }
    const own = successes.get(client) ?? []
    if (isLate(call, history, plan, own)) fail('a call exceeds its bound', call)
    else if (outlastsHang(call, history, own)) fail('a call waits for nodes that hang', call)
    if (error === undefined || call.mayFailWith?.includes(causeOf(error))) continue
    if (!isErrorCode(error.code ?? ''))
      fail('an error has no documented code', describe(call), `${error.stack}`)
    else if (givesUpEarly(call)) fail('a call gives up before its deadline', call, error.message)
    else if (!isExcused(call, history, plan)) fail('a call fails without a reason', call, error.message)
  }
}

/** An update that finds siblings has read them, so its queue has moved. */
function isServed(call: Call): boolean {
  return call.outcome === 'ok' || (isUpdate(call) && call.error?.code === 'too-many-siblings')
}

/** If only the replicas find too many siblings, the put fails as `quorum-lost`, with their details. */
function causeOf({ code, message, details }: NonNullable<Call['error']>): string {
  return details?.['siblings'] === undefined ? (code ?? message) : 'too-many-siblings'
}

/** The default timeout starts again whenever a queue in which the call stands has moved. */
function isLate(call: Call, history: History, plan: Plan, successes: readonly Call[]): boolean {
  const { startedAt, endedAt, pausedMs, extraMs = 0, boundMs = call.timeoutMs ?? plan.options.timeout } = call
  const exceeds = (from: Millis, ms: Millis) =>
    endedAt - from - pausedMs - history.tierMs(call, from) > ms + extraMs + slackMs
  if (boundMs !== undefined) return exceeds(startedAt, boundMs)
  if (!exceeds(startedAt, defaultTimeoutMs)) return false
  return exceeds(lastMove(call, history, successes), defaultTimeoutMs) || exceeds(startedAt, burstMsMax)
}

/**
 * Returns when a call that may have been ahead of this one last succeeded. In each queue, those are the calls
 * that had started when this one left the previous queue. Calls that merely pass it are no progress. Nor are
 * those that fail, but it leaves its key's queue only after them.
 */
function lastMove(call: Call, history: History, successes: readonly Call[]): Millis {
  const others = successes.filter((other) => other.end < call.end && mayShareQueue(call, other))
  const leftKeyAt = history.calls
    .filter((other) => other.client === call.client && other.end < call.end && isAheadInKey(call, other))
    .reduce((last, { endedAt }) => Math.max(last, endedAt), call.startedAt)
  let movedAt = call.startedAt
  for (let queue = 0; queue < queuesMax; queue++) {
    const enteredAt = queue === 0 ? movedAt : Math.max(movedAt, leftKeyAt)
    const ahead = others.filter(({ startedAt }) => startedAt <= enteredAt)
    movedAt = ahead.reduce((last, { endedAt }) => Math.max(last, endedAt), movedAt)
  }
  return movedAt
}

/**
 * A call with a bound instead of a timeout, such as a cache's read, holds up no other. An update that writes
 * nothing may need no node, and then holds up only its key.
 */
function mayShareQueue(call: Call, other: Call): boolean {
  if (other.space !== call.space || (other.boundMs !== undefined && other.timeoutMs === undefined))
    return false
  return other.name !== 'readByUpdate' || isAheadInKey(call, other)
}

function isAheadInKey(call: Call, other: Call): boolean {
  return other.space === call.space && other.key === call.key && other.start < call.start
}

function givesUpEarly({ error, timeoutMs, startedAt, endedAt }: Call): boolean {
  return error?.code === 'deadline' && timeoutMs !== undefined && endedAt - startedAt < timeoutMs - slackMs
}

/** If the nodes hang, calls fail in about five seconds, however busy their thread is. */
function outlastsHang(call: Call, history: History, successes: readonly Call[]): boolean {
  const limitMs = defaultTimeoutMs + (call.extraMs ?? 0) + busySlackMs
  if ((call.boundMs ?? call.timeoutMs) !== undefined || call.endedAt - call.startedAt < limitMs) return false
  const faults = history.during(call.startedAt, call.endedAt)
  if (faults.some(({ kind, client }) => kind === 'pause-client' && client === call.client)) return false
  if (faults.some(({ kind }) => /^(kill-node|kill-holder|hand-over|change-ring)$/.test(kind))) return false
  // Only the queue of the call's own key can move without a node.
  const movedAt = successes
    .filter((other) => other.name === 'readByUpdate' && other.end < call.end && isAheadInKey(call, other))
    .reduce((last, { endedAt }) => Math.max(last, endedAt), call.startedAt)
  return faults.some(({ kind, from, until }) => {
    if (kind !== 'pause-nodes' && kind !== 'pause-holder') return false
    // A pause ends with the process that it has stopped.
    const kill = history.disturbances.find((other) => other.kind === 'kill-holder' && other.from >= from)
    const since = Math.max(from, movedAt)
    return Math.min(until, kill?.from ?? until, call.endedAt) - since - history.tierMs(call, since) > limitMs
  })
}

const isUpdate = ({ name }: Call): boolean => /update/i.test(name)

function sharesQueue(call: Call, other: Call): boolean {
  return other.client === call.client && other.space === call.space && other.key === call.key
}

/** An update gives up its place after a second, or when its client makes another kind of write to the key. */
function mayHaveSteppedAside(call: Call, history: History): boolean {
  const passes = (other: Call) =>
    sharesQueue(call, other) &&
    other.writes !== undefined &&
    !isUpdate(other) &&
    call.start < other.start &&
    other.start < call.end
  return isUpdate(call) && (call.endedAt - call.startedAt > slackMs || history.calls.some(passes))
}

/** Whether the call's own `timeout` ended while an earlier update of its key had yet to succeed. */
function expiresBehindUpdate(call: Call, history: History): boolean {
  const isAhead = (other: Call) =>
    sharesQueue(call, other) && isUpdate(other) && other.start < call.start && call.end < other.end
  const hasExpired = call.timeoutMs !== undefined && call.error?.code === 'expired'
  return hasExpired && history.calls.some((other) => isAhead(other) && other.outcome === 'ok')
}

function isExcused(call: Call, history: History, plan: Plan): boolean {
  const { client, startedAt, endedAt, error } = call
  // `close` waits for the requests in flight, but not for loaders, locks or the next step of a call.
  if (client.leftAt <= endedAt && (call.boundMs !== undefined || client.leftAt <= startedAt)) return true
  // Nor does it wait for an update that has let later writes pass, whose function may be awaiting `close`.
  if (client.leftAt <= endedAt && error?.code === 'closed' && mayHaveSteppedAside(call, history)) return true
  // Nothing promises that a write takes less than the shortest `timeout` of a cluster.
  if (call.timeoutMs !== undefined && call.timeoutMs < slackMs) return true
  // Slow functions can fill any fixed timeout. `isLate` checks that their queue keeps moving.
  if (expiresBehindUpdate(call, history)) return true
  // A key's queue sheds nothing, so steady arrivals explain only conflicts and fixed deadlines.
  const isFixed = (call.boundMs ?? call.timeoutMs ?? plan.options.timeout) !== undefined
  const isShed = !isFixed && error?.code === 'overloaded'
  const faults = history.during(startedAt, endedAt).filter(({ kind }) => !isShed || kind !== 'overload')
  // Another node may take over as decider after a short pause.
  if (error?.code === 'coordinator-lost') return faults.length > 0
  return (
    faults.some(({ isMild }) => !isMild) || faults.filter(({ kind }) => kind !== 'close-client').length > 1
  )
}
