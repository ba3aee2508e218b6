// The guarantees of a cache. It never returns a value that was replaced, removed or has expired. The opposite
// faults count too: it loses no entry without a reason, and runs only one loader for a key at a time.

import type { Millis } from '../../../../dist/base/units.js'
import { KeyFences } from '../../../../dist/client/cache/store/key-fences.js'
import { declareConditions } from '../conditions.js'
import { type Call, type Client, type Disturbance, nothing, recoveryMs } from '../history.js'
import { type CacheFacts, isChange, loaderFailure, loaderMsMax } from './cache/facts.js'
import { everyKey } from './cache/key-layout.js'
import { oversizedBytes } from './cache/recorder.js'
import { checkExisted, checkStats, checkUnstored } from './cache/result-checks.js'
import { checkTier, checkTierWaits, isUnordered, tierMsOfLoad, withOtherHost } from './cache/tier-checks.js'
import { checkRegister, precedes } from './register.js'
import type { WorkloadContext } from './workload.js'

const count = declareConditions(
  "a call received the result of another process's loader",
  'a cache served an expired value',
)

/** Outside of faults, a call waits for its own loader, for two others, and for little else. */
const calmMsMax: Millis = 3 * loaderMsMax + 1_000
/** The default `ttl`, less its jitter. */
const freshMsMin: Millis = 54_000
const expirySlackMs: Millis = 50
const firstOpeningMs: Millis = 50
/** Outside of faults, a call has found the load that it waits for within this time. */
const joiningMsMax: Millis = 100
const entryOverheadBytes = 200

export function checkCache(context: WorkloadContext, facts: CacheFacts): void {
  const { history, space, fail } = context
  const byKey = history.byKey(space)
  const removals = (key: string) => byKey.get(key)?.filter(({ writes }) => writes === nothing) ?? []
  const clears = [...byKey.keys()].filter((key) => key.endsWith(everyKey)).flatMap(removals)
  const hasRoom = bytesAtMost(byKey, facts) < facts.roomBytes
  const losses = history.disturbances.filter((each) => mayLoseEntries(each, context, facts, clears))
  const collisionsOf = findCollisions(context, facts)
  const slowMs = calmMsMax + 3 * tierMsOfLoad(facts.tier)
  for (const [key, own] of byKey) {
    const invalidations = facts.layout.groupsOf(key).flatMap(removals)
    const recorded = [...own, ...invalidations].sort((a, b) => a.start - b.start)
    const calls = withOtherHost(recorded, history, facts)
    checkOrder(calls, context, facts)
    checkExpiry(own, context, facts)
    if (hasRoom) checkRetention([...calls, ...collisionsOf(key)], losses, context, facts)
    checkSingleFlight(calls, hasRoom, context, facts)
    checkExisted(calls, context, facts)
    checkUnstored(own, context, facts)
    checkTier(key, calls, context, facts)
    const slow = own.find((call) => isSlow(call, slowMs) && history.isCalm(call))
    if (slow !== undefined) fail('a read of a cache waits without a reason', slow)
  }
  checkTierWaits(context, facts)
  checkStats(context, facts)
}

/** Returns for how long after it has expired a value may be returned by this read. */
function spareMsOf(read: Call, { settings, freshPeeks }: CacheFacts): Millis {
  const { stale = 0, grace = 0 } = settings
  if (freshPeeks.has(read)) return 0
  return /^(get|getMany|has)$/.test(read.name) ? stale : Math.max(stale, grace)
}

/** No read returns a replaced or removed value, nor a stale one as if it were fresh. */
function checkOrder(calls: readonly Call[], { fail }: WorkloadContext, facts: CacheFacts): void {
  const isBuffered = facts.tier?.profile.behindMs !== undefined
  const mustSee = (read: Call, write: Call) =>
    !(isBuffered && read.name === 'readTier' && write.name === 'set')
  checkRegister(calls, { isCache: true, mustSee }, fail)
  if (!calls.some(({ name }) => name === 'markStale')) return
  const strict = calls
    .filter((call) => call.found === undefined || call.name === 'readTier' || spareMsOf(call, facts) === 0)
    .map((call) => (call.name === 'markStale' ? { ...call, name: 'invalidate' } : call))
  checkRegister(strict, { isCache: true, mustSee }, fail)
}

/**
 * A change that its node cannot confirm voids the other keys in its slot, as docs/reference/limits.md says.
 * Returns the changes that may have done so to a key, as removals. A memoized call may have any slot.
 */
function findCollisions(
  { history, space }: WorkloadContext,
  { layout }: CacheFacts,
): (key: string) => Call[] {
  const fences = new KeyFences(space)
  const slotOf = (key: string) => {
    const stored = layout.storedKeyOf(key)
    return stored === undefined ? undefined : fences.slotOf(stored)
  }
  const bySlot = new Map<number | undefined, Call[]>()
  for (const call of history.calls)
    if (call.space === space && call.writes !== undefined && !history.isCalm(call))
      bySlot
        .getOrInsertComputed(slotOf(call.key), () => [])
        .push({ ...call, name: 'delete', writes: nothing })
  return (key) => {
    const slot = slotOf(key)
    const lists = slot === undefined ? [...bySlot.values()] : [bySlot.get(slot), bySlot.get(undefined)]
    return lists.flatMap((calls) => calls?.filter((call) => call.key !== key) ?? [])
  }
}

function isSlow({ writes, outcome, startedAt, endedAt }: Call, msMax: Millis): boolean {
  return writes === undefined && outcome !== 'open' && endedAt - startedAt > msMax
}

/** Only live entries count, so each key counts once, and a key that was only deleted not at all. */
function bytesAtMost(byKey: ReadonlyMap<string, readonly Call[]>, { bytes }: CacheFacts): number {
  const sizeOf = ({ writes }: Call) => (writes ? (bytes.get(writes) ?? 0) + entryOverheadBytes : 0)
  return [...byKey.values()].reduce((sum, calls) => sum + Math.max(...calls.map(sizeOf)), 0)
}

function mayLoseEntries(
  { kind, from, until }: Disturbance,
  { history }: WorkloadContext,
  { settings, tier }: CacheFacts,
  clears: readonly Call[],
): boolean {
  // All entries become stale if no thread was watching the tier, or a kept cache has restarted.
  if (tier !== undefined && /^(kill-holder|hand-over|upgrade|kill-client|close-client)$/.test(kind))
    return true
  if (settings.keep === 'restart') return false
  // The two releases may have different memory layouts.
  if (kind === 'upgrade') return true
  if (kind !== 'kill-holder' && kind !== 'hand-over') return false
  // The memory of the last holder survives only in a process that has mapped it.
  const others = history.during(from, until).filter((each) => each.from !== from)
  const isKeeper = history.clients.some(
    (client) => !client.usesSocket && client.openedAt < from && client.leftAt > until + recoveryMs,
  )
  const isCrash = kind === 'kill-holder'
  return !isKeeper || others.length > 0 || (isCrash && clears.some(({ startedAt }) => startedAt < until))
}

/**
 * The first thread that gives a kept cache a tier marks its entries as stale. If that is a socket client, or
 * one that has yet to learn of the first, the mark can reach the holder after another thread's first write.
 */
function meetsFirstOpening(write: Call, clients: readonly Client[], { settings, tier }: CacheFacts): boolean {
  if (tier === undefined || settings.keep !== 'restart') return false
  const until = Math.min(...clients.map(({ openedAt }) => openedAt)) + firstOpeningMs
  return write.startedAt < until && clients.some(({ usesSocket, openedAt }) => usesSocket && openedAt < until)
}

/** A waiting `delete` may be combined with the one after the thread's next `set`, and shares its result. */
function expiresDuring(set: Call, removal: Call, { ttls }: CacheFacts): boolean {
  const expiresAt = set.startedAt + (ttls.get(set.writes ?? nothing) ?? Number.POSITIVE_INFINITY)
  return (
    set.client === removal.client && set.start > removal.start && removal.endedAt > expiresAt - expirySlackMs
  )
}

/** A socket client's `set` keeps its outdated number if the thread's later invalidation overtakes it. */
function overtakesSet(call: Call, set: Call): boolean {
  if (call.name !== 'markStale' || set.name !== 'set' || call.client !== set.client) return false
  return set.client.usesSocket && set.start < call.start && call.start < set.end
}

/** Other threads do not wait for a paused one, so it removes the loaded value that its tier was storing. */
function interruptsTierWrite({ kind, from, client }: Disturbance, load: Call, { tier }: CacheFacts): boolean {
  if (tier === undefined || kind !== 'pause-client' || client !== load.client) return false
  return from > load.startedAt && from < load.endedAt + tier.callMsMax
}

function checkExpiry(calls: readonly Call[], { history, fail }: WorkloadContext, facts: CacheFacts): void {
  for (const read of calls) {
    const id = read.found?.[0] ?? nothing
    const ttl = read.name === 'readTier' ? undefined : facts.ttls.get(id)
    const write = ttl === undefined ? undefined : calls.find(({ writes }) => writes === id)
    if (write?.outcome !== 'ok') continue
    const expiredMs = read.startedAt - write.endedAt - (ttl ?? 0) - expirySlackMs
    if (expiredMs > spareMsOf(read, facts)) fail('a cache returns an expired value', write, read)
    else if (expiredMs > 0) count(history, 'a cache served an expired value')
  }
}

/**
 * Returns for how long after its expiry a value would have prevented this call's result, or undefined if that
 * result is no miss. `hasLoaded` is true if the call has returned the value of its own loader.
 */
function missOf(call: Call, hasLoaded: boolean, { settings, existed }: CacheFacts): Millis | undefined {
  const { stale = 0, grace = 0 } = settings
  if (/^(peek|readTier|reload|bypass)$/.test(call.name)) return undefined
  if (call.name === 'getOrSet' && call.error?.message === loaderFailure) return Math.max(stale, grace)
  return hasLoaded || call.found?.[0] === nothing || existed.get(call) === false ? stale : undefined
}

/**
 * Checks the misses outside of faults, including a `delete` that reports no value. Beside a fault, a read may
 * miss, and a `set` may only remove.
 */
function checkRetention(
  calls: readonly Call[],
  losses: readonly Disturbance[],
  { history, fail }: WorkloadContext,
  facts: CacheFacts,
): void {
  const { loads, ttls } = facts
  const loadedBy = new Map<Call, boolean>()
  for (const call of calls) {
    const load = loads.get(call)
    if (load !== undefined && load.caller.found?.[0] === call.writes) loadedBy.set(load.caller, load.isStored)
  }
  const isSure = (call: Call) => call.outcome === 'ok' && history.isCalm(call) && !isUnordered(call)
  const stores = (call: Call) => (loadedBy.get(call) || call.name === 'set') && isSure(call)
  const [stored, removals, expiries]: [Call[], Call[], Call[]] = [[], [], []]
  for (const call of calls) {
    const isStored = stores(call)
    if (isStored) stored.unshift(call)
    if ((isStored && ttls.has(call.writes ?? nothing)) || call.name === 'markStale') expiries.push(call)
    else if (!isStored && isChange(call) && call.outcome !== 'refused') removals.push(call)
  }
  for (const read of calls) {
    const spareMs = missOf(read, loadedBy.has(read), facts)
    if (spareMs === undefined || !history.isCalm(read)) continue
    const isDelete = read.name === 'delete'
    const write = stored.find(
      (call) => call.end < read.start || (isDelete && call.name === 'set' && precedes(call, read)),
    )
    if (write === undefined || read.endedAt > write.startedAt + freshMsMin) continue
    const isSet = write.name === 'set'
    const isBefore = (call: Call) =>
      isSet ? precedes(call, write) : call.outcome === 'ok' && call.end < write.start
    const isAfter = (call: Call) =>
      call.start >= read.end || call === read || (isDelete && call.key === read.key && precedes(read, call))
    const rivals = [
      ...removals,
      ...expiries.filter(({ startedAt }) => read.endedAt > startedAt + spareMs - expirySlackMs),
      ...expiries.filter((call) => overtakesSet(call, write)),
      // A `set` revokes a load before it has stored its own value. An invalidated load need not store one.
      ...(isSet ? [] : [...expiries, ...stored.filter(({ name }) => name === 'set')]),
    ]
    if (rivals.some((call) => !isAfter(call) && !isBefore(call))) continue
    if (losses.some(({ from }) => from > write.startedAt && from < read.endedAt)) continue
    if (isDelete && expiries.some((call) => expiresDuring(call, read, facts))) continue
    if (meetsFirstOpening(write, history.clients, facts)) continue
    if (!isSet && history.disturbances.some((each) => interruptsTierWrite(each, write, facts))) continue
    fail(
      isDelete ? 'a delete does not report the value' : 'a cache loses an entry without a reason',
      write,
      read,
    )
  }
}

/**
 * A key has one loader at a time, and a call that waits for a loader receives its result instead of running
 * the next one. A write revokes a load, after which another one may start.
 */
function checkSingleFlight(
  calls: readonly Call[],
  hasRoom: boolean,
  { history, fail }: WorkloadContext,
  { loads, bytes, tier }: CacheFacts,
): void {
  const writes = calls.filter(isChange)
  const all = calls.filter((call) => loads.has(call) && loads.get(call)?.caller.name !== 'bypass')
  for (const [at, first] of all.entries()) {
    const [load, second] = [loads.get(first), all[at + 1]]
    if (
      calls.some(
        ({ found, client, start }) =>
          found?.[0] === first.writes && client !== first.client && start < first.start,
      )
    )
      count(history, "a call received the result of another process's loader")
    if (load === undefined || second === undefined || load.isAborted) continue
    const { caller } = loads.get(second) ?? load
    const overlaps = load.returnedAt > second.startedAt
    // A memoized call first loads its token, also through the tier.
    const joiningMs = joiningMsMax + (caller.name === 'cached' ? tierMsOfLoad(tier) : 0)
    const hasWaited = caller.startedAt < load.returnedAt - joiningMs && caller.end > second.start
    // A value that fits may be evicted before the waiting call has read it.
    const isShared = hasRoom || bytes.get(first.writes ?? nothing) === oversizedBytes
    if (!overlaps && !(hasWaited && isShared && caller.name !== 'reload')) continue
    // A memoized call keeps the token that it has read, and loads with different tokens do not wait. A batch
    // or a reload takes its leases before it calls its loader, so a change may revoke one in between.
    const startsLate = ['cached', 'getOrSetMany', 'reload'].includes(caller.name)
    const hasOlderStart = caller.start < load.caller.start && (!overlaps || startsLate)
    const since = hasOlderStart ? caller : load.caller
    if (history.during(since.startedAt, second.startedAt).length > 0) continue
    const mayRevoke = ({ start, end, outcome }: Call) =>
      start < second.start && (end > since.start || outcome !== 'ok')
    if (writes.some(mayRevoke)) continue
    fail(
      overlaps ? 'two loaders run for one key' : 'a waiting call runs its loader after another',
      first,
      second,
    )
  }
}
