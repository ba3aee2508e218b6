// Checks the results of a cache other than its hits and misses: whether `delete` and `has` report a value
// that cannot exist, who receives a value that is not to be stored, and the statistics.

import type { Millis } from '../../../../../dist/base/units.js'
import { type Call, nothing } from '../../history.js'
import { precedes } from '../register.js'
import type { WorkloadContext } from '../workload.js'
import type { CacheFacts } from './facts.js'

/** The statistics of a socket client reach the other threads within this time. */
const statsLagMs: Millis = 2_000
/** A load that has returned has passed its result to all waiting calls within this time. */
const sharingMsMax: Millis = 250

/**
 * `calls` are those of one key, with its invalidations. The opposite fault, a value that is not reported,
 * counts as a lost entry.
 */
export function checkExisted(
  calls: readonly Call[],
  { history, fail }: WorkloadContext,
  facts: CacheFacts,
): void {
  const values = calls.filter(({ writes, outcome }) => writes && outcome !== 'refused').reverse()
  const removals = calls.filter(({ writes, name }) => writes === nothing && name !== 'markStale').reverse()
  for (const call of calls) {
    if (facts.existed.get(call) !== true || !history.isCalm(call)) continue
    const isDelete = call.name === 'delete'
    // An invalidated entry takes space until it expires, and earlier releases let a `delete` report it.
    const before = removals.filter((removal) =>
      isDelete
        ? removal.name === 'delete' && removal !== call && precedes(removal, call) && history.isCalm(removal)
        : removal.outcome === 'ok' && removal.end < call.start,
    )
    const mayExist = (value: Call) =>
      value.start < call.end &&
      !(isDelete && precedes(call, value)) &&
      !before.some((removal) => precedes(value, removal))
    if (!values.some(mayExist))
      fail('a cache reports a value that it cannot have', ...before.slice(0, 1), call)
  }
}

/** A value that bypasses the cache goes to its caller, and one with `store: false` to the waiting calls. */
export function checkUnstored(
  calls: readonly Call[],
  { history, fail }: WorkloadContext,
  { loads }: CacheFacts,
): void {
  for (const call of calls) {
    const load = loads.get(call)
    if (load === undefined || load.isStored) continue
    const { caller, returnedAt } = load
    const mayReceive = (read: Call) =>
      caller.name === 'bypass'
        ? read === caller
        : /^(getOrSet|reload)/.test(read.name) &&
          (read.startedAt < returnedAt + sharingMsMax || !history.isCalm(read))
    const read = calls.find((each) => each.found?.[0] === call.writes && !mayReceive(each))
    if (read !== undefined) fail('a cache stores a value that is not to be stored', call, read)
  }
}

/** The statistics count no call twice. Until the first fault, they also count every call. */
export function checkStats({ history, space, fail }: WorkloadContext, facts: CacheFacts): void {
  const own = history.calls.filter((call) => call.space === space)
  const reads = own.filter(({ name }) => /^(get|cached|reload|bypass)/.test(name))
  const loads = own.filter(({ name }) => name === 'load')
  for (const [call, stats] of facts.stats) {
    const counted = stats.hits + stats.staleHits + stats.misses + stats.joined
    const started = (calls: readonly Call[]) => calls.filter(({ start }) => start < call.end).length
    const isSettled = ({ outcome, endedAt }: Call) =>
      outcome === 'ok' && endedAt < call.startedAt - statsLagMs
    const countedMin = history.during(0, call.endedAt).length > 0 ? 0 : reads.filter(isSettled).length
    if (counted > started(reads) || counted < countedMin)
      fail('the statistics miscount the reads', `${counted} of ${countedMin} to ${started(reads)}`, call)
    if (stats.loadTimeouts > stats.loadFailures || stats.loadFailures > stats.loads)
      fail('the statistics miscount the loads', JSON.stringify(stats), call)
    // A load also counts if it fails while it reads the tier.
    if (facts.tier === undefined && stats.loads > started(loads))
      fail('the statistics miscount the loads', `${stats.loads} of ${started(loads)}`, call)
  }
}
