// The guarantees of a cache with a tier. The tier ends up with each value that nothing has superseded, a key
// has one call at a time, and no change waits for a later one. That the tier keeps no old value follows from
// the checks of all reads, which include those of the other host.

import type { Millis } from '../../../../../dist/base/units.js'
import { declareConditions } from '../../conditions.js'
import type { Call, Client, History, TierCall } from '../../history.js'
import { precedes } from '../register.js'
import { idOf, type WorkloadContext } from '../workload.js'
import type { CacheFacts } from './facts.js'
import { type SimulatedTier, type TierWrite, tierFailure } from './simulated-tier.js'

const count = declareConditions(
  'a change waited behind a tier',
  "a change waited behind another process's call of a tier",
  'a tier failed a change',
  'a tier never responded',
  'a write-behind tier received a value',
)

const slackMs: Millis = 100

/** A load reads the tier, and so does a load for which it has waited. */
export function tierMsOfLoad(tier: SimulatedTier | undefined): Millis {
  return tier === undefined ? 0 : 2 * tier.callMsMax
}

/** The tier has an acknowledged value after this time. A buffered one may wait for the previous write. */
export function flushMsMax({ profile, callMsMax }: SimulatedTier): Millis {
  return profile.behindMs === undefined ? 0 : 2 * (profile.behindMs + callMsMax) + slackMs
}

/** A copy of a change that has a client of its own, so that it is outside the order of its thread's calls. */
type Unordered = Call & { readonly isUnordered: true }

function unordered(call: Call): Unordered {
  return { ...call, client: { ...call.client }, isUnordered: true }
}

export function isUnordered(call: Call): call is Unordered {
  return 'isUnordered' in call
}

/** A change of the other host is not ordered with the calls of the process that has recorded it. */
export function withOtherHost(calls: readonly Call[], history: History, { foreign }: CacheFacts): Call[] {
  return calls.map((call) => {
    if (!foreign.has(call)) return call
    // A process that is paused or has lost its holder learns of the change later, or never.
    const isKnown = history.during(call.startedAt, Number.POSITIVE_INFINITY).length === 0
    return unordered(isKnown ? call : { ...call, outcome: 'indeterminate' })
  })
}

/** `calls` are those of one key, with its invalidations. */
export function checkTier(
  key: string,
  calls: readonly Call[],
  context: WorkloadContext,
  facts: CacheFacts,
): void {
  const { history, fail } = context
  const { tier, layout } = facts
  const stored = layout.storedKeyOf(key)
  if (tier === undefined || stored === undefined) return
  const writes = calls.filter(({ writes, outcome }) => writes !== undefined && outcome !== 'refused')
  const sets = writes.filter((call) => call.name === 'set' && call.outcome === 'ok' && history.isCalm(call))
  const isOnly = (set: Call, until: number) =>
    writes.every((other) => other === set || other.start > until || isEarlier(other, set))
  for (const read of calls) {
    const set = read.name === 'readTier' ? sets.findLast(({ end }) => end < read.start) : undefined
    if (set === undefined || read.found?.[0] === set.writes) continue
    const isDue = read.startedAt >= releasedAt(set, calls, tier) + flushMsMax(tier)
    if (isDue && history.during(set.startedAt, read.startedAt).length === 0 && isOnly(set, read.end))
      fail('a tier loses a value', set, read)
  }
  const last = sets.at(-1)
  const final = idOf(tier.read(stored)?.value)
  if (last === undefined || final === last.writes || !isOnly(last, Number.POSITIVE_INFINITY)) return
  if (tier.profile.behindMs === undefined || hasFlushed(last.client, history))
    fail('a tier loses a value', last, `the tier ends up with [${final}]`)
}

/** An invalidation removes no `set` that its thread has called after it. A `clear` may. */
function isEarlier(other: Call, set: Call): boolean {
  return precedes(other, set) || isOwnInvalidationBefore(other, set)
}

function isOwnInvalidationBefore(other: Call, set: Call): boolean {
  const isInvalidation = /tag-\d+$/.test(other.key) && other.outcome === 'ok'
  return isInvalidation && other.client === set.client && other.start < set.start
}

/** A buffered value is acknowledged at once, but is sent only after its thread's earlier invalidations. */
function releasedAt(set: Call, calls: readonly Call[], { profile }: SimulatedTier): Millis {
  if (profile.behindMs === undefined) return set.endedAt
  const earlier = calls.filter((other) => isOwnInvalidationBefore(other, set))
  return Math.max(set.endedAt, ...earlier.map(({ endedAt }) => endedAt))
}

/** A process that exits without `close` loses its buffer. */
function hasFlushed(client: Client, { calls }: History): boolean {
  return calls.some((call) => call.name === 'close' && call.client === client && call.outcome === 'ok')
}

/** Once the tier has stored its value, a `set` must not sit out a write that was sent only after that. */
export function checkTierWaits({ history, space, fail }: WorkloadContext, { tier }: CacheFacts): void {
  if (tier === undefined) return
  checkOneCall(history, space, fail)
  const sets = new Map<number | undefined, Call>()
  for (const call of history.calls)
    if (call.space === space && call.name === 'set') sets.set(call.writes, call)
  const byKey = new Map<string | undefined, TierWrite[]>()
  for (const write of tier.writes) byKey.getOrInsertComputed(write.key, () => []).push(write)
  for (const own of tier.writes) {
    if (!Number.isFinite(own.answeredAt)) count(history, 'a tier never responded')
    const set = sets.get(own.id)
    if (set === undefined) continue
    if (tier.profile.behindMs !== undefined) {
      count(history, 'a write-behind tier received a value')
      continue
    }
    const others = byKey.get(own.key)?.filter((other) => other !== own) ?? []
    const isOtherSet = ({ id, client }: TierWrite) => sets.has(id) && id !== own.id && client === own.client
    countWaits(history, set, own, others)
    if (!history.isCalm(set)) continue
    const later = others.find((other) => isOtherSet(other) && other.sentAt > own.answeredAt)
    if (later !== undefined && set.outcome !== 'open' && set.endedAt >= later.answeredAt)
      fail('a change waits for a later one', set, sets.get(later.id) as Call)
  }
}

/** Only a thread that has stopped, or has yet to reach the next holder, can be passed by another one. */
function checkOneCall(history: History, space: string, fail: WorkloadContext['fail']): void {
  const byKey = new Map<string, TierCall[]>()
  for (const call of history.tierCalls) {
    const [key] = call.keys ?? []
    if (call.space !== space || key === undefined) continue
    const open = byKey.getOrInsertComputed(key, () => []).filter(({ until }) => until > call.from)
    const passed = open.find(
      ({ client, from }) => client === call.client || history.during(from, call.from).length === 0,
    )
    if (passed !== undefined)
      fail('a key has two calls in its tier', `${key}, sent at ${passed.from} and at ${call.from} ms`)
    byKey.set(key, [...open, call])
  }
}

/** `others` are the other writes of the key. */
function countWaits(history: History, set: Call, own: TierWrite, others: readonly TierWrite[]): void {
  for (const { client, sentAt, answeredAt } of others) {
    if (sentAt > own.sentAt || answeredAt <= set.startedAt || own.sentAt <= set.startedAt) continue
    count(history, 'a change waited behind a tier')
    if (client !== own.client) count(history, "a change waited behind another process's call of a tier")
  }
  if (set.error?.message === tierFailure) count(history, 'a tier failed a change')
}
