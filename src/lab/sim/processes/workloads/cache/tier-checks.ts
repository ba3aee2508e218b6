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
import { type SimulatedTier, type TierWrite, tierFailure } from './simulated-tier.js'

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

/** A change that later ones have passed may leave its key without a value, whatever the call order. */
export function withPassing(calls: readonly Call[], { tier }: CacheFacts): readonly Call[] {
  const slow = tier?.writes.filter(isSlow) ?? []
  if (slow.length === 0) return calls
  const mayBePassed = (call: Call) =>
    slow.some(
      ({ client, key = call.key, sentAt }) =>
        client === call.client && key === call.key && sentAt >= call.startedAt && sentAt <= call.endedAt,
    )
  return calls.map((call) => (isChange(call) && mayBePassed(call) ? unordered(call) : call))
}

/**
 * A write that the tier answers more than a second after its call may have been passed. Its value can then be
 * read until the cache has removed or replaced it. Returns the calls without those reads.
 */
export function withoutLateReads(
  calls: readonly Call[],
  history: History,
  { tier }: CacheFacts,
): readonly Call[] {
  if (tier === undefined) return calls
  const sources = new Map(calls.filter(({ writes }) => writes).map((call) => [call.writes, call]))
  const answers = new Map(
    tier.writes.filter(({ id }) => sources.has(id)).map((each) => [each.id, each.answeredAt]),
  )
  return calls.filter((read) => {
    const source = sources.get(read.found?.[0])
    const answeredAt = answers.get(source?.writes ?? nothing) ?? 0
    if (source === undefined || answeredAt < source.startedAt + turnMs) return true
    // A later `set` that is in the tier by then writes its value again, instead of a removal.
    const repairs = ({ name, client, start, end }: Call) =>
      name === 'set' && client === source.client && start < source.end && end > read.start
    if (tier.profile.behindMs === undefined) return read.start > source.end && !calls.some(repairs)
    return read.startedAt > answeredAt + flushMsMax(tier) && history.isCalm(read)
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

/** A process that exits without `close` loses its buffer. */
function hasFlushed(client: Client, { calls }: History): boolean {
  return calls.some((call) => call.name === 'close' && call.client === client && call.outcome === 'ok')
}

/** Once the tier has stored its value, a `set` must not sit out a write that was sent only after that. */
export function checkTierWaits({ history, space, fail }: WorkloadContext, { tier }: CacheFacts): void {
  if (tier === undefined) return
  const sets = new Map<number | undefined, Call>()
  for (const call of history.calls)
    if (call.space === space && call.name === 'set') sets.set(call.writes, call)
  const byKey = new Map<string | undefined, TierWrite[]>()
  for (const write of tier.writes) getOrInsert(byKey, write.key, () => []).push(write)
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
    countWaits(history, set, own, others.filter(isOtherSet))
    const meanwhile = others.filter(
      ({ sentAt, answeredAt }) => sentAt < set.endedAt && answeredAt > own.answeredAt,
    )
    // A set may also wait for the repair of its own write, and for a load that is writing to the tier.
    const areOfOtherSets = meanwhile.every(({ id, isVoid }) => sets.has(id) && id !== own.id && !isVoid)
    if (!areOfOtherSets || !history.isCalm(set)) continue
    const later = meanwhile.find(
      (other) => isOtherSet(other) && isSlow(other) && other.sentAt > own.answeredAt,
    )
    if (later !== undefined && set.outcome !== 'open' && set.endedAt >= later.answeredAt)
      fail('a change waits for a later one', set, sets.get(later.id) as Call)
  }
}

/** `others` are the writes of the thread's other sets of that key. */
function countWaits(history: History, set: Call, own: TierWrite, others: readonly TierWrite[]): void {
  const ahead = others.filter(({ sentAt, answeredAt }) => sentAt <= own.sentAt && answeredAt > set.startedAt)
  if (ahead.length > 0 && own.sentAt > set.startedAt) count(history, 'a change waited behind a tier')
  if (ahead.some(({ answeredAt }) => answeredAt > own.sentAt))
    count(history, 'a change passed a slow call of a tier')
  if (set.error?.message === tierFailure) count(history, 'a tier failed a change')
}
