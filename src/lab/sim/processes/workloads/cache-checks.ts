// The guarantees of a cache. It never returns a value that was replaced, removed or has expired. The opposite
// faults count too: it loses no entry without a reason, and runs only one loader for a key at a time.

import { getOrInsert } from '../../../../base/maps.js'
import type { Millis } from '../../../../base/units.js'
import { KeyFences } from '../../../../client/cache/store/key-fences.js'
import { type Call, type Disturbance, nothing, recoveryMs } from '../history.js'
import { checkRegister, precedes } from './register.js'
import type { WorkloadContext } from './workload.js'

/** The key under which a `clear` is recorded. */
export const everyKey = '*'

export interface CacheFacts {
  readonly isKept: boolean
  /** Entries of this total size certainly fit. */
  readonly roomBytes: number
  readonly tagOf: (key: string) => string | undefined
  /** The size of each value, by ID. */
  readonly bytes: Map<number, number>
  /** For how long the values with a `ttl` of their own may be served. */
  readonly ttls: Map<number, Millis>
  readonly loads: Map<Call, { readonly caller: Call; readonly fails: boolean; readonly returnedAt: Millis }>
}

export const loaderMsMax: Millis = 400
/** Outside of faults, a call waits for its own loader, for two others, and for little else. */
const calmMsMax: Millis = 3 * loaderMsMax + 1_000
/** The default `ttl`, less its jitter. */
const freshMsMin: Millis = 54_000
const expirySlackMs: Millis = 50
const entryOverheadBytes = 200

export function checkCache(context: WorkloadContext, facts: CacheFacts): void {
  const { history, space, fail } = context
  const byKey = history.byKey(space)
  const removals = (key: string | undefined) =>
    byKey.get(key ?? '')?.filter(({ writes }) => writes === nothing) ?? []
  const clears = removals(everyKey)
  const hasRoom = bytesAtMost(byKey, facts) < facts.roomBytes
  const losses = history.disturbances.filter((each) => mayLoseEntries(each, context, facts, clears))
  const collisionsOf = findCollisions(context)
  for (const [key, own] of byKey) {
    const calls = [...own, ...removals(facts.tagOf(key)), ...clears].sort((a, b) => a.start - b.start)
    checkRegister(calls, { isCache: true, mustSee: () => true }, fail)
    checkExpiry(own, context, facts)
    if (hasRoom) checkRetention([...calls, ...collisionsOf(key)], losses, context, facts)
    checkSingleFlight(calls, context, facts)
    const slow = own.find((call) => isSlow(call) && history.isCalm(call))
    if (slow !== undefined) fail('a read of a cache waits without a reason', slow)
  }
}

/**
 * A change that its node cannot confirm voids the other keys in its slot, as docs/reference/limits.md says.
 * Returns the changes that may have done so to a key, as removals.
 */
function findCollisions({ history, space }: WorkloadContext): (key: string) => Call[] {
  const fences = new KeyFences(space)
  const bySlot = new Map<number, Call[]>()
  for (const call of history.calls)
    if (call.space === space && call.writes !== undefined && !history.isCalm(call))
      getOrInsert(bySlot, fences.slotOf(call.key), () => []).push({
        ...call,
        name: 'delete',
        writes: nothing,
      })
  return (key) => bySlot.get(fences.slotOf(key))?.filter((call) => call.key !== key) ?? []
}

function isSlow({ writes, outcome, startedAt, endedAt }: Call): boolean {
  return writes === undefined && outcome !== 'open' && endedAt - startedAt > calmMsMax
}

/** Only live entries count, so each key counts once, and a key that was only deleted not at all. */
function bytesAtMost(byKey: ReadonlyMap<string, readonly Call[]>, { bytes }: CacheFacts): number {
  const sizeOf = ({ writes }: Call) => (writes ? (bytes.get(writes) ?? 0) + entryOverheadBytes : 0)
  return [...byKey.values()].reduce((sum, calls) => sum + Math.max(...calls.map(sizeOf)), 0)
}

function mayLoseEntries(
  { kind, from, until }: Disturbance,
  { history }: WorkloadContext,
  { isKept }: CacheFacts,
  clears: readonly Call[],
): boolean {
  if (isKept) return false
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

function checkExpiry(calls: readonly Call[], { fail }: WorkloadContext, { ttls }: CacheFacts): void {
  for (const read of calls) {
    const id = read.found?.[0] ?? nothing
    const ttl = ttls.get(id)
    const write = ttl === undefined ? undefined : calls.find(({ writes }) => writes === id)
    if (write?.outcome === 'ok' && read.startedAt > write.endedAt + (ttl ?? 0) + expirySlackMs)
      fail('a cache returns an expired value', write, read)
  }
}

/** Checks the misses outside of faults. Beside a fault, a read may miss, and a `set` may only remove. */
function checkRetention(
  calls: readonly Call[],
  losses: readonly Disturbance[],
  { history, fail }: WorkloadContext,
  { loads, ttls }: CacheFacts,
): void {
  const loadedBy = new Map<Call, number>()
  for (const call of calls) {
    const load = loads.get(call)
    if (load !== undefined && load.caller.found?.[0] === call.writes) loadedBy.set(load.caller, call.start)
  }
  const isSure = (call: Call) => call.outcome === 'ok' && history.isCalm(call)
  const stores = (call: Call) =>
    (loadedBy.has(call) || (call.name === 'set' && !ttls.has(call.writes ?? nothing))) && isSure(call)
  const [stored, removals]: [Call[], Call[]] = [[], []]
  for (const call of calls) {
    if (stores(call)) stored.unshift(call)
    else if (call.writes !== undefined && call.name !== 'load') removals.push(call)
  }
  for (const read of calls) {
    const isMiss = loadedBy.has(read) || (read.found?.[0] === nothing && read.name !== 'peek')
    const write = isMiss ? stored.find(({ end }) => end < read.start) : undefined
    if (write === undefined || !history.isCalm(read) || read.endedAt > write.startedAt + freshMsMin) continue
    const isBefore = (call: Call) =>
      write.name === 'set' ? precedes(call, write) : call.outcome === 'ok' && call.end < write.start
    // A `set` revokes a load before it has stored its own value.
    const rivals =
      write.name === 'set' ? removals : [...removals, ...stored.filter(({ name }) => name === 'set')]
    if (rivals.some((call) => call.start < read.end && !isBefore(call))) continue
    if (losses.some(({ from }) => from > write.startedAt && from < read.endedAt)) continue
    fail('a cache loses an entry without a reason', write, read)
  }
}

/** A write revokes a load, after which another one may start. */
function checkSingleFlight(calls: readonly Call[], context: WorkloadContext, { loads }: CacheFacts): void {
  const writes = calls.filter(({ writes, name }) => writes !== undefined && name !== 'load')
  const all = calls.filter((call) => loads.has(call))
  for (const [at, second] of all.entries()) {
    const first = all[at - 1]
    const load = first && loads.get(first)
    if (first === undefined || load === undefined || load.returnedAt <= second.startedAt) continue
    if (context.history.during(load.caller.startedAt, second.startedAt).length > 0) continue
    const mayRevoke = ({ start, end, outcome }: Call) =>
      start < second.start && (end > load.caller.start || outcome !== 'ok')
    if (!writes.some(mayRevoke)) context.fail('two loaders run for one key', first, second)
  }
}
