// The guarantees of a cache with a tier. The tier ends up with each value that nothing has superseded, and no
// change waits for a later one. That the tier keeps no old value follows from the checks of all reads, which
// include those of the other host.

import { getOrInsert } from '../../../../../base/maps.js'
import type { Millis } from '../../../../../base/units.js'
import { declareConditions } from '../../conditions.js'
import { type Call, type Client, type History, nothing } from '../../history.js'
import { precedes } from '../register.js'
import { idOf, type WorkloadContext } from '../workload.js'
import { type CacheFacts, isChange } from './facts.js'
import type { SimulatedTier, TierWrite } from './simulated-tier.js'

const count = declareConditions(
  'a change waited behind a tier',
  'a change passed a slow call of a tier',
  'a tier failed a change',
  'a tier never responded',
  'a write-behind tier received a value',
)

/** A call of a tier that takes this long lets later changes pass. A load waits as long for its write. */
const turnMs: Millis = 1_000
const slackMs: Millis = 100

/** A load reads the tier, writes its value, and may remove that value again. */
export function tierMsOfLoad(tier: SimulatedTier | undefined): Millis {
  return tier === undefined ? 0 : 2 * tier.callMsMax + Math.min(turnMs, tier.callMsMax)
}

/** The tier has an acknowledged value after this time. A buffered one may wait for the previous write. */
export function flushMsMax({ profile, callMsMax }: SimulatedTier): Millis {
  return profile.behindMs === undefined ? 0 : 2 * (profile.behindMs + callMsMax) + slackMs
}

function isSlow({ sentAt, answeredAt }: TierWrite): boolean {
  return answeredAt - sentAt >= turnMs
}

/** Whether `orderOf` has taken the call out of its thread's order. */
export function isUnordered(call: Call): boolean {
  return 'isUnordered' in call
}

/**
 * Returns a function that gives a call as the checks of order must see it. A change gets a client of its own
 * if it is outside the order of its thread's calls: the other host has made it, or a slow call of the tier
 * has let later changes pass.
 */
export function orderOf(history: History, { tier, foreign }: CacheFacts): (call: Call) => Call {
  const slow = tier?.writes.filter(isSlow) ?? []
  const apart = (call: Call) => ({ ...call, client: { ...call.client }, isUnordered: true })
  const seen = new Map<Call, Call>()
  const convert = (call: Call): Call => {
    // A process that is paused or has lost its holder learns of the other host's change later, or never.
    if (foreign.has(call) && history.during(call.startedAt, Number.POSITIVE_INFINITY).length > 0)
      return { ...apart(call), outcome: 'indeterminate' }
    const isPassed = ({ client, key = call.key, sentAt }: TierWrite) =>
      client === call.client && key === call.key && sentAt >= call.startedAt && sentAt <= call.endedAt
    return foreign.has(call) || slow.some(isPassed) ? apart(call) : call
  }
  return (call) =>
    tier !== undefined && isChange(call) ? getOrInsert(seen, call, () => convert(call)) : call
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
    const isDue = read.startedAt >= set.endedAt + flushMsMax(tier)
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
  const isOwnInvalidation =
    /tag-\d+$/.test(other.key) && other.client === set.client && other.outcome === 'ok'
  return precedes(other, set) || (isOwnInvalidation && other.start < set.start)
}

/** A process that is killed loses its buffer. */
function hasFlushed({ thread }: Client, { disturbances }: History): boolean {
  return !disturbances.some(
    ({ kind, client }) => kind === 'kill-client' && client?.thread.process === thread.process,
  )
}

/** Once the tier has stored its value, a `set` must not sit out a write that was sent only after that. */
export function checkTierWaits({ history, space, fail }: WorkloadContext, { tier }: CacheFacts): void {
  if (tier === undefined) return
  const changes = history.calls.filter((call) => call.space === space && isChange(call))
  const sets = new Map(changes.filter(({ writes }) => writes !== nothing).map((call) => [call.writes, call]))
  const byKey = new Map<string | undefined, TierWrite[]>()
  for (const write of tier.writes) {
    if (!Number.isFinite(write.answeredAt)) count(history, 'a tier never responded')
    if (sets.has(write.id)) getOrInsert(byKey, write.key, () => []).push(write)
  }
  for (const writes of byKey.values())
    for (const own of writes) {
      const set = sets.get(own.id) as Call
      if (tier.profile.behindMs !== undefined) {
        count(history, 'a write-behind tier received a value')
        continue
      }
      if (set.error !== undefined && set.error.code === undefined) count(history, 'a tier failed a change')
      const others = writes.filter((other) => other !== own && other.client === own.client)
      const ahead = others.filter(
        ({ sentAt, answeredAt }) => sentAt <= own.sentAt && answeredAt > set.startedAt,
      )
      if (ahead.length > 0 && own.sentAt > set.startedAt) count(history, 'a change waited behind a tier')
      if (ahead.some(({ answeredAt }) => answeredAt > own.sentAt))
        count(history, 'a change passed a slow call of a tier')
      const later = others.find((other) => isSlow(other) && other.sentAt > own.answeredAt)
      if (
        later !== undefined &&
        set.outcome !== 'open' &&
        set.endedAt >= later.answeredAt &&
        history.isCalm(set)
      )
        fail('a change waits for a later one', set, sets.get(later.id) as Call)
    }
}
