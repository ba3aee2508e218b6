// The faults of the product that the simulation has found, and that are not fixed yet. A seed that fails
// because of the product never changes a check or a guarantee. It gets an entry here instead, which excuses
// only the violations that have the fault's signature.
//
// Invariant: the pinned seed of every entry still shows its fault, so the fix must remove the entry.

import type { Call, History, TierCall } from './history.js'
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

export const knownFaults: readonly KnownFault[] = [
  {
    name: 'While three sets of a key overlap in a slow, unordered tier, the first value can outlast the second set.',
    seed: 7_002_210,
    checks: ['writes take effect out of call order'],
    matches: ({ calls: [, second, read], history }) =>
      second !== undefined && read?.name === 'readTier' && isPassedInTier(second, read, history),
  },
  {
    name: "A key's loads wait for as long as the tier leaves the removal of an invalidated load unanswered.",
    seed: 7_001_573,
    checks: ['a call never settles'],
    matches: ({ calls: [open], history }) => open !== undefined && awaitsRemoval(open, history),
  },
]

/** Whether the tier, at the time of the read, was working on a call that had passed the `set`. */
function isPassedInTier(
  { client, name, key, startedAt, endedAt }: Call,
  read: Call,
  history: History,
): boolean {
  return history.tierCalls.some(
    (each) =>
      name === 'set' &&
      each.client === client &&
      each.keys?.includes(key) &&
      startedAt < each.from &&
      each.from < endedAt &&
      read.startedAt < each.until,
  )
}

/** The tier does not know the key of a memoized call. */
function awaitsRemoval({ space, name, key }: Call, { tierCalls }: History): boolean {
  const isUnanswered = (each: TierCall) =>
    each.space === space && each.isDelete && each.until === Number.POSITIVE_INFINITY
  return (
    /^(getOrSet|reload|cached)/.test(name) &&
    tierCalls.some((each) => isUnanswered(each) && (each.keys?.includes(key) ?? name === 'cached'))
  )
}

/** The list describes this build, so it excuses nothing if another `build` is tested. */
export function knownFaultsOf(build: string | undefined): readonly KnownFault[] {
  return build === undefined ? knownFaults : []
}
