// The guarantees of a bucket that is not exact, beyond those of register.ts: siblings, expiry, the `existed`
// of a write, and counts. Each function takes the calls of one key, in the order of their starts.

import type { Millis } from '../../../../dist/base/units.js'
import type { Fail } from '../check-calls.js'
import { type Call, type Disturbance, type History, nothing } from '../history.js'
import type { BucketFacts } from './bucket-calls.js'
import { anyValue, precedes } from './register.js'

export interface SiblingRules {
  mustSee(read: Call, write: Call): boolean
  /** Whether the write has certainly removed the value of the put. */
  removes(write: Call, put: Call): boolean
  mayRemove(write: Call, put: Call): boolean
}

/** A plain put may report a value that was deleted "a moment earlier". */
const momentMs: Millis = 1_000
/** The wall clock has whole milliseconds. */
const expirySlackMs: Millis = 2

export function effectiveWrites(calls: readonly Call[]): Call[] {
  return calls.filter(({ writes, outcome }) => writes !== undefined && outcome !== 'refused')
}

/** A read returns the values that were written and not replaced, and no others. */
export function checkSiblings(calls: readonly Call[], rules: SiblingRules, fail: Fail): void {
  const writes = effectiveWrites(calls)
  const puts = new Map(writes.map((write) => [write.writes, write]))
  puts.delete(nothing)
  const removers = new Map(
    [...puts.values()].map((put) => [
      put,
      writes.filter((write) => write !== put && rules.mayRemove(write, put)),
    ]),
  )
  for (const read of calls) {
    const { found } = read
    if (found === undefined) continue
    const isSeen = (write: Call) =>
      write.outcome === 'ok' && write.end < read.start && rules.mustSee(read, write)
    const removerOf = (put: Call) =>
      removers.get(put)?.find((write) => isSeen(write) && rules.removes(write, put))
    if (found[0] === anyValue) {
      const earlier = [...puts.values()].filter(({ start }) => start < read.end)
      if (earlier.every(removerOf)) fail('a replaced sibling returns', ...earlier.slice(-1), read)
      continue
    }
    if (found.some((id) => id !== nothing && !puts.has(id))) fail('a value was never written', read)
    for (const [put, others] of removers) {
      if (found.includes(put.writes ?? nothing)) {
        const later = removerOf(put)
        if (later !== undefined) fail('a replaced sibling returns', put, later, read)
      } else if (!others.some(({ start }) => start < read.end) && isSeen(put))
        fail('a sibling is lost', put, read)
    }
  }
}

/** Returns the expiries of the puts with a `ttl`, as writes that remove a value but replace nothing. */
export function expiriesOf(calls: readonly Call[], { ttls }: BucketFacts): Call[] {
  return calls.filter((call) => ttls.has(call)).map((put) => ({ ...put, name: 'expiry', writes: nothing }))
}

export function checkExpiry(calls: readonly Call[], { ttls }: BucketFacts, fail: Fail): void {
  for (const put of calls.filter((call) => ttls.has(call) && call.outcome === 'ok')) {
    const expiredAt = put.endedAt + (ttls.get(put) as Millis) + expirySlackMs
    const read = calls.find(
      ({ startedAt, found }) => startedAt > expiredAt && found?.includes(put.writes ?? nothing),
    )
    if (read !== undefined) fail('an expired value is returned', put, read)
  }
}

/** While no node fails, `existed` and `previous` are accurate for writes that are made one after another. */
export function checkReports(calls: readonly Call[], facts: BucketFacts, history: History, fail: Fail): void {
  const writes = effectiveWrites(calls)
  for (const [at, write] of writes.entries()) {
    const [report, last] = [facts.reports.get(write), writes[at - 1]]
    if (report === undefined || !followsLast(writes, at, facts, history)) continue
    const id = last?.writes ?? nothing
    const isPlainPut = write.writes !== nothing && report.previous === undefined
    const mayLag =
      isPlainPut && last !== undefined && id === nothing && write.startedAt < last.endedAt + momentMs
    const isWrong = report.existed !== (id !== nothing) || report.previous?.includes(id) === false
    if (isWrong && !mayLag)
      fail('a write misreports the value before it', ...(last ? [last] : []), write, JSON.stringify(report))
  }
  checkConcurrentDeletes(writes, facts, history, fail)
  checkOvertakenWrites(calls, facts, history, fail)
}

/** Whether the write at this position has certainly found the value of the write before it, if any. */
function followsLast(writes: readonly Call[], at: number, { ttls }: BucketFacts, history: History): boolean {
  const [write, last] = [writes[at] as Call, writes[at - 1]]
  const isSound = (call: Call) => call.outcome === 'ok' && !meetsFailure(call, history)
  if (!isSound(write) || (last && (!isSound(last) || ttls.has(last)))) return false
  return writes.every((other, place) => {
    if (place < at - 1) return precedes(other, last as Call)
    return place === at || (place < at ? precedes(other, write) : precedes(write, other))
  })
}

/**
 * A clear takes effect at one point in the sequence of a key's writes. It explains at most one write that
 * misses the value before it, and it removes neither that write nor a later one.
 */
function checkOvertakenWrites(
  calls: readonly Call[],
  facts: BucketFacts,
  history: History,
  fail: Fail,
): void {
  const isClear = ({ name }: Call) => name === 'clearBucket' || name === 'dropBucket'
  const writes = effectiveWrites(calls).filter((call) => !isClear(call))
  const endOf = ({ outcome, end }: Call) => (outcome === 'ok' ? end : Number.MAX_SAFE_INTEGER)
  const clears = effectiveWrites(calls)
    .filter(isClear)
    .sort((a, b) => endOf(a) - endOf(b))
  const between = (first: Call, second: Call) =>
    clears.filter((clear) => clear.start < second.end && first.start < endOf(clear))
  const placed = new Set<Call>()
  for (const [at, write] of writes.entries()) {
    if (!followsLast(writes, at, facts, history)) continue
    const [report, last] = [facts.reports.get(write), writes[at - 1]]
    const overlapping = last && last.writes !== nothing ? between(last, write) : []
    if (last !== undefined && report !== undefined && overlapping.length > 0) {
      const clear = report.existed ? undefined : overlapping.find((each) => !placed.has(each))
      // The next holder may repeat a clear.
      const mayRepeat = clear && history.during(clear.startedAt, clear.endedAt).some(changesHolder)
      if (clear !== undefined && !mayRepeat) placed.add(clear)
      if (
        clear === undefined &&
        (!report.existed || report.previous?.includes(last.writes as number) === false)
      )
        fail('no order of a clear explains a write', ...overlapping, last, write, JSON.stringify(report))
    }
    if (write.writes === nothing || facts.ttls.has(write)) continue
    const nextStart = writes[at + 1]?.start ?? Number.POSITIVE_INFINITY
    for (const read of calls) {
      const isMiss = read.found?.[0] === nothing && read.client === write.client && history.isCalm(read)
      const removers = isMiss && write.end < read.start && read.end < nextStart ? between(write, read) : []
      if (removers.length > 0 && removers.every((each) => placed.has(each)))
        fail('a write that followed a clear is lost', ...removers, write, read)
    }
  }
}

function changesHolder({ kind }: Disturbance): boolean {
  return /^(hand-over|kill-holder|upgrade)$/.test(kind)
}

/** If several clients delete the same value, at most one of them is told that it existed. */
function checkConcurrentDeletes(
  writes: readonly Call[],
  { reports }: BucketFacts,
  history: History,
  fail: Fail,
): void {
  const puts = writes.filter((write) => write.writes !== nothing)
  const winners = writes.filter(
    (write) => write.writes === nothing && reports.get(write)?.existed && history.isCalm(write),
  )
  const asksForValue = (write: Call) => reports.get(write)?.previous !== undefined
  for (const [at, first] of winners.entries()) {
    const second = winners[at + 1]
    if (second === undefined) continue
    const rivals = writes.filter((write) => write.start < second.end && first.start < write.end)
    const isOutside = (put: Call) =>
      (precedes(put, first) && precedes(put, second)) || (precedes(first, put) && precedes(second, put))
    if (rivals.every((write) => asksForValue(write) === asksForValue(first)) && puts.every(isOutside))
      fail('two deletes report the same value', first, second)
  }
}

function meetsFailure({ startedAt, endedAt }: Call, history: History): boolean {
  return history.during(startedAt, endedAt).some(({ kind, isMild }) => !isMild && !kind.endsWith('-client'))
}
