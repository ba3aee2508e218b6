// Combines the findings of all clients, and decides which anomalies break the target's guarantees.
//
// Invariant: an eviction explains the disappearance of one key, and never an older or corrupt value.

import type { Millis } from '../../../base/units.js'
import type { Check } from '../report.js'
import type { Guarantees, Observations } from '../targets/connection.js'
import type { Fault, Findings } from './check.js'
import { matchEvictions } from './evictions.js'
import { anomalyReasons, type LedgerCounts } from './ledger.js'

interface Circumstances extends Observations {
  /** How far the wall clock was adjusted during the run. */
  readonly wallShiftMs: Millis
}

const wallShiftMsMax: Millis = 3
const examplesMax = 10

export function combineFindings(
  findings: readonly Findings[],
  { consistency, keepsSiblings, clockToleranceMs, evicts, allowsMisses }: Guarantees,
  { evictions, wasDegraded, wallShiftMs, records }: Circumstances,
): Check {
  const sum = (name: keyof LedgerCounts) => findings.reduce((total, { counts }) => total + counts[name], 0)
  const allowsStaleReads = consistency === 'eventual' || (consistency === 'quorum' && wasDegraded)
  const faults = findings.flatMap(({ seen, persistent }) => [
    ...persistent,
    ...seen.filter(({ kind }) => kind === 'corrupt' || kind === 'absent' || !allowsStaleReads),
  ])
  // Each key counts once, under the first heading that takes it.
  const taken = new Set<string>()
  const take = (...kinds: Fault['kind'][]) =>
    faults.filter(({ key, kind }) => kinds.includes(kind) && !taken.has(key) && taken.add(key))

  const broken = keepsSiblings ? take('corrupt', 'uncontained') : take('corrupt')
  const outdated = take('older', 'unexpected', 'reappeared')
  const isClockAtFault = clockToleranceMs > 0 && wallShiftMs > wallShiftMsMax
  const reordered = isClockAtFault ? outdated : []
  const missing = allowsMisses ? [] : take('missing')
  const disappearances = allowsStaleReads ? missing.length : Math.max(missing.length, sum('disappearances'))
  const explained = evicts ? evictions : 0
  const { unexplained, doubtful, evicted } = judgeMissing(
    missing,
    disappearances - explained,
    findings,
    records,
  )
  const lost = [...broken, ...(isClockAtFault ? [] : outdated), ...unexplained]
  const unreadable = take('unreadable')
  const unverifiable = [...doubtful, ...take('absent')]
  const uncertain = [...unreadable, ...unverifiable, ...reordered, ...evicted]
  return {
    writes: sum('writes'),
    keys: findings.reduce((total, { keys }) => total + keys, 0),
    crowded: findings.reduce((total, { crowded }) => total + crowded, 0),
    lost: lost.length,
    uncertain: uncertain.length,
    unreadable: unreadable.length,
    unverifiable: unverifiable.length,
    overwritten: take('uncontained').length,
    examples: [...lost, ...uncertain].slice(0, examplesMax).map(describeFault),
    evictions: explained,
    disappearances,
    reordered: reordered.length,
    reads: sum('reads'),
    confirmedReads: sum('confirmed'),
    untrackedReads: sum('untracked'),
    corruptReads: sum('corrupt'),
    staleReads: sum('stale') + (explained === 0 && doubtful.length === 0 ? sum('misses') : 0),
    allowsStaleReads,
  }
}

/** Divides the missing keys by their cause. `excess` is the number of disappearances beyond all evictions. */
function judgeMissing(
  missing: readonly Fault[],
  excess: number,
  findings: readonly Findings[],
  records: Observations['records'],
) {
  const matched =
    records &&
    matchEvictions(
      findings.flatMap(({ disappearances }) => disappearances),
      records,
    )
  const isCountComplete = !records?.some(({ incidents }) => incidents.some((each) => each.hidesEvictions))
  const unexplained = missing.filter(({ key }) => matched?.lost.has(key))
  // The totals also cover a target without records, and the disappearances that the ledger did not keep.
  const lostMin = isCountComplete && unexplained.length === 0 ? excess : 0
  const doubtful: Fault[] = []
  const evicted: Fault[] = []
  for (const fault of missing.filter(({ key }) => !matched?.lost.has(key))) {
    const doubt = matched?.doubtful.get(fault.key)
    if (unexplained.length < lostMin) unexplained.push(fault)
    else if (doubt === undefined) evicted.push(fault)
    else
      doubtful.push({ key: fault.key, kind: 'missing', reason: `was either evicted or lost, and ${doubt}` })
  }
  return { unexplained, doubtful, evicted }
}

function describeFault(fault: Fault): string {
  return `${fault.key} ${'reason' in fault ? fault.reason : anomalyReasons[fault.kind]}`
}
