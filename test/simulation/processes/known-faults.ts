// The faults of the product that the simulation has found, and that are not fixed yet. A seed that fails
// because of the product never changes a check or a guarantee. It gets an entry here instead, which excuses
// only the violations that have the fault's signature.
//
// Invariant: the pinned seed of every entry still shows its fault, so the fix must remove the entry.

import type { Call, History } from './history.js'
import type { Plan } from './plan.js'

/** What a check has reported, and the run in which it did so. */
export interface Evidence {
  /** The calls that the check has named, in its order. */
  readonly calls: readonly Call[]
  /** The violation's text, as the search prints it. */
  readonly text: string
  readonly history: History
  readonly plan: Plan
}

export interface KnownFault {
  /** A sentence that says what the product does wrong. */
  readonly name: string
  readonly seed: number
  /** The checks that the fault breaks. */
  readonly checks: readonly string[]
  /** Whether a violation of one of these checks has the fault's signature. */
  matches(evidence: Evidence): boolean
}

export const knownFaults: readonly KnownFault[] = []

/** The list describes this build, so it excuses nothing if another `build` is tested. */
export function knownFaultsOf(build: string | undefined): readonly KnownFault[] {
  return build === undefined ? knownFaults : []
}
