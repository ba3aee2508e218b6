// Combines the findings of all clients, and decides which anomalies break the target's guarantees.
//
// Invariant: an eviction explains the disappearance of one key, and never an older or corrupt value.

import type { Millis } from '../../../base/units.js'
import type { Check } from '../report.js'
import type { Guarantees, Observations } from '../targets/connection.js'
import type { Fault, Findings } from './check.js'
import { describeAnomaly, type Tally } from './ledger.js'

interface Circumstances extends Observations {
  /** How far the wall clock was adjusted during the run. */
  readonly wallShiftMs: Millis
}

const wallShiftMsMax: Millis = 3
const examplesMax = 10

export function combineFindings(
  findings: readonly Findings[],
  { consistency, keepsSiblings, clockToleranceMs, evicts }: Guarantees,
  { evictions, wasDegraded, wallShiftMs }: Circumstances,
): Check {
  const sum = (name: keyof Tally) => findings.reduce((total, { tally }) => total + tally[name], 0)
  const allowsStaleReads = consistency === 'eventual' || (consistency === 'quorum' && wasDegraded)
  const faults = findings.flatMap(({ seen, persistent }) => [
    ...persistent,
    ...seen.filter(({ kind }) => kind === 'corrupt' || !allowsStaleReads),
  ])
  // Each key counts once, under the first heading that takes it.
  const taken = new Set<string>()
  const take = (...kinds: Fault['kind'][]) =>
    faults.filter(({ key, kind }) => kinds.includes(kind) && !taken.has(key) && taken.add(key))

  const broken = keepsSiblings ? take('corrupt', 'uncontained') : take('corrupt')
  const outdated = take('older', 'unexpected', 'reappeared')
  const isClockAtFault = clockToleranceMs > 0 && wallShiftMs > wallShiftMsMax
  const reordered = isClockAtFault ? outdated : []
  const missing = take('missing')
  const disappearances = allowsStaleReads ? missing.length : Math.max(missing.length, sum('disappearances'))
  const explained = evicts ? evictions : 0
  const unexplained = missing.splice(0, Math.max(0, disappearances - explained))
  const lost = [...broken, ...(isClockAtFault ? [] : outdated), ...unexplained]
  const unreadable = take('unreadable')
  const uncertain = [...unreadable, ...reordered, ...missing]
  return {
    writes: sum('writes'),
    keys: findings.reduce((total, { keys }) => total + keys, 0),
    crowded: findings.reduce((total, { crowded }) => total + crowded, 0),
    lost: lost.length,
    uncertain: uncertain.length,
    unreadable: unreadable.length,
    overwritten: take('uncontained').length,
    examples: [...lost, ...uncertain].slice(0, examplesMax).map(describeFault),
    evictions: explained,
    disappearances,
    reordered: reordered.length,
    reads: sum('reads'),
    confirmedReads: sum('confirmed'),
    untrackedReads: sum('untracked'),
    corruptReads: sum('corrupt'),
    staleReads: sum('stale') + (explained === 0 ? sum('misses') : 0),
    allowsStaleReads,
  }
}

function describeFault(fault: Fault): string {
  return 'reason' in fault ? `${fault.key} ${fault.reason}` : describeAnomaly(fault.key, fault.kind)
}
