// Collects what the checks of one run report, and sets aside the violations of known faults.
//
// Invariant: a known fault never hides another violation of the same check.

import type { Millis } from '../../../dist/base/units.js'
import type { Violation } from '../../../dist/lab/sim/checks.js'
import type { Fail } from './check-calls.js'
import { describe, type History } from './history.js'
import type { KnownFault } from './known-faults.js'
import type { Plan } from './plan.js'

export class Violations {
  /** The first violation of each check that no known fault explains. */
  readonly unexplained: Violation<string>[] = []
  /** The first violation of each known fault, by the fault's name. */
  readonly excused = new Map<string, Violation<string>>()

  constructor(
    private readonly knownFaults: readonly KnownFault[],
    private readonly history: History,
    private readonly plan: Plan,
    private readonly now: () => Millis,
  ) {}

  readonly fail: Fail = (check, ...evidence) => {
    const { history, plan, unexplained, excused } = this
    if (unexplained.some((earlier) => earlier.check === check)) return
    const text = evidence.map((each) => (typeof each === 'string' ? each : describe(each))).join('; ')
    const calls = evidence.filter((each) => typeof each !== 'string')
    const violation = { check, at: Math.min(this.now(), calls.at(-1)?.endedAt ?? this.now()), text }
    const known = this.knownFaults.find(
      (fault) => fault.checks.includes(check) && fault.matches({ calls, text, history, plan }),
    )
    if (known === undefined) unexplained.push(violation)
    else if (!excused.has(known.name)) excused.set(known.name, violation)
  }
}
